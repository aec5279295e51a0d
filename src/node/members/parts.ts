/** The parts of the node with which the files of this folder work. */

import type { NodeId } from "../../raft/mod.ts";
import type { NodeStatus } from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";
import type { Forks } from "../forks.ts";
import type { AddressBook } from "./address_book.ts";

export type MemberParts = NodeContext & {
  readonly era: Uint8Array;
  readonly book: AddressBook;
  readonly forks: Forks;
  readonly steadyTimeMs: () => number;
  /** The status of any member, also of this one. Undefined without an answer in time. */
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};
