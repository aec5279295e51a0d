/** Sets up the transport from the options of a client, and sends its calls. */

import { BackgroundChecks } from "./transport/background_checks.ts";
import { ClearTextRule } from "./transport/clear_text.ts";
import { type CredentialFiles, credentialsInFiles } from "./transport/credential_files.ts";
import { type CredentialSource, CredentialStore } from "./transport/credentials.ts";
import { TokenReplacement } from "./transport/token_replacement.ts";
import { parseEndpoint } from "./transport/endpoint.ts";
import { invalidArgument, KevaError } from "./error.ts";
import { json } from "./transport/json_answer.ts";
import { EndpointSelector } from "./transport/node_order.ts";
import { type Answer, type Fetch, type Request, Transport } from "./transport/transport.ts";
import type { CallOptions } from "./types.ts";
import { checked } from "./options.ts";
import * as known from "./options.ts";

export type KevaClientOptions = CredentialFiles & {
  /** `host:port` of one or more nodes, with their `user_port`. For TLS, `https://host:port`. */
  readonly endpoints: readonly string[];
  /** The timeout of calls that do not set one. Default: 5 seconds. */
  readonly timeoutMs?: number;
  /** The client's token, as printed by `keva token create`. */
  readonly token?: string;
  /**
   * Sends the requests, for example with other trusted certificate authorities or with a client
   * certificate. Default: the runtime's `fetch`.
   */
  readonly fetch?: Fetch;
  /**
   * Gives credentials that change and are not in files. It is called up to once a second, and after
   * a node has refused them. If it throws, the last ones stay in use. Several functions may each give
   * a part.
   */
  readonly credentials?: CredentialSource | readonly CredentialSource[];
  /** Called if credentials stay unreadable for two seconds. Default: `console.warn`. */
  readonly onCredentialsError?: (error: Error) => unknown;
  /** Called once for a new token that is invalid, or lacks a permission of its predecessor. */
  readonly onNarrowerToken?: () => void;
  /**
   * Whether to find and follow the other members. If false, the client uses only `endpoints`,
   * beginning with the one that answered last. Default: true.
   */
  readonly discover?: boolean;
};

type Call = Omit<Request, "timeoutMs" | "signal">;

const TIMEOUT_MS = 5_000;

export class Caller {
  readonly transport: Transport;
  readonly credentials: CredentialStore;
  readonly checks: BackgroundChecks | undefined;
  readonly timeoutMs: number;

  constructor(options: KevaClientOptions) {
    options = checked(options, known.CLIENT);
    const scheme = (options.caFile ?? options.certFile) === undefined ? "http" : "https";
    const written = [options.endpoints ?? []].flat().flatMap((text) =>
      String(text).replace(/,\s*$/, "").split(",")
    );
    const endpoints = written.map((text) => {
      const endpoint = parseEndpoint(text, scheme);
      if (!endpoint.ok) throw badEndpoint(endpoint.error);
      return endpoint.value;
    });
    const [first, ...others] = endpoints;
    if (first === undefined) throw badEndpoint("no endpoint was given");
    const nodes = new EndpointSelector([first, ...others]);
    const credentials = this.credentials = credentialStoreFor(options);
    const usesProxies = (options.fetch ?? options.credentials) === undefined;
    const clearText = new ClearTextRule(written, endpoints, { usesProxies });
    this.transport = new Transport(nodes, credentials, clearText);
    const replacement = new TokenReplacement(credentials, {
      onNarrower: options.onNarrowerToken,
      onOtherKeys: (isAffected) => this.transport.resetWatches(isAffected),
    });
    if (options.discover !== false) {
      this.checks = new BackgroundChecks(this.transport, { nodes, replacement });
      credentials.onFirstAccepted = () => void this.checks?.reviewToken();
    }
    this.timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
  }

  /** Sends a request whose answer is a JSON object. The node is trusted to send a `T`. */
  async json<T = Record<string, unknown>>(request: Call, options: CallOptions): Promise<T> {
    return json(await this.send(request, options)) as T;
  }

  /** A method that has more options than those of every call has checked them before. */
  send(request: Call, options: CallOptions): Promise<Answer> {
    options = checked(options, known.CALL);
    this.checks?.begin();
    const timeoutMs = options.timeoutMs ?? this.timeoutMs;
    const mark = options.asJob !== undefined &&
      { headers: { ...request.headers, "keva-job": options.asJob } };
    return this.transport.send({ ...request, ...mark, timeoutMs, signal: options.signal });
  }
}

function credentialStoreFor(options: KevaClientOptions): CredentialStore {
  const { token, tokenFile, caFile, certFile, keyFile, credentials } = options;
  const hasTlsFiles = (caFile ?? certFile) !== undefined;
  const hasFiles = hasTlsFiles || tokenFile !== undefined;
  const [message] = Object.entries({
    "token and tokenFile exclude each other": token !== undefined && tokenFile !== undefined,
    "fetch excludes caFile and certFile": hasTlsFiles && options.fetch !== undefined,
    "credentials excludes tokenFile, caFile and certFile": hasFiles && credentials !== undefined,
    "keyFile needs certFile": keyFile !== undefined && certFile === undefined,
  }).find(([, isWrong]) => isWrong) ?? [];
  if (message !== undefined) throw invalidArgument(message, "Correct the options of KevaClient.");
  const sources = hasFiles ? credentialsInFiles(options) : [credentials ?? []].flat();
  const fixed = { token, fetch: options.fetch ?? fetch };
  return new CredentialStore(fixed, { sources, onError: options.onCredentialsError });
}

function badEndpoint(message: string): KevaError {
  const next = "Name one or more nodes as host:port, as in localhost:3801.";
  return new KevaError({ code: "badEndpoint", effect: "none", message, next });
}
