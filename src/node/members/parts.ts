/** The parts of the node with which the files of this folder work. */

import type { Levels, Result } from "../../base/mod.ts";
import type { Command, KvState, Outcome } from "../../kv/mod.ts";
import type { Links } from "../../peers/mod.ts";
import type { NodeId, Raft } from "../../raft/mod.ts";
import type { NodeStatus } from "../../wire/mod.ts";
import type { Forks } from "../forks.ts";
import type { NodeOptions } from "../options.ts";
import type { Failure } from "../types.ts";
import type { AddressBook } from "./address_book.ts";

export type MemberParts = {
  readonly node: NodeOptions;
  readonly era: Uint8Array;
  readonly book: AddressBook;
  readonly raft: Raft;
  readonly links: Links;
  readonly level: Levels;
  readonly forks: Forks;
  readonly state: () => KvState;
  readonly steadyTimeMs: () => number;
  /** The status of any member, also of this one. Undefined without an answer in time. */
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
  readonly linearize: (deadlineAt: number) => Promise<Result<void, Failure>>;
  readonly execute: (command: Command, deadlineAt: number) => Promise<Result<Outcome, Failure>>;
  /** Calls `act`, which changes Raft, and schedules a turn. */
  readonly input: (act: () => void) => void;
  readonly halt: NodeOptions["onHalt"];
  /** Halts, and refuses every later start. */
  readonly haltForGood: (reason: string) => void;
  readonly isStopped: () => boolean;
};
