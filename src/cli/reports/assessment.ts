/** What `keva status` says about a diagnosis: the problems for which it fails, and its notes. */

import { printableText, shellWord } from "../../base/mod.ts";
import type { ClusterStatus, MemberStatus } from "../../client/mod.ts";
import {
  type BackupState,
  diagnose,
  type Diagnosis,
  type FindingKind,
  spanText,
  toleranceText,
} from "../../diagnosis/mod.ts";

/** Scripts rely on the exit code, so findings of other kinds are notes. */
const FAILING: readonly FindingKind[] = [
  ...["noLeader", "wrongData", "disputedData", "outage", "diskStalled", "diskFull"] as const,
  ...["fork", "cutOff", "unreachable", "wrongAddress", "oneWayLink", "brokenLink"] as const,
];
/** The notes on tolerance and on the last backup say these. */
const IMPLIED: readonly FindingKind[] = ["evenVoters", "backupMissing"];

export class Assessment {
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
      ...others.flatMap(({ brief, severity, problem }) =>
        brief ?? (severity === "hint" ? [] : `Warning: ${problem}. "keva doctor" says what to do.`)
      ),
      ...backup === undefined ? [] : [backupNote(backup)],
    ].map(printableText);
  }

  get #tolerance(): string {
    const { voters, failed, tolerates } = this.#diagnosis;
    const { members } = this.#status;
    const isAnyUp = members.some(({ id, reachable }) => reachable && failed.includes(id));
    const now = failed.length === 0
      ? ""
      : ` With ${failed.length} ${isAnyUp ? "not working" : "down"}, ${
        tolerates || "no"
      } more may fail.`;
    const isChanging = members.some(({ role }) => role === "joining" || role === "leaving");
    const mayGrow = failed.length === 0 && !isChanging && (voters === 1 || voters % 2 === 0);
    return toleranceText(voters) + now + (mayGrow ? ' "keva member invite NAME" adds a node.' : "");
  }

  /** Explains a row of the table that is empty. */
  #silence({ id, role, reachable }: MemberStatus): string[] {
    if (reachable || role === "leaving") return [];
    const { members, findings } = this.#diagnosis;
    if (members.find((member) => member.id === id)?.state !== "unreachable") {
      return [`${id} does not answer ${this.#status.answeredBy}, but other nodes reach it.`];
    }
    const cause = findings.find(({ kind, nodes }) =>
      (kind === "wrongAddress" || kind === "fork") && nodes[0] === id
    );
    if (cause !== undefined) return [`${cause.problem}. "keva doctor" says what to do.`];
    return [
      role === "joining"
        ? `${id} has joined, but does not answer. Start it, or run "keva member remove ${
          shellWord(id)
        }".`
        : `${id} does not answer. Start it, or if its data is lost, run "keva member replace ${
          shellWord(id)
        }".`,
    ];
  }
}

function outageNote({ id, status }: MemberStatus): string[] {
  const { outage, drained, wrongData } = status ?? {};
  if (wrongData?.isReplaced === false) {
    const { index, agoMs } = wrongData;
    return [`The data of ${id} was wrong at entry ${index}, ${spanText(agoMs)} ago.`];
  }
  return outage?.isPlanned && !drained ? [`${id} serves no clients: ${outage.reason}.`] : [];
}

function backupNote({ last, everyMs, isOverdue, problem }: BackupState): string {
  const reason = problem === undefined ? "" : `: ${problem}`;
  if (last === undefined) return `There is no backup yet${reason}.`;
  const text = `The last backup is ${spanText(last.ageMs)} old: ${last.path}`;
  if (isOverdue) return `${text}. One is due every ${spanText(everyMs)}${reason}.`;
  return problem === undefined ? `${text}.` : `${text}. The last attempt failed${reason}.`;
}
