/** `keva status`: shows the state of the cluster, and advice if something is wrong. */

import { printableText } from "../base/mod.ts";
import type { ClusterStatus, MemberStatus } from "../client/mod.ts";
import { connect } from "./connect.ts";
import type { Context } from "./context.ts";
import { CommandError } from "./error.ts";
import { clientCommand, jsonOption, timeoutOption } from "./options.ts";
import { table } from "./table.ts";
import { toleranceText } from "./tolerance.ts";
import { upgradeState } from "./upgrade_state.ts";

const EPILOGUE = `
The exit code is 1 if a node is unreachable, if there is no leader or if a disk is full. LAG is
the number of committed entries that a node has not applied yet. FSYNC is the duration of disk
syncs, and DELAY the delay of the event loop, both as the 99th percentile of the last one to two
minutes. "keva upgrade --help" explains the level.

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
      context.stdout.write(options.json ? `${JSON.stringify(status)}\n` : describe(status));
      const { healthy, advice } = assess(status);
      if (!healthy) throw new CommandError(advice);
      if (!options.json) context.stdout.write(`\n${advice}\n`);
    });
}

function describe(status: ClusterStatus): string {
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
    const { version, role, term, commit, applied, fsyncP99Ms, loopDelayP99Ms, leader } =
      member.status ?? {};
    const [fsync, delay] = [milliseconds(fsyncP99Ms), milliseconds(loopDelayP99Ms)];
    const shownRole = member.isVoter === false ? member.role : role;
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
  const isLed = status.members.some((member) => member.status?.role === "leader");
  const { level, nextStep } = isLed ? upgradeState(status.members) : {};
  const notes = [
    ...wrongDataNotes(status.members),
    ...isLed ? memberNotes(status.members) : [],
    ...drainNotes(status.members),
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

type Assessment = { readonly healthy: boolean; readonly advice: string };

/** One sentence about the most important problem. */
function assess({ members }: ClusterStatus): Assessment {
  const unreachable = members.filter((member) => !member.reachable);
  const leader = members.find((member) => member.status?.role === "leader");
  const voters = votersOf(members);
  const majority = Math.floor(voters.length / 2) + 1;
  const up = voters.filter(({ reachable }) => reachable).length;
  if (leader === undefined) {
    return { healthy: false, advice: noLeaderAdvice(members, unreachable, majority) };
  }
  const wrong = members.find(({ status }) => status?.wrongData?.isReplaced === false);
  if (wrong !== undefined) {
    const name = printableText(wrong.id);
    const advice =
      `the data of ${name} is wrong, so it serves no clients until it has that of the ` +
      `leader; ${WRONG_DATA_RUNBOOK}`;
    return { healthy: false, advice };
  }
  const disputed = members.find(({ status }) => status?.disputedAt !== undefined);
  if (disputed !== undefined) {
    const advice = `nodes had different data at entry ${disputed.status?.disputedAt}, and no ` +
      `majority had the same; ${WRONG_DATA_RUNBOOK}`;
    return { healthy: false, advice };
  }
  const full = members.find((member) => member.status?.diskFull);
  if (full !== undefined) {
    const name = printableText(full.id);
    const advice = `the disk of ${name} is full: free or add space; reads still work`;
    return { healthy: false, advice };
  }
  if (unreachable.length > 0) {
    const margin = up - majority;
    const rest = margin > 0
      ? `writes work as long as ${majority} of ${voters.length} nodes are up`
      : `writes still work, but would stop if one more node failed`;
    return { healthy: false, advice: `${names(unreachable)} cannot be reached; ${rest}` };
  }
  const all = members.length === 1 ? "The only node" : `All ${members.length} nodes`;
  const verb = members.length === 1 ? "is up" : `are up and ${printableText(leader.id)} leads`;
  return { healthy: true, advice: `${all} ${verb}.` };
}

function noLeaderAdvice(
  members: readonly MemberStatus[],
  unreachable: readonly MemberStatus[],
  majority: number,
): string {
  const start = `there is no leader, so neither writes nor linearizable reads work: `;
  const troubled = members.find((member) => member.status?.trouble !== undefined);
  if (troubled !== undefined) return start + printableText(troubled.status?.trouble ?? "");
  return unreachable.length === 0
    ? `${start}an election should end within seconds; if it does not, check the logs of the nodes`
    : `${start}${majority} nodes must be up and reach each other; start ${names(unreachable)} or ` +
      `check the network`;
}

function names(members: readonly MemberStatus[]): string {
  return members.map(({ id, peerAddress }) => printableText(`${id} (${peerAddress})`)).join(", ");
}

/** Older versions have only voters, and do not say so. */
function votersOf(members: readonly MemberStatus[]): MemberStatus[] {
  return members.filter(({ isVoter }) => isVoter !== false);
}

/** Under load, every node is behind by some entries. */
const LAG_ENTRIES_MIN = 1_000;

/** How many failures the cluster survives, and what to do about each member that needs it. */
function memberNotes(members: readonly MemberStatus[]): string[] {
  const voters = votersOf(members);
  const down = voters.filter(({ reachable }) => !reachable).length;
  const left = Math.max(0, Math.floor((voters.length - 1) / 2) - down);
  const now = down === 0 ? "" : ` With ${down} down, ${left || "no"} more may fail.`;
  const isChanging = members.some(({ role }) => role === "joining" || role === "leaving");
  const mayGrow = down === 0 && !isChanging && (voters.length === 1 || voters.length % 2 === 0);
  const next = mayGrow ? ' "keva member invite NAME" adds a node.' : "";
  const notes = members.flatMap((member) => memberNote(member) ?? []);
  return [toleranceText(voters.length) + now + next, ...notes.map(printableText)];
}

function memberNote({ id, role, reachable, lag }: MemberStatus): string | undefined {
  if (role === "leaving") {
    return `${id} is being removed; this needs a majority of the other voters with all data.`;
  }
  if (role === "joining") {
    return reachable
      ? `${id} is ${lag} entries behind, and becomes a voter when it has all data.`
      : `${id} has joined, but does not answer. Start it, or run "keva member remove ${id}".`;
  }
  if (!reachable) {
    return `${id} does not answer. Start it, or if its data is lost, run "keva member replace ${id}".`;
  }
  if ((lag ?? 0) < LAG_ENTRIES_MIN) return undefined;
  return `${id} is ${lag} entries behind. If that does not shrink, check its disk and network.`;
}

function drainNotes(members: readonly MemberStatus[]): string[] {
  return members.filter(({ status }) => status?.drained === true).map(({ id }) =>
    `${printableText(id)} is drained: it serves no clients until it restarts.`
  );
}

const WRONG_DATA_RUNBOOK = 'see "A node has wrong data" in docs/runbooks.md';

function wrongDataNotes(members: readonly MemberStatus[]): string[] {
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
    ? [`${text}.`]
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
