/** All targets, in the order of their layers. */

import type { Target } from "../target.ts";
import { checkpointData } from "./checkpoints.ts";
import { config } from "./config.ts";
import { etcdJson, etcdMessages } from "./etcd.ts";
import { requests, targets } from "./http.ts";
import { headerBlocks, http2Frames, protobuf } from "./http2.ts";
import { authorisedKeys, privateKeys } from "./keys.ts";
import { actions, commands, memberships, outcomes, replies, snapshotData } from "./kv.ts";
import { calls, invitations } from "./members.ts";
import { greetings, peerFrames, peerMessages } from "./peers.ts";
import { policies } from "./policies.ts";
import { loginInvitations, logins, tokens } from "./tokens.ts";
import { directory, snapshots, wal } from "./storage.ts";

export const TARGETS: readonly Target[] = [
  memberships,
  commands,
  actions,
  outcomes,
  snapshotData,
  checkpointData,
  wal,
  snapshots,
  directory,
  peerFrames,
  peerMessages,
  greetings,
  calls,
  invitations,
  replies,
  requests,
  targets,
  http2Frames,
  headerBlocks,
  protobuf,
  etcdMessages,
  etcdJson,
  config,
  authorisedKeys,
  privateKeys,
  tokens,
  logins,
  loginInvitations,
  policies,
];
