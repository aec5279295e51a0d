/** `keva erase-history`: removes all overwritten and deleted data from the files of all nodes. */

import { Option } from "@commander-js/extra-typings";
import { CommandError, listText, printableText, sleep } from "../../../base/mod.ts";
import { type ClusterStatus, type KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { askClusterName } from "../io/cluster_name.ts";
import { printNotice } from "../io/messages.ts";
import { clientCommand, parseSecondsOrZero, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
For a secret that was stored by mistake: overwrite or delete it first, then run this. Each node removes
all overwritten and deleted values, and all deleted keys, from its data directory. The present items
stay. Earlier revisions cannot be read or watched any more. It takes the permission admin.

A node may have to rewrite all of its values. The command waits for all members, and the exit code is 1
if one has not finished. Nodes go on without it, and one that is down does the work after its start.

Backups, copies of data directories and the disks of removed members still have the data. Files are
deleted, not overwritten, so the device may have it too. Treat the secret as known, and replace it.

Examples:
  keva erase-history
  keva erase-history --cluster-name shop --wait 1h
  keva erase-history --check`;

/** After this time the command tells what it is waiting for. */
const QUIET_MS = 15_000;
const POLL_MS = 250;
const WAIT_SECONDS = 600;
/** How long to wait if only members are left that do not answer. */
const ABSENT_MS = 5_000;

export function eraseHistoryCommand(context: Context) {
  return clientCommand("erase-history")
    .summary("remove old values from the disks of all nodes")
    .description("Removes all overwritten and deleted data from the files of all nodes.")
    .option("--cluster-name <name>", "the name of the cluster, which is asked for otherwise")
    .addOption(
      new Option("--check", "erase nothing more, and wait until the last erasure is complete")
        .conflicts("clusterName"),
    )
    .addOption(
      new Option("--wait <time>", "how long to wait for the nodes, in seconds or as in 1h")
        .argParser(parseSecondsOrZero).default(WAIT_SECONDS),
    )
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      const status = await client.status();
      if (!options.check) await confirm(context, status, options.clusterName);
      const revision = options.check ? lastErasure(status) : (await client.eraseHistory()).revision;
      if (!options.check) printNotice(context, `erasing the history up to revision ${revision}`);
      const members = await waitForMembers(context, client, { revision, seconds: options.wait });
      report(context, members, revision);
    });
}

type Members = ClusterStatus["members"];

async function confirm(context: Context, { cluster }: ClusterStatus, given?: string) {
  if (given === undefined && context.stdout.isTerminal) {
    context.stdout.write(
      `All earlier revisions of the cluster ${printableText(cluster)} will be erased for good.\n`,
    );
  }
  const name = given ?? await askClusterName(context, "nothing was erased");
  if (name === cluster) return;
  throw new CommandError(`the cluster is not called "${printableText(name)}"; nothing was erased`);
}

function lastErasure({ members }: ClusterStatus): number {
  const revision = Math.max(0, ...members.map(({ status }) => status?.erasure?.revision ?? 0));
  if (revision > 0) return revision;
  throw new CommandError("no node that answers knows of an erasure of the history");
}

function unfinished(members: Members, revision: number): Members {
  return members.filter(({ status }) => (status?.erasure?.doneRevision ?? 0) < revision);
}

async function waitForMembers(
  context: Context,
  client: KevaClient,
  { revision, seconds }: { readonly revision: number; readonly seconds: number },
): Promise<Members> {
  const { clock } = context.ports;
  const [endAt, quietUntil] = [clock.now() + 1000 * seconds, clock.now() + QUIET_MS];
  const told = new Set<string>();
  for (let workedAt = clock.now();; await sleep(clock, POLL_MS)) {
    const isLast = () => clock.now() >= Math.min(endAt, workedAt + ABSENT_MS);
    try {
      const { members } = await client.status();
      const left = unfinished(members, revision);
      if (left.some(({ status }) => status !== undefined)) workedAt = clock.now();
      if (left.length === 0 || isLast()) return members;
      for (const line of clock.now() < quietUntil ? [] : left.map(progressOf)) {
        if (!told.has(line)) printNotice(context, line);
        told.add(line);
      }
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      if (!isLast()) continue;
      throw new CommandError(`the nodes cannot be asked whether they have finished; ${ASK_AGAIN}`);
    }
  }
}

function progressOf({ id, status }: Members[number]): string {
  const step = status === undefined
    ? "it does not answer"
    : status.erasure?.step ?? "it has not caught up yet";
  return printableText(`${id} has not finished: ${step}`);
}

const ASK_AGAIN = 'see later with "keva erase-history --check"';

function report({ stdout }: Context, members: Members, revision: number): void {
  const left = unfinished(members, revision);
  const names = (some: Members) => printableText(listText(some.map(({ id }) => id)));
  const done = members.filter((one) => !left.includes(one));
  if (done.length > 0) {
    stdout.write(`The history up to revision ${revision} is erased on ${names(done)}.\n`);
  }
  for (const member of left) stdout.write(`${progressOf(member)}.\n`);
  stdout.write("Backups and copies of data directories from before still have the old data.\n");
  if (left.length === 0) return;
  throw new CommandError(`old data may still be on ${names(left)}; ${ASK_AGAIN}`);
}
