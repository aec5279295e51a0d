/** `keva status`: shows the state of the cluster, and advice if something is wrong. */

import { printableText } from "../../base/mod.ts";
import type { ClusterStatus, MemberStatus } from "../../client/mod.ts";
import { Assessment } from "../reports/assessment.ts";
import { connect } from "../setup/connect.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";
import { clientCommand, jsonOption, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";
import { upgradeState, versionOf } from "../reports/upgrade_state.ts";

const EPILOGUE = `
The exit code is 1 if there is no leader, or if a node is unreachable, lacks a link with another one,
has a disk that is full or does not answer, or serves no clients although it is not drained, joining
or leaving. LAG is the number of committed entries that a node has not applied yet. FSYNC is the
duration of disk syncs, and DELAY the delay of the event loop, both as the 99th percentile of the
last one to two minutes. "keva upgrade --help" explains the level.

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
      context.stdout.write(isSummed ? `${text}\n${summary(status, leader?.id)}\n` : text);
      if (problems.length > 0) throw new CommandError(problems.join("\n"));
    });
}

function describe(status: ClusterStatus, assessment: Assessment): string {
  const heading = [
    [
      ...[
        "NODE",
        "VERSION",
        "ROLE",
        "TERM",
        "COMMIT",
        "APPLIED",
        "LAG",
        "FSYNC",
        "DELAY",
        "LEADER",
      ],
      ...["REACHABLE", "CLIENTS"],
    ],
  ];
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
  const safe = [...heading, ...rows].map((row) => row.map(printableText));
  // Without a leader, a node may not know the level yet.
  const isLed = assessment.leader !== undefined;
  const { level, nextStep } = isLed ? upgradeState(status.members) : {};
  const notes = [
    ...divergenceNotes(status.members),
    ...assessment.notes,
    ...seedNotes(status.members),
    ...clockNotes(status.members),
    ...backupNotes(status.members),
    ...nextStep === undefined ? [] : [nextStep],
  ];
  const name = `${printableText(status.cluster)}${level === undefined ? "" : ` (level ${level})`}`;
  return `Cluster ${name}, as ${printableText(status.answeredBy)} sees it:\n\n${table(safe)}` +
    notes.map((note) => `\n${note}\n`).join("");
}

/** Undefined if the value is missing, as in the answer of another version. */
function milliseconds(value: unknown): string | undefined {
  return typeof value === "number" ? `${value.toFixed(1)} ms` : undefined;
}

function summary({ members }: ClusterStatus, leader = ""): string {
  return members.length === 1
    ? "The only node is up."
    : `All ${members.length} nodes are up and ${printableText(leader)} leads.`;
}

function seedNotes(members: readonly MemberStatus[]): string[] {
  return members.flatMap(({ id, status }) =>
    (status?.seedProblems ?? []).map((problem) => printableText(`At ${id}, ${problem}.`))
  );
}

function divergenceNotes(members: readonly MemberStatus[]): string[] {
  return members.flatMap(({ id, status }) => {
    const { index, agoMs, isReplaced } = status?.wrongData ?? {};
    if (index === undefined || agoMs === undefined) return [];
    const found = `The data of ${printableText(id)} was wrong at entry ${index}, ${
      span(agoMs)
    } ago`;
    return [`${found}${isReplaced ? ". It was replaced by that of the leader" : ""}.`];
  });
}

/** Smaller differences can come from the duration of the request. */
const DIFFERENCE_MS_MIN = 2_000;
const SECOND_MS = 1_000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** Notes on system clocks that were set recently, or that differ from the cluster's time. */
function clockNotes(members: readonly MemberStatus[]): string[] {
  return members.flatMap(({ id, status }) => {
    const { clusterTimeMs, wallTimeMs, clockSet } = status ?? {};
    const clock = `The clock of ${printableText(id)}`;
    const notes: string[] = [];
    // Nodes of other versions may not send these fields.
    if (clockSet !== undefined && clockSet.agoMs < DAY_MS) {
      const direction = clockSet.byMs > 0 ? "forward" : "back";
      notes.push(
        `${clock} was set ${direction} by ${span(clockSet.byMs)} ${span(clockSet.agoMs)} ago; ` +
          `items with a ttl expire on time.`,
      );
    }
    if (clusterTimeMs === undefined || wallTimeMs === undefined) return notes;
    const aheadMs = wallTimeMs - clusterTimeMs;
    if (Math.abs(aheadMs) < DIFFERENCE_MS_MIN) return notes;
    const side = aheadMs > 0 ? "ahead of" : "behind";
    const note = `${clock} is ${span(aheadMs)} ${side} the cluster's time, by which items expire.`;
    return [...notes, note];
  });
}

/** A backup that takes long is not missing yet. */
const INTERVALS_MAX = 1.5;

/** The last scheduled backup, and why there is no newer one if it is overdue. */
function backupNotes(members: readonly MemberStatus[]): string[] {
  const known = members.flatMap(({ status }) => status?.backup === undefined ? [] : [status]);
  const leader = known.find(({ role }) => role === "leader");
  const newest =
    known.toSorted((a, b) => (b.backup?.last?.revision ?? 0) - (a.backup?.last?.revision ?? 0))[0];
  if (newest?.backup === undefined) return [];
  const { last, everyMs } = newest.backup;
  const problem = leader?.backup?.problem;
  const reason = problem === undefined ? "" : `: ${printableText(problem)}`;
  if (last === undefined) return [`There is no backup yet${reason}.`];
  const ageMs = Math.max(0, (newest.clusterTimeMs ?? newest.wallTimeMs ?? last.atMs) - last.atMs);
  const text = `The last backup is ${span(ageMs)} old: ${printableText(last.path)}`;
  return ageMs <= INTERVALS_MAX * everyMs
    ? [problem === undefined ? `${text}.` : `${text}. The last attempt failed${reason}.`]
    : [`${text}. One is due every ${span(everyMs)}${reason}.`];
}

/** A duration in the largest unit that gives at least 2. */
function span(ms: number): string {
  const size = Math.abs(ms);
  const units: [unit: number, name: string][] = [
    [DAY_MS, "days"],
    [HOUR_MS, "hours"],
    [MINUTE_MS, "minutes"],
  ];
  const [unit, name] = units.find(([unit]) => size >= 2 * unit) ?? [SECOND_MS, "seconds"];
  return `${Math.round(size / unit)} ${name}`;
}
