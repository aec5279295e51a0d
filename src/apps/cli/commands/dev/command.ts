/** `keva dev`: runs a whole cluster on this machine, each node as a child process. */

import { Argument, Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { CommandError } from "../../../../base/mod.ts";
import { probeListenError } from "../../../../server/setup/mod.ts";
import type { Context } from "../../context.ts";
import {
  DEV_DIRECTORY,
  type DevOptions,
  type DevPorts,
  prepareDevCluster,
} from "../../connect/dev_config.ts";
import { wholeNumberParser } from "../../io/options.ts";
import { withCompletionKind } from "../../io/value_kind.ts";
import { DevRequestHandler } from "./request_handler.ts";
import { type DevRequest, sendDevRequest, serveDevRequests } from "./requests.ts";
import { DevNodeLogs } from "./node_logs.ts";
import { DevProcesses } from "./processes.ts";

const EPILOGUE = `
The log of each node is in the data directory, as in host1.log; warnings and errors are printed too.
Ctrl-C stops all nodes. Their data stays, and the next run uses it. The commands act on a cluster that
runs in another terminal, with the same --data.

Examples:
  keva dev
  keva dev --nodes 5 --port 4801 --data /tmp/five
  keva dev add && keva dev kill host1 && keva status`;

const NODE_REQUESTS = [
  ["remove", "remove a node from the cluster"],
  ["kill", "end the process of a node, as kill -9 does"],
  ["start", "start a node that has ended"],
] as const;

/** The highest `--port` that leaves room for the client and peer ports of five nodes. */
const PORT_MAX = 65_535 - 20;

export function devCommand(context: Context) {
  const command = new Command("dev")
    .summary("run a whole cluster on this machine, to try Keva")
    .description("Runs a cluster of 1, 3 or 5 nodes that only this machine can reach.")
    .option("-n, --nodes <number>", "the number of nodes: 1, 3 or 5 (default: 3)", nodeNumber)
    .option("-d, --data <path>", "the directory for the data of the nodes", DEV_DIRECTORY)
    .option(
      "-p, --port <port>",
      "the port of the first node for clients; each further node has the next one. The port for " +
        "other nodes is ten higher (default: 3801)",
      wholeNumberParser(`It must be a port number from 1 to ${PORT_MAX}.`, {
        min: 1,
        max: PORT_MAX,
      }),
    )
    .option("--logs", "print the whole logs of the nodes")
    .addHelpText("after", EPILOGUE)
    .action((options) => dev(context, options));
  const give = async (request: DevRequest) =>
    context.stdout.write(`${await sendDevRequest(context, command.opts().data, request)}\n`);
  const subcommand = (name: string, summary: string, example: string) =>
    command.command(name).summary(summary).description(`In a running "keva dev": ${summary}.`)
      .addHelpText("after", `\nExample:\n  keva dev ${name} ${example}`.trimEnd());
  subcommand("add", "let a new node join", "--learner")
    .option("--learner", "it does not vote")
    .action(({ learner }) => give({ kind: "add", isSpare: learner ?? false }));
  for (const [kind, summary] of NODE_REQUESTS) {
    subcommand(kind, summary, "host2")
      .addArgument(withCompletionKind("devNode", new Argument("<node>", "its name")))
      .action((node) => give({ kind, node }));
  }
  subcommand("cut", "cut the links of a node", "host1 host2")
    .addArgument(withCompletionKind("devNode", new Argument("<node>", "its name")))
    .addArgument(
      withCompletionKind(
        "devNode",
        new Argument("[others...]", "the other ends of the links (default: all nodes)"),
      ),
    )
    .action((node, others) => give({ kind: "cut", node, others }));
  subcommand("heal", "restore all links", "").action(() => give({ kind: "heal" }));
  return command;
}

async function dev(
  context: Context,
  options: DevOptions & { readonly logs?: true },
): Promise<void> {
  // Opening the log makes output non-blocking, so that a paused terminal cannot stop the nodes.
  context.openLog({ level: "info", format: "text" });
  const cluster = await prepareDevCluster(context, {
    ...options,
    checkPorts: (nodes) => checkPorts(context, nodes),
  });
  const logs = new DevNodeLogs(context, { showsAll: options.logs === true });
  const run = new DevProcesses(context, cluster, logs);
  const handler = new DevRequestHandler(context, cluster, run);
  const requests = serveDevRequests(context, cluster.data, (request) => handler.carryOut(request));
  handler.heal();
  await run.run().finally(() => {
    requests.cancel();
    logs.close();
  });
}

/** Fails early if a port is taken, because that error would get lost in the logs of the nodes. */
async function checkPorts(context: Context, nodes: readonly DevPorts[]): Promise<void> {
  for (const { address, userPort, peerPort } of nodes) {
    for (const port of [userPort, peerPort]) {
      const error = await probeListenError(context.ports.network, address, port);
      if (error === null) continue;
      const why = error.code === "inUse" ? "is in use" : `cannot be used: ${error.reason}`;
      throw new CommandError(
        `port ${port} ${why}; stop what uses it (another keva dev?) or choose others with --port`,
      );
    }
  }
}

function nodeNumber(text: string): number {
  if (/^[135]$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It must be 1, 3 or 5.");
}
