/** What the loop tells its parts at a tick. */

import type { NodeId } from "../../consensus/raft/mod.ts";

export type PartTick = {
  /** The peers to which a long message is being sent, and those from which one is arriving. */
  readonly progress: { readonly to: readonly NodeId[]; readonly from: readonly NodeId[] };
  /** Whether the log has been replayed after the start. Clients wait for that. */
  readonly isReplayed: boolean;
};
