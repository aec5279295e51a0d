/** `keva keys`: shows or reloads the authorised keys of each node. */

import { Command } from "@commander-js/extra-typings";
import { CommandError, printableText } from "../../../base/mod.ts";
import { type KevaClient, KevaError, type KeysView } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { describeError, terminalSafeJson } from "../../common/mod.ts";
import { type ConnectOptions, connectToEachNode } from "../connect/connect.ts";
import { printNotice } from "../io/messages.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";

const LIST_EPILOGUE = `
STATE is "own" for the key of the node itself, "in use" for a key that authenticates an open link,
and "absent" for a key that no link uses. Below them are the connections that were refused
recently, with the reason. The exit code is 1 if a node does not answer, or has no key in use for
some other node.

Examples:
  keva keys list
  keva keys list --endpoints host1:3801,host2:3801`;

const RELOAD_EPILOGUE = `
Each node reads the configuration file and the file of authorized keys with which it was started.
Links whose key was removed are closed at once; all others stay open. If a file is not valid, the
node keeps its current keys, and the exit code is 1. Nodes without a key in use, for example
because it was revoked, are listed, but do not change the exit code.

Example:
  keva keys reload`;

export function keysCommand(context: Context) {
  return new Command("keys")
    .summary("show or reload the keys with which nodes authenticate each other")
    .description(
      "Shows or reloads the keys with which nodes authenticate each other. " +
        '"keva keygen" creates them.',
    )
    .addCommand(listCommand(context))
    .addCommand(reloadCommand(context));
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("show the authorised keys of each node, and refused connections")
    .description("Shows the authorised keys of each node, and whether its links use them.")
    .option("--json", "print a line of JSON for each node")
    .addOption(timeoutOption())
    .addHelpText("after", LIST_EPILOGUE)
    .action(async (options) => {
      const { failures, gaps } = await each(context, options, (client) => client.keys());
      failWith([...failures, ...gaps]);
    });
}

function reloadCommand(context: Context) {
  return clientCommand("reload")
    .summary("make each node reload the authorised keys")
    .description("Makes each node reload the authorised keys from its files, and shows the result.")
    .option("--json", "print a line of JSON for each node")
    .addOption(timeoutOption())
    .addHelpText("after", RELOAD_EPILOGUE)
    .action(async (options) => {
      const { failures, gaps } = await each(context, options, (client) => client.reloadKeys());
      for (const gap of gaps) printNotice(context, gap);
      failWith(failures);
    });
}

/** Messages about failed requests, and about keys that a node is missing (`gaps`). */
type Problems = { readonly failures: string[]; readonly gaps: string[] };

function failWith(problems: readonly string[]): void {
  if (problems.length > 0) throw new CommandError(problems.join("\n"));
}

/** Sends a request to every node and shows the results. */
async function each(
  context: Context,
  options: ConnectOptions & { readonly json?: true | undefined },
  ask: (client: KevaClient) => Promise<KeysView>,
): Promise<Problems> {
  const problems: Problems = { failures: [], gaps: [] };
  const views: KeysView[] = [];
  for (const { endpoint, client } of await connectToEachNode(context, options)) {
    try {
      const view = await ask(client);
      context.stdout.write(options.json ? terminalSafeJson(view) : describe(view, endpoint));
      views.push(view);
      problems.gaps.push(...gapsOf(view));
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      problems.failures.push(describeError(error, false).text);
    }
  }
  // A load balancer leads to only one node, whose links name the others.
  const missed = new Set(views.flatMap(({ links = [] }) => links.map(({ node }) => node)));
  for (const { node } of views) missed.delete(node);
  if (missed.size > 0 || (views.length === 0 && problems.failures.length > 1)) {
    const names = printableText([...missed].join(", ")) || "all nodes";
    printNotice(context, `this leaves out ${names}; each node must be asked at its own address`);
  }
  return problems;
}

const STATES = { own: "own", proven: "in use", absent: "absent", unknown: "no such node" } as const;

function describe(view: KeysView, endpoint: string): string {
  const heading = `${printableText(view.node)} (${endpoint})`;
  if (!view.keyed) return `${heading}: nodes have no keys, so links are not authenticated\n`;
  const rows = (view.authorised ?? []).map(({ node, fingerprint, state }) => [
    node,
    STATES[state] ?? state,
    fingerprint,
  ]);
  const refused = (view.refused ?? []).map(({ host, reason, count, lastMsAgo }) =>
    `  refused: ${host}, ${count} times, last ${Math.round(lastMsAgo / 1000)} s ago: ${reason}`
  );
  const down = (view.links ?? []).filter(({ up }) => !up).map(({ node, trouble }) =>
    `  no link to ${node}: ${trouble ?? "no connection yet"}`
  );
  const lines = [...down, ...refused].map((line) => `${printableText(line)}\n`);
  return `${heading}\n${table([["NODE", "STATE", "KEY"], ...rows])}${lines.join("")}\n`;
}

/** Names each peer for which the node has no key in use, and its own key if not authorised. */
function gapsOf({ node, keyed, authorised = [], links = [] }: KeysView): string[] {
  if (!keyed) return [];
  const has = (id: string, state: string) =>
    authorised.some((one) => one.node === id && one.state === state);
  const gaps = links.filter((link) => !has(link.node, "proven")).map((link) =>
    `${printableText(node)} has no key in use for ${printableText(link.node)}`
  );
  if (!has(node, "own")) {
    gaps.push(`the own key of ${printableText(node)} is not among its authorised keys`);
  }
  return gaps;
}
