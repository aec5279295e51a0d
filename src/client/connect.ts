/** `connect`: a client that is set up by the same variables as the command line. */

import { warnOnConsole } from "./callbacks.ts";
import { KevaClient, type KevaClientOptions } from "./client.ts";
import { invalidArgument, KevaError } from "./error.ts";
import { isEmptyVariable, variable } from "./runtime.ts";
import type {
  Bytes,
  Folder,
  FolderListOptions,
  GetOptions,
  Item,
  KeyReader,
  Listed,
  ListOptions,
  ReadableWatchEvent,
  ReadyOptions,
  ValueReader,
  WatchOptions,
} from "./types.ts";

export type ConnectOptions = Partial<KevaClientOptions> & ReadyOptions;

type Each<T> = AsyncGenerator<T, void, void>;
type FolderEntry = (Folder | Listed & ValueReader & { readonly folder?: undefined }) & KeyReader;

/** A client with exact types for `text()`, `json()` and `keyText()`. */
export interface ConnectedClient extends KevaClient {
  get(key: Bytes, options?: GetOptions): Promise<Item & ValueReader | null>;
  list(options: FolderListOptions): Each<FolderEntry>;
  list(prefix: Bytes, options: FolderListOptions): Each<FolderEntry>;
  list(options?: ListOptions | Bytes, more?: ListOptions): Each<Listed & KeyReader & ValueReader>;
  watch(options?: WatchOptions | Bytes, more?: WatchOptions): Each<ReadableWatchEvent>;
}

/** The first node of `keva dev`. */
const LOCAL_ENDPOINT = "127.0.0.1:3801";
const WAIT_MS = 30_000;

/**
 * Returns a client once the cluster serves requests. Options that are not given come from
 * KEVA_ENDPOINTS, KEVA_TOKEN, KEVA_TOKEN_FILE, KEVA_CACERT, KEVA_CERT and KEVA_KEY.
 */
export async function connect(
  given: ConnectOptions | string | readonly string[] = {},
): Promise<ConnectedClient> {
  const options =
    (typeof given === "string" || Array.isArray(given) || "href" in given
      ? { endpoints: [given].flat() }
      : given) as ConnectOptions;
  // The variables may name another cluster than the one that was meant.
  const foreign = Object.keys(options).find((name) =>
    /^(endpoint|(host|url|server)s?|port)$/i.test(name)
  );
  if (foreign && !options.endpoints) {
    throw invalidArgument(`there is no option ${foreign}`, 'Write { endpoints: ["host1:3801"] }.');
  }
  const named = options.endpoints ?? variable("KEVA_ENDPOINTS");
  const next = "Set KEVA_ENDPOINTS, or pass the option endpoints.";
  if (named === undefined && isEmptyVariable("KEVA_ENDPOINTS")) {
    throw invalidArgument("KEVA_ENDPOINTS is empty", next);
  }
  if (named === undefined && variable("KEVA_PROFILE") !== undefined) {
    throw invalidArgument("KEVA_PROFILE is set, but only the command line reads profiles", next);
  }
  const endpoints = [named ?? LOCAL_ENDPOINT].flat();
  const client = new KevaClient({ ...options, ...credentialsInVariables(options), endpoints });
  const { waitMs = WAIT_MS, onInterrupted = warnOfWait } = options;
  try {
    // It would be in vain to wait for a node that nobody has named.
    if (named === undefined && options.waitMs === undefined) {
      await client.endpoints().catch((error) => {
        if (error.code === "unreachable") {
          throw new KevaError({
            ...error,
            message: `KEVA_ENDPOINTS is not set, and ${error.message}`,
            next,
          });
        }
      });
    }
    await client.ready({ ...options, waitMs, onInterrupted });
    return client as ConnectedClient;
  } catch (error) {
    await client.close();
    throw error;
  }
}

function warnOfWait({ message }: Error): void {
  warnOnConsole({ message: `waiting for the cluster: ${message}` });
}

function credentialsInVariables(options: ConnectOptions): Partial<KevaClientOptions> {
  if (options.credentials !== undefined) return {};
  const token = variable("KEVA_TOKEN");
  const hasOwnTls = options.fetch !== undefined;
  const found = {
    ...(options.token ?? options.tokenFile) === undefined &&
      (token ? { token } : { tokenFile: variable("KEVA_TOKEN_FILE") }),
    ...!hasOwnTls && options.caFile === undefined && { caFile: variable("KEVA_CACERT") },
    ...!hasOwnTls && options.certFile === undefined &&
      { certFile: variable("KEVA_CERT"), keyFile: options.keyFile ?? variable("KEVA_KEY") },
  };
  return Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined));
}
