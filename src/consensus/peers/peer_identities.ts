/**
 * The data directory and boot counter with which each peer last connected. A peer that comes back
 * with an emptied or restored data directory has lost votes and acknowledgements that others rely
 * on, so it is refused.
 *
 * Invariant P2: while this process runs, a peer keeps its data directory, and its boot counter
 * rises with each of its processes. After a restart the membership in the log, which `checkMember`
 * checks, and the stored starts give the same protection.
 */

import { bytesEqual } from "../../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { type Greeting, plainRefusal } from "./handshake.ts";
import type { Refusal } from "./types.ts";

/** Returns why the node `id` with this data directory (in hex) is not a member, or else null. */
export type MemberCheck = (id: NodeId, directory: string) => Refusal | null;

export type PeerBootRecord = Pick<Greeting, "directory" | "boot" | "process">;

/** The data directory and boot counter with which each peer last connected, kept over restarts. */
export type PeerBootRecordStore = {
  get(peer: NodeId): PeerBootRecord | undefined;
  set(peer: NodeId, start: PeerBootRecord): unknown;
};

type Options = {
  readonly starts?: PeerBootRecordStore | undefined;
  /** Whether `peer` may change its data directory, because nothing relies on the old one. */
  readonly mayChange?: (peer: NodeId) => boolean;
};

export class PeerIdentities {
  readonly #seen = new Map<NodeId, Greeting>();
  readonly #starts: PeerBootRecordStore;
  readonly #checkMember: MemberCheck;
  readonly #mayChange: (peer: NodeId) => boolean;

  constructor(
    checkMember: MemberCheck,
    { starts = new Map(), mayChange = () => false }: Options = {},
  ) {
    this.#starts = starts;
    this.#mayChange = mayChange;
    this.#checkMember = checkMember;
  }

  /** The data directory of `peer`, in hex; undefined before its first connection. */
  directoryOf(peer: NodeId): string | undefined {
    const seen = this.#seen.get(peer);
    return seen && seen.directory.toHex();
  }

  /** The highest format level that `peer` supports; undefined before its first connection. */
  levelOf(peer: NodeId): number | undefined {
    return this.#seen.get(peer)?.levels.max;
  }

  /** Checks a peer's data directory and boot counter. Returns why it is refused, or stores them. */
  admit(greeting: Greeting): Refusal | null {
    const { from, directory, boot } = greeting;
    const refused = this.#checkMember(from, directory.toHex());
    if (refused !== null) return refused;
    const seen = this.#seen.get(from);
    const isBinding = seen !== undefined && !this.isOutdated(from) && !this.#mayChange(from);
    if (isBinding && !bytesEqual(seen.directory, directory)) {
      return plainRefusal(
        `${from} had data directory ${seen.directory.toHex()} before, now ${directory.toHex()}`,
      );
    }
    const last = this.#starts.get(from);
    if (last !== undefined && bytesEqual(last.directory, directory) && isCopy(greeting, last)) {
      const reason =
        `${from} was at start ${last.boot} of its data directory before, now at ${boot}` +
        (boot === last.boot ? " again, so two copies of it have run" : "");
      return { code: "oldCopy", reason };
    }
    this.#starts.set(from, greeting);
    this.#seen.set(from, greeting);
    return null;
  }

  /** Whether the peer has the same data directory as last time, and a higher boot counter. */
  isLaterStart({ from, directory, boot }: Greeting): boolean {
    const seen = this.#seen.get(from);
    return seen !== undefined && bytesEqual(seen.directory, directory) && boot > seen.boot;
  }

  isMember({ from, directory }: Greeting): boolean {
    return this.#checkMember(from, directory.toHex()) === null;
  }

  /** Forgets a removed peer, so that a new member can take its name. */
  forget(peer: NodeId): void {
    this.#seen.delete(peer);
  }

  /** Whether a connected peer would be refused now, because the membership has changed. */
  isOutdated(peer: NodeId): boolean {
    const directory = this.directoryOf(peer);
    return directory !== undefined && this.#checkMember(peer, directory) !== null;
  }
}

function isCopy({ boot, process }: PeerBootRecord, last: PeerBootRecord): boolean {
  const isOtherProcess = process !== undefined && (last.process ?? process) !== process;
  return boot < last.boot || (boot === last.boot && isOtherProcess);
}
