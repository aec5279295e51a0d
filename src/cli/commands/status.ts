/** `keva status`: shows the state of the cluster, and advice if something is wrong. */

import { printableText } from "../../base/mod.ts";
import type { ClusterStatus } from "../../client/mod.ts";
import { upgradeState, versionOf } from "../../diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";
import { connect } from "../connect/connect.ts";
import { clientCommand, jsonOption, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";
import { Assessment } from "../reports/assessment.ts";

const EPILOGUE = `
The exit code is 1 if there is no leader, or if a node is unreachable, lacks a link with another one,
has a disk that is full or does not answer, or serves no clients although it is not drained, joining
or leaving. LAG is the number of committed entries that a node has not applied yet. FSYNC is the
duration of disk syncs, and DELAY the delay of the event loop, both as the 99th percentile of the
last one to two minutes. "keva upgrade --help" explains the level. "keva doctor" checks more.

Examples:
  keva status
  keva status --endpoints host1:3801,host2:3801
  watch keva status`;

export function statusCommand(context: Context) {
  return clientCommand("status")
    .summary("show the state of the cluster")
    .description(
      "Shows the state of all nodes, as known to the one that answers, and gives advice.",
    )
    .addOption(jsonOption("print the whole answer of the node as JSON"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      const status = await client.status();
      const assessment = new Assessment(status);
      const { problems, leader } = assessment;
      const text = options.json ? `${JSON.stringify(status)}\n` : describe(status, assessment);
      const isSummed = problems.length === 0 && !options.json;
      context.stdout.write(isSummed ? `${text}\n${summary(status, leader ?? "")}\n` : text);
      if (problems.length > 0) throw new CommandError(problems.join("\n"));
    });
}

function describe(status: ClusterStatus, assessment: Assessment): string {
  const heading = "NODE VERSION ROLE TERM COMMIT APPLIED LAG FSYNC DELAY LEADER REACHABLE CLIENTS";
  const rows = status.members.map((member) => {
    const { role, term, commit, applied, fsyncP99Ms, loopDelayP99Ms, leader } = member.status ?? {};
    const [fsync, delay] = [milliseconds(fsyncP99Ms), milliseconds(loopDelayP99Ms)];
    const shownRole = member.isVoter === false ? member.role : role;
    const version = versionOf(member);
    const cells = [version, shownRole, term, commit, applied, member.lag, fsync, delay, leader];
    const reachable = member.reachable ? "yes" : "no";
    return [
      member.id,
      ...cells.map((cell) => String(cell ?? "-")),
      reachable,
      member.clientAddress,
    ];
  });
  const nodes = table([heading.split(" "), ...rows]);
  // Without a leader, a node may not know the level yet.
  const level = assessment.leader === null ? undefined : upgradeState(status.members).level;
  const name = `${printableText(status.cluster)}${level === undefined ? "" : ` (level ${level})`}`;
  return `Cluster ${name}, as ${printableText(status.answeredBy)} sees it:\n\n${nodes}` +
    assessment.notes.map((note) => `\n${note}\n`).join("");
}

/** Undefined if the value is missing, as in the answer of another version. */
function milliseconds(value: unknown): string | undefined {
  return typeof value === "number" ? `${value.toFixed(1)} ms` : undefined;
}

function summary({ members }: ClusterStatus, leader: string): string {
  return members.length === 1
    ? "The only node is up."
    : `All ${members.length} nodes are up and ${printableText(leader)} leads.`;
}
