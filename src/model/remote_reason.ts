/**
 * Turns the reasons that another node gives into codes. Released nodes send these only as
 * sentences, and look for the same words in ours, so the words are part of the protocol.
 */

/** The first pattern that matches decides. */
const PATTERNS = [
  /** The member registry has another data directory for the refused node. */
  ["otherDirectory", / is bound to data directory /],
  /** The refused node runs on a copy of the data directory of a running node. */
  ["duplicateProcess", / already runs in another process/],
  /** Another copy of the refused node's data directory has run since this one was made. */
  ["oldCopy", / was at start \d+ of its data directory before/],
  /** The two nodes of a handshake have the same name. */
  ["sameName", /claims the identity of this node$/],
  /** The node does not know a token, but may lack the log entry that has created it. */
  ["staleNode", /is not up to date/],
] as const;

export type RemoteReasonCode = typeof PATTERNS[number][0];

/** Undefined for a reason that is only shown to people. */
export function parseRemoteReason(text: string): RemoteReasonCode | undefined {
  return PATTERNS.find(([, pattern]) => pattern.test(text))?.[0];
}

/** Whether one of the `seedProblems` in a node's status says that nobody answers at `address`. */
export function isSeedProblemAbout(problem: string, address: string): boolean {
  return problem.startsWith(`seed ${address}: no other`) || problem.endsWith(` at ${address}`);
}
