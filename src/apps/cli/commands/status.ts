/** `keva status`: shows the state of the cluster, and advice if something is wrong. */

import {
  CommandError,
  DEFAULT_LEADER_PRIORITY,
  printableText,
  shellWord,
} from "../../../base/mod.ts";
import type { ClusterStatus, MemberStatus } from "../../../client/mod.ts";
import {
  type BackupState,
  commonReach,
  diagnose,
  type Diagnosis,
  durationText,
  faultToleranceText,
  type FindingKind,
  type HistoryReach,
  historyReaches,
  roleText,
  upgradeState,
} from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { connectTo, resolveConnectionSettings } from "../connect/connect.ts";
import { flagsForAdvice } from "../connect/named_cluster.ts";
import { adviceWithFlags } from "../io/connection_flags.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";

const EPILOGUE = `
The exit code is 1 if there is no leader, or if a node is unreachable, lacks a link with another one,
has a disk that is full or does not answer, has lost a value, or serves no clients although it is not
drained, joining or leaving. LAG is the number of committed entries that a node has not applied yet.
FSYNC is the duration of disk syncs, and DELAY the delay of the event loop, both as the 99th
percentile of the last one to two minutes. "keva upgrade --help" explains the format version. "keva
doctor" checks more.

Examples:
  keva status
  keva status --endpoints host1:3801,host2:3801
  watch keva status`;

/** The kinds of findings that make `keva status` exit with 1. Scripts rely on this list. */
const FAILING: readonly FindingKind[] = [
  ...["noLeader", "wrongData", "disputedData", "outage", "diskStalled", "diskFull"] as const,
  ...["valueLost", "answerLate"] as const,
  ...["fork", "cutOff", "unreachable", "wrongAddress", "oneWayLink", "brokenLink"] as const,
];
/** Findings that `keva status` omits, as its notes on fault tolerance and backups cover them. */
const IMPLIED: readonly FindingKind[] = ["evenVoters", "backupMissing", "backupBehind"];

export function statusCommand(context: Context) {
  return clientCommand("status")
    .summary("show the state of the cluster")
    .description(
      "Shows the state of all nodes, as known to the one that answers, and gives advice.",
    )
    .option("--json", "print the whole answer of the node as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const target = await resolveConnectionSettings(context, options);
      const status = await connectTo(context, target).status();
      const advised = (text: string) =>
        adviceWithFlags(text, flagsForAdvice(context, target, options));
      const assessment = new ClusterHealthSummary(status);
      const { problems, leader } = assessment;
      const text = options.json
        ? `${JSON.stringify(status)}\n`
        : advised(describe(status, assessment));
      const isSummed = problems.length === 0 && !options.json;
      context.stdout.write(isSummed ? `${text}\n${summary(status, leader ?? "")}\n` : text);
      if (problems.length > 0) throw new CommandError(advised(problems.join("\n")));
    });
}

