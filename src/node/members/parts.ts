/** The dependencies that the classes in this folder share. */

import type { PeerReport } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { LevelConversion } from "../core/conversion.ts";
import type { LogForkDetector } from "../integrity/forks.ts";
import type { Serving } from "../serving/serving.ts";
import type { LocalRegistry } from "./local_registry.ts";

export type MemberParts = NodeContext & {
  readonly epoch: Uint8Array;
  readonly registry: LocalRegistry;
  readonly conversion: LevelConversion;
  readonly serving: Serving;
  readonly forks: LogForkDetector;
  readonly steadyTimeMs: () => number;
  /** Asks a member, which may be this node, for its report. Undefined after a timeout. */
  readonly ask: (member: NodeId) => Promise<PeerReport | undefined>;
};
