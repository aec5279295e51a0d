/**
 * The calls between autopilots. Both sides prove that they have the same key, which they derive from
 * the shared secret. The port for nodes cannot serve these calls, because it needs the public key of
 * the called node, which a new replica does not know yet.
 */

import {
  type Address,
  ByteWriter,
  err,
  hostAndPort,
  isNodeName,
  limits,
  type Listener,
  NetworkError,
  normalizeHost,
  ok,
  printableText,
  type PublicKeyBytes,
  type Result,
  type SecureEndpoint,
} from "../../base/mod.ts";
import { LEVELS } from "../../model/mod.ts";
import {
  answerCall,
  call,
  type PeerConnection,
  type SelfIdentity,
} from "../../consensus/peers/mod.ts";
import { type Answer, decodeMessage, encodeMessage, refusal, type Request } from "./messages.ts";
import type { AutopilotOptions } from "./options.ts";

const NO_ID = new Uint8Array(16);
const OTHER_KEY = "has another secret, --dns or cluster.name";

/** `hasOtherKey`: the other replica runs, but the shared keys of the two differ. */
export type AskError = { readonly reason: string; readonly hasOtherKey?: boolean };

type SharedKey = { readonly endpoint: SecureEndpoint; readonly key: PublicKeyBytes };

export class AutopilotRpcChannel {
  readonly #options: AutopilotOptions;
  readonly #current: SharedKey;
  readonly #former: SharedKey | undefined;

  constructor(options: AutopilotOptions) {
    const { secret, formerSecret } = options;
    this.#options = options;
    this.#current = sharedKey(options, secret);
    this.#former = formerSecret === undefined ? undefined : sharedKey(options, formerSecret);
  }

  /** Answers other autopilots. Rejects with {@link NetworkError} if it cannot listen. */
  listen(answer: (request: Request) => Promise<Answer>): Promise<Listener> {
    const { ports, listen: host, dns: { port } } = this.#options;
    const answerBytes = async ({ body }: { readonly body: Uint8Array }) => {
      const message = decodeMessage(body);
      const request = message.ok ? message.value : undefined;
      const isValid = request?.kind === "look" || request?.kind === "claim" ||
        (request?.kind === "apply" && isNodeName(request.name));
      return encodeMessage(isValid ? await answer(request) : refusal("the request is not valid"));
    };
    return this.#current.endpoint.listen(
      { host, port },
      {
        trusted: [this.#current.key],
        accept: (connection, key) =>
          void answerCall({ ports, self: role("replica") }, { connection, key }, answerBytes),
        refused: () => {}, // the calling replica reports the refusal
      },
    );
  }

  /** Sends `request` to another autopilot. Fails unless the answer is of the `expected` kind. */
  async ask<Kind extends Answer["kind"]>(
    address: Address,
    request: Request,
    expected: Kind,
  ): Promise<Result<Extract<Answer, { kind: Kind }>, AskError>> {
    const { ports } = this.#options;
    const where = hostAndPort(address.host, address.port);
    let dialed = await dial(this.#current, address);
    if (!dialed.ok && this.#former !== undefined) dialed = await dial(this.#former, address);
    if (!dialed.ok) {
      const hasOtherKey = dialed.error.code === "denied";
      return err({
        reason: `${where} ${hasOtherKey ? OTHER_KEY : "does not answer"}`,
        hasOtherKey,
      });
    }
    const side = { ports, self: role("caller") };
    const called = await call(side, dialed.value, encodeMessage(request));
    if (!called.ok) return err({ reason: `${where} does not answer` });
    const answer = decodeMessage(called.value.body);
    if (answer.ok && answer.value.kind === "refusal") {
      return err({ reason: printableText(answer.value.reason) });
    }
    return answer.ok && answer.value.kind === expected
      ? ok(answer.value as Extract<Answer, { kind: Kind }>)
      : err({ reason: `${where} gave no valid answer` });
  }
}

function sharedKey(options: AutopilotOptions, secret: string): SharedKey {
  const { ports: { hash }, keys, clusterName, dns } = options;
  // The key depends on the cluster's name and the DNS name too, so that clusters that share a
  // secret cannot mix, even if DNS returns the wrong addresses.
  const source = new ByteWriter().text("keva replicas").text(clusterName)
    .text(normalizeHost(dns.host)).text(secret);
  const privateKey = hash.sha256(source.finish());
  return { endpoint: keys.endpointOf(privateKey), key: keys.publicKeyOf(privateKey) };
}

async function dial(
  { endpoint, key }: SharedKey,
  address: Address,
): Promise<Result<PeerConnection, NetworkError>> {
  try {
    return ok({ connection: await endpoint.dial(address, limits.dialTimeoutMs, key), key });
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return err(error);
  }
}

/** The identity for the handshake. It has no node name, so that equal names do not clash. */
function role(id: "caller" | "replica"): SelfIdentity {
  return { id, cluster: NO_ID, directory: NO_ID, boot: 0, levels: LEVELS };
}
