/**
 * Lets members reach a node that has returned on a copy from before they joined. It knows none of
 * their keys, and could go on as a second cluster.
 *
 * The ids of terms are random, and only nodes that have got the log know them. So a key that is
 * derived from one proves that the caller is, or was, a member. Such keys count only in a cluster
 * from which nobody was ever excluded: it has removed no member, and has one founder, whose key
 * cannot be revoked by other founders.
 */

import {
  type Address,
  err,
  limits,
  NetworkError,
  type PublicKeyBytes,
  type Result,
  utf8,
} from "../../base/mod.ts";
import { call, type Called, type CallRequest, KeyedTransport } from "../../peers/mod.ts";
import type { NodeId, TermStart } from "../../raft/mod.ts";
import type { MemberParts } from "./parts.ts";

/** The keys with which members that this node has forgotten may call it. */
export function keysOfForgottenMembers(parts: MemberParts): PublicKeyBytes[] {
  const { node: { keys }, book, raft } = parts;
  const hasRemoved = (book.applied?.removed.length ?? 0) > 0;
  if (keys === undefined || hasRemoved || !hasOneFounder(parts)) return [];
  return raft.termStarts.map((start) => keys.publicKeyOf(secretOf(start, parts)));
}

/** Calls `address` with such a key, after a call with the key of this node has failed. */
export async function callAsForgottenMember(
  parts: MemberParts,
  { peers, address }: { readonly peers: readonly NodeId[]; readonly address: Address },
  request: CallRequest,
): Promise<Result<Called, string>> {
  const { node: { ports, self, keys }, book, raft: { termStarts: [oldest] }, links } = parts;
  if (keys === undefined || oldest === undefined || !hasOneFounder(parts)) {
    return err("no node accepts such a key");
  }
  const endpoint = keys.endpointOf(secretOf(oldest, parts));
  const transport = new KeyedTransport({ endpoint, self, authorised: book.authorised });
  try {
    const dialed = await transport.dial(peers, address, limits.dialTimeoutMs);
    const answer = await call({ ports, self: links.self }, dialed, request);
    return answer.ok ? answer : err(answer.error.reason);
  } catch (error) {
    if (error instanceof NetworkError) return err(error.reason);
    throw error;
  }
}

function hasOneFounder({ book }: MemberParts): boolean {
  return book.entries.filter(({ isFounder }) => isFounder).length === 1;
}

function secretOf({ id }: TermStart, { node }: MemberParts): Uint8Array {
  return node.ports.hash.sha256(utf8(`a member has the log with the term ${id}`));
}
