/**
 * A call: one request and one answer on a connection of their own, between nodes that have no link.
 * With calls, a new node asks to join, and members that have lost each other exchange addresses.
 * The log cannot carry these requests, because it arrives over links.
 *
 * It begins like a link, with a greeting and a welcome. Then each side sends one frame of kind 9,
 * which this folder does not decode.
 */

import { err, limits, ok, type PublicKeyBytes, type Result } from "../../base/mod.ts";
import type { Member } from "../raft/mod.ts";
import { encodeFrame } from "./frame.ts";
import {
  checkGreeting,
  decodeHello,
  decodeWelcomeOrRefusal,
  encodeCallGreeting,
  encodeRefusal,
  encodeWelcome,
  type Greeting,
  type SelfIdentity,
} from "./handshake.ts";
import type { LinkDependencies } from "./outgoing.ts";
import { FrameStream } from "./stream.ts";
import type { PeerConnection } from "./transport.ts";
import type { Refusal } from "./types.ts";

const BODY = 9;

/** The request or answer of a one-off call between two nodes. Only `key` is authenticated. */
export type ReceivedCall = Member & {
  /** The id of the sender's cluster, in hexadecimal. */
  readonly cluster: string;
  readonly key: PublicKeyBytes | null;
  readonly host: string;
  readonly body: Uint8Array;
};

/** Why a one-off request failed. `refusal` is null unless the other node has refused the greeting. */
export type CallError = { readonly reason: string; readonly refusal: Refusal | null };

type Side = {
  readonly ports: Pick<LinkDependencies, "clock" | "hash">;
  readonly self: SelfIdentity;
};

/** Sends `request`, returns the answer, and closes the connection. */
export async function call(
  { ports, self }: Side,
  dialed: PeerConnection,
  request: Uint8Array,
): Promise<Result<ReceivedCall, CallError>> {
  const stream = new FrameStream(dialed.connection, ports, limits.callBytesMax);
  let refusal: Refusal | null = null;
  const welcome = await stream.withDeadline(async () => {
    await stream.write(encodeCallGreeting(ports.hash, self));
    const frame = await stream.next();
    if (!frame.ok) return err(frame.error.reason);
    const answer = decodeWelcomeOrRefusal(frame.value);
    if (answer.ok) return answer;
    refusal = answer.error.refusal;
    return err(answer.error.reason);
  });
  const answer = !welcome.ok ? welcome : await stream.withDeadline(async () => {
    await stream.write(encodeFrame(ports.hash, BODY, request));
    return await receive(stream, welcome.value, dialed);
  }, limits.callTimeoutMs);
  dialed.connection.close();
  return answer.ok ? answer : err({ reason: answer.error, refusal });
}

export type IncomingCall = PeerConnection & {
  readonly stream: FrameStream;
  readonly greeting: Greeting;
};

export type PreRestoreClusterOptions = {
  /** Whether this cluster was restored from the one with this id (hex), whose nodes may call it. */
  readonly isPredecessor?: ((cluster: string) => boolean) | undefined;
};

/** Finishes the handshake of an incoming call, reads its one request, and sends the answer. */
export async function serveCall(
  { ports, self, isPredecessor }: Side & PreRestoreClusterOptions,
  incoming: IncomingCall,
  answer: (request: ReceivedCall) => Promise<Uint8Array>,
): Promise<void> {
  const { stream, greeting } = incoming;
  // The name of the receiver is not checked, because a caller may know only an address.
  const isOld = isPredecessor?.(greeting.cluster.toHex()) === true;
  const fits = isOld ? ok() : checkGreeting({ ...greeting, to: self.id }, self);
  // A node of the cluster that this one was restored from is answered with its own format levels.
  const shown = isOld ? { ...self, levels: greeting.levels } : self;
  await stream.withDeadline(async () => {
    if (!fits.ok) {
      return await stream.write(encodeRefusal(ports.hash, fits.error, { self, to: greeting }));
    }
    await stream.write(encodeWelcome(ports.hash, shown, greeting.from));
    stream.raiseLimit(limits.callBytesMax);
    const request = await receive(stream, greeting, incoming);
    if (!request.ok) return request;
    await stream.write(encodeFrame(ports.hash, BODY, await answer(request.value)));
    await stream.next(); // the caller closes first, so that the answer is not cut off
    return ok();
  }, limits.callTimeoutMs);
}

/** Answers a one-off request and closes the connection, on a port without replication links. */
export async function answerCall(
  side: Side,
  dialed: PeerConnection,
  answer: (request: ReceivedCall) => Promise<Uint8Array>,
): Promise<void> {
  const stream = new FrameStream(dialed.connection, side.ports, limits.handshakeBytesMax);
  const greeting = await stream.withDeadline(async () => {
    const frame = await stream.next();
    return frame.ok ? decodeHello(frame.value) : err(frame.error.reason);
  });
  if (greeting.ok) await serveCall(side, { ...dialed, stream, greeting: greeting.value }, answer);
  dialed.connection.close();
}

async function receive(
  stream: FrameStream,
  { from, directory, cluster }: Greeting,
  { key, connection }: PeerConnection,
): Promise<Result<ReceivedCall, string>> {
  const frame = await stream.next();
  if (!frame.ok) return err(frame.error.reason);
  const { kind, body } = frame.value;
  if (kind !== BODY) return err("unexpected frame");
  const { host } = connection.remote;
  return ok({ id: from, directory: directory.toHex(), cluster: cluster.toHex(), key, host, body });
}
