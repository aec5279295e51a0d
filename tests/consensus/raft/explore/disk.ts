/**
 * A model of storage. Writes are completed later and in order, and a crash loses the incomplete
 * ones. Recovery applies the completed writes in the order that `LogWrite` documents.
 */

import type {
  Entry,
  HardState,
  Index,
  LogWrite,
  Membership,
  Position,
  RecoveredLog,
  Term,
} from "../../../../src/consensus/raft/mod.ts";
import { decodeMembership } from "../../../../src/consensus/raft/mod.ts";

/** The data after applying writes. */
export class Replay {
  hard: HardState;
  snapshot: { readonly position: Position; readonly membership: Membership };
  entries: Entry[];

  constructor(recovered: RecoveredLog) {
    this.hard = recovered.hard;
    this.snapshot = recovered.snapshot;
    this.entries = [...recovered.entries];
  }

  apply(write: LogWrite): void {
    if (write.hard) this.hard = write.hard;
    if (write.truncateFrom !== undefined) this.#keep((entry) => entry.index < write.truncateFrom!);
    if (write.snapshot) {
      this.snapshot = write.snapshot;
      const snapshotRef = write.snapshot.position.index;
      if (this.entries.length > 0 && this.entries[0]!.index <= snapshotRef) {
        this.#keep((entry) => entry.index > snapshotRef);
      }
    }
    for (const entry of write.entries) {
      if (entry.index <= this.snapshot.position.index) continue;
      if (entry.index !== this.last.index + 1) {
        throw new Error(`storage was given entry ${entry.index} after ${this.last.index}`);
      }
      this.entries.push(entry);
    }
  }

  get last(): Position {
    return this.entries.at(-1) ?? this.snapshot.position;
  }

  entry(index: Index): Entry | undefined {
    return this.entries[index - this.snapshot.position.index - 1];
  }

  term(index: Index): Term | undefined {
    const { position } = this.snapshot;
    return index === position.index ? position.term : this.entry(index)?.term;
  }

  /** Whether the entry is there, or in the snapshot. */
  holds(index: Index, term: Term): boolean {
    return index <= this.snapshot.position.index || this.term(index) === term;
  }

  /** The membership in force at the end of the log. */
  get membership(): Membership {
    const entry = this.entries.findLast(({ kind }) => kind === "membership");
    return entry === undefined ? this.snapshot.membership : membershipIn(entry);
  }

  recovered(): RecoveredLog {
    return { hard: this.hard, snapshot: this.snapshot, entries: [...this.entries] };
  }

  #keep(wanted: (entry: Entry) => boolean): void {
    this.entries = this.entries.filter(wanted);
  }
}

export class Disk {
  /** The data that survives a crash. */
  durable: Replay;
  /** The data including all pending writes, which must equal the log in memory. */
  full: Replay;
  readonly pending: LogWrite[] = [];

  constructor(recovered: RecoveredLog) {
    this.durable = new Replay(recovered);
    this.full = new Replay(recovered);
  }

  submit(write: LogWrite): void {
    this.pending.push(write);
    this.full.apply(write);
  }

  /** The oldest write completes. */
  complete(): LogWrite {
    const write = this.pending.shift() as LogWrite;
    this.durable.apply(write);
    return write;
  }

  crash(): RecoveredLog {
    this.pending.length = 0;
    const recovered = this.durable.recovered();
    this.full = new Replay(recovered);
    return recovered;
  }
}

export function membershipIn(entry: Entry): Membership {
  const decoded = decodeMembership(entry.payload);
  if (!decoded.ok) throw new Error(decoded.error);
  return decoded.value;
}
