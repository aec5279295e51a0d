/**
 * The expected content of a log: its state after each record of the writes. A crash may store only
 * a part of a write, and the log is valid after each part.
 */

import type {
  Entry,
  HardState,
  LogWrite,
  Position,
  RecoveredLog,
} from "../../src/consensus/raft/mod.ts";
import { logWriteToRecords } from "../../src/storage/format/records.ts";

type State = { hard: HardState; snapshotRef: Position; entries: readonly Entry[] };

export class Model {
  #state: State;
  /** One line for each state, oldest first. The first is the initial state. */
  readonly lines: string[];
  /** The index in `lines` of the state after each write. */
  readonly #after = new Map<number, number>();
  /** The index of the latest confirmed state. Later ones may be on disk too. */
  promised = 0;

  constructor(recovered: RecoveredLog) {
    const { hard, snapshot, entries } = recovered;
    this.#state = { hard, snapshotRef: snapshot.position, entries };
    this.lines = [lineOf(this.#state)];
  }

  get hard(): HardState {
    return this.#state.hard;
  }

  get snapshotRef(): Position {
    return this.#state.snapshotRef;
  }

  get last(): Position {
    return this.#state.entries.at(-1) ?? this.#state.snapshotRef;
  }

  /** The position at `index`, if the log contains it. */
  at(index: number): Position | undefined {
    if (index === this.snapshotRef.index) return this.snapshotRef;
    return this.#state.entries[index - this.snapshotRef.index - 1];
  }

  append(write: LogWrite): void {
    for (const record of logWriteToRecords(write)) {
      const { hard, snapshotRef, entries } = this.#state;
      switch (record.kind) {
        case "hard":
          this.#state = { hard: record.hard, snapshotRef, entries };
          break;
        case "truncate":
          this.#state = {
            hard,
            snapshotRef,
            entries: entries.filter((one) => one.index < record.from),
          };
          break;
        case "snapshotRef": {
          const { position } = record.snapshotRef;
          const holds = this.at(position.index)?.term === position.term;
          const kept = holds ? entries.filter(({ index }) => index > position.index) : [];
          this.#state = { hard, snapshotRef: position, entries: kept };
          break;
        }
        case "entry":
          this.#state = { hard, snapshotRef, entries: [...entries, record.entry] };
      }
      this.lines.push(lineOf(this.#state));
    }
    this.#after.set(write.id, this.lines.length - 1);
  }

  stored(write: LogWrite): void {
    this.promised = Math.max(this.promised, this.#after.get(write.id) ?? 0);
  }
}

export function lineOfRecovered({ hard, snapshot, entries }: RecoveredLog): string {
  return lineOf({ hard, snapshotRef: snapshot.position, entries });
}

function lineOf({ hard, snapshotRef, entries }: State): string {
  const list = entries.map(({ index, term, payload }) => `${index}@${term}:${sumOf(payload)}`);
  return `term ${hard.term} vote ${hard.vote} commit ${hard.commit}, ` +
    `mark ${snapshotRef.index}@${snapshotRef.term}, ${list.join(" ")}`;
}

function sumOf(payload: Uint8Array): string {
  let sum = 7;
  for (let at = 0; at < payload.length; at++) {
    sum = Math.imul(sum, 31) + (payload[at] as number) | 0;
  }
  return `${payload.length}/${sum >>> 0}`;
}