function describe(status: ClusterStatus, assessment: ClusterHealthSummary): string {
  const heading = "NODE VERSION ROLE TERM COMMIT APPLIED LAG FSYNC DELAY LEADER REACHABLE CLIENTS";
  const rows = status.members.map((member) => {
    const { version, role, term, commit, applied, fsyncP99Ms, loopDelayP99Ms, leader } =
      member.status ?? {};
    const [fsync, delay] = [milliseconds(fsyncP99Ms), milliseconds(loopDelayP99Ms)];
    const shownRole = member.isVoter ? role : roleText(member.role);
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
  // Without a leader, a node may not know the cluster's format level yet, so none is shown.
  const level = assessment.leader === null ? undefined : upgradeState(status.members).level;
  const name = `${printableText(status.cluster)}${
    level === undefined ? "" : ` (format version ${level})`
  }`;
  return `Cluster ${name}, as ${printableText(status.answeredBy)} sees it:\n\n${nodes}` +
    assessment.notes.map((note) => `\n${note}\n`).join("");
}

function milliseconds(value: number | undefined): string | undefined {
  return value === undefined ? undefined : `${value.toFixed(1)} ms`;
}

function summary({ members }: ClusterStatus, leader: string): string {
  return members.length === 1
    ? "The only node is up."
    : `All ${members.length} nodes are up and ${printableText(leader)} leads.`;
}

/** What the command says about a diagnosis: the problems for which it fails, and its notes. */
export class ClusterHealthSummary {
  readonly #status: ClusterStatus;
  readonly #diagnosis: Diagnosis;

  constructor(status: ClusterStatus) {
    this.#status = status;
    this.#diagnosis = diagnose(status);
  }

  get leader(): string | null {
    return this.#diagnosis.leader;
  }

  /** A sentence for each problem, the most important one first. Empty for a healthy cluster. */
  get problems(): string[] {
    return this.#diagnosis.findings
      .flatMap(({ kind, brief }) => FAILING.includes(kind) ? brief ?? [] : []);
  }

  /** How many failures the cluster survives, and what else an operator should know. */
  get notes(): string[] {
    const { findings, leader, backup } = this.#diagnosis;
    const { members } = this.#status;
    const others = findings.filter(({ kind }) => ![...FAILING, ...IMPLIED].includes(kind));
    return [
      ...leader === null ? [] : [this.#tolerance, ...members.flatMap((one) => this.#silence(one))],
      ...members.flatMap(outageNote),
      ...priorityNote(members),
      ...others.flatMap(({ brief, severity, problem }) =>
        brief ?? (severity === "hint" ? [] : `Warning: ${problem}. "keva doctor" says what to do.`)
      ),
      ...historyNote(historyReaches(members)),
      ...backup === undefined ? [] : [backupNote(backup), ...lossNote(backup)],
    ].map(printableText);
  }

  get #tolerance(): string {
    const { voters, failed, tolerates, findings } = this.#diagnosis;
    const { members } = this.#status;
    const isAnyUp = members.some(({ id, reachable }) => reachable && failed.includes(id));
    const areFull = members.every(({ id, status }) =>
      !failed.includes(id) || status?.acceptsDeletes
    );
    const awaited = members.filter(({ id, isVoter, status }) =>
      isVoter && status?.incomingSnapshot !== undefined && !failed.includes(id)
    );
    const isAnyLate = findings.some(({ kind }) => kind === "answerLate");
    const rest = 2 * (failed.length + awaited.length) >= voters
      ? `too few ${isAnyLate ? "may be" : "are"} left${areFull ? " for new data" : ""}`
      : `${tolerates || "no"} more may fail`;
    const silent = isAnyLate ? "not answering" : "down";
    const how = areFull ? "nearly full" : isAnyUp ? "not working" : silent;
    const missing = [
      ...failed.length === 0 ? [] : [`${failed.length} ${how}`],
      ...awaited.length === 0 ? [] : [`${awaited.length} catching up`],
    ];
    const now = missing.length === 0 ? "" : ` With ${missing.join(" and ")}, ${rest}.`;
    const isChanging = members.some(({ role }) => role === "joining" || role === "leaving");
    const mayGrow = failed.length === 0 && !isChanging && (voters === 1 || voters % 2 === 0);
    return faultToleranceText(voters) + now +
      (mayGrow ? ' "keva member invite NAME" adds a node.' : "");
  }

  /** Says why a member has not answered, and so has an empty row in the table. */
  #silence({ id, role, reachable }: MemberStatus): string[] {
    if (reachable || role === "leaving") return [];
    const { members, findings } = this.#diagnosis;
    if (members.find((member) => member.id === id)?.state !== "unreachable") {
      return [`${id} does not answer ${this.#status.answeredBy}, but other nodes reach it.`];
    }
    const cause = findings.find(({ kind, nodes }) =>
      ["wrongAddress", "fork", "answerLate"].includes(kind) && nodes[0] === id
    );
    if (cause !== undefined) return [`${cause.problem}. "keva doctor" says what to do.`];
    if (role === "joining") {
      const remove = `"keva member remove ${shellWord(id)}"`;
      return [`${id} has joined, but does not answer. Start it, or run ${remove}.`];
    }
    const replace = `"keva member replace ${shellWord(id)}"`;
    return [`${id} does not answer. Start it, or if its data is lost, run ${replace}.`];
  }
}

function outageNote({ id, status }: MemberStatus): string[] {
  const { outage, drained, wrongData } = status ?? {};
  if (wrongData?.isReplaced === false) {
    const { index, agoMs } = wrongData;
    return [`The data of ${id} was wrong at entry ${index}, ${durationText(agoMs)} ago.`];
  }
  return outage?.isPlanned && !drained ? [`${id} serves no clients: ${outage.reason}.`] : [];
}

function priorityNote(members: readonly MemberStatus[]): string[] {
  if (members.every(({ status }) => status?.leaderPriority === undefined)) return [];
  const known = members.flatMap(({ id, status }) =>
    status ? `${id} ${status.leaderPriority ?? DEFAULT_LEADER_PRIORITY}` : []
  );
  return [`Priorities as leader: ${known.join(", ")}.`];
}

function historyNote(reaches: readonly HistoryReach[]): string[] {
  const [common, longest] = [commonReach(reaches), reaches.at(-1)];
  if (common === undefined || longest === undefined) return [];
  // Nodes drop their blocks at different times, so small differences are normal.
  const isLonger = longest.oldestRevision < common.oldestRevision &&
    (longest.ageMs ?? Infinity) > 1.25 * (common.ageMs ?? 0);
  const more = isLonger ? `; on ${longest.id} ${reachText(longest)}` : "";
  return [`The history reaches back ${reachText(common)}${more}.`];
}

function reachText({ oldestRevision, ageMs }: HistoryReach): string {
  if (oldestRevision === 0) return "to the start of the cluster";
  const age = ageMs === undefined ? "" : `about ${durationText(Math.max(ageMs, 2_000))}, `;
  return `${age}to revision ${oldestRevision}`;
}

function lossNote({ continuous }: BackupState): string[] {
  if (continuous === undefined) return [];
  const { lossMs, restorable, problem } = continuous;
  if (lossMs === undefined) return [`Later changes are not saved, because ${problem}.`];
  if (restorable === undefined) {
    const writes = `The writes of the last ${durationText(Math.max(lossMs, 2_000))}`;
    return [
      `It is not known what can be restored: ${
        problem ?? "the backup location has not been checked yet"
      }. ` +
      `${writes} may be in no backup.`,
    ];
  }
  const reach = `Revisions ${restorable.first} to ${restorable.last} can be restored. `;
  const loss = lossMs === 0
    ? "no write"
    : `the writes of up to ${durationText(Math.max(lossMs, 2_000))}`;
  const more = '"keva backup verify" lists any earlier revisions.';
  return [
    `${reach}Losing all nodes now would lose ${loss}${problem ? `: ${problem}` : ""}. ${more}`,
  ];
}

function backupNote({ last, everyMs, isOverdue, problem }: BackupState): string {
  const reason = problem === undefined ? "" : `: ${problem}`;
  if (last === undefined) return `There is no backup yet${reason}.`;
  const text = `The last backup is ${durationText(last.ageMs)} old: ${last.path}`;
  if (isOverdue) return `${text}. One is due every ${durationText(everyMs)}${reason}.`;
  return problem === undefined ? `${text}.` : `${text}. The last attempt failed${reason}.`;
}
