/** `connect`: a client that is set up by the same variables as the command line. */

import { warnOnConsole } from "./callbacks.ts";
import { KevaClient, type KevaClientOptions } from "./client.ts";
import { invalidArgument, KevaError } from "./error.ts";
import { typeNameOf } from "./encoding/key_target.ts";
import { requireOneOrigin } from "./transport/one_origin.ts";
import { checked, CLIENT, READY } from "./options.ts";
import { isEmptyVariable, variable } from "./runtime.ts";
import type { ReadyOptions } from "./types.ts";

export type ConnectOptions = Partial<KevaClientOptions> & ReadyOptions;

/** The first node of `keva dev`. */
const LOCAL_ENDPOINT = "127.0.0.1:3801";
const WAIT_MS = 30_000;
const CREDENTIALS = ["token", "tokenFile", "certFile"] as const;

/**
 * Returns a client once the cluster serves requests. Options that are not given come from
 * KEVA_ENDPOINTS, KEVA_TOKEN, KEVA_TOKEN_FILE, KEVA_CACERT, KEVA_CERT and KEVA_KEY.
 */
export async function connect(
  given: ConnectOptions | string | readonly string[] = {},
): Promise<KevaClient> {
  const isEndpoints = typeof given === "string" || Array.isArray(given) ||
    typeNameOf(given) === "URL";
  const options = checked(
    (isEndpoints ? { endpoints: [given].flat() } : given) as ConnectOptions,
    { ...CLIENT, ...READY },
  );
  const next = "Set KEVA_ENDPOINTS, or pass the option endpoints.";
  // What was meant to name a cluster is missing, and the default may be another one.
  const isMissing = arguments.length > 0 && arguments[0] === undefined ||
    "endpoints" in options && !options.endpoints;
  if (isMissing) {
    throw invalidArgument("the endpoints that were passed are undefined or empty", next);
  }
  const named = options.endpoints ?? variable("KEVA_ENDPOINTS");
  if (named === undefined && isEmptyVariable("KEVA_ENDPOINTS")) {
    throw invalidArgument("KEVA_ENDPOINTS is empty", next);
  }
  if (named === undefined && variable("KEVA_PROFILE") !== undefined) {
    throw invalidArgument("KEVA_PROFILE is set, but only the command line reads profiles", next);
  }
  const endpoints = [named ?? LOCAL_ENDPOINT].flat();
  const settings = { ...options, ...credentialsInVariables(options) };
  const client = new KevaClient({ ...settings, endpoints });
  const listed = client.knownEndpoints;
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
    if (listed.length > 1) await compareEndpoints(endpoints, settings);
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

async function compareEndpoints(
  endpoints: readonly string[],
  settings: Partial<KevaClientOptions>,
): Promise<void> {
  const each = endpoints.flatMap((text) => String(text).split(",")).map((text) => text.trim());
  const clients = new Map(
    each.filter(Boolean).map((one) => [
      one,
      new KevaClient({ ...settings, endpoints: [one], discover: false }),
    ]),
  );
  try {
    await requireOneOrigin(clients);
  } finally {
    await Promise.all([...clients.values()].map((client) => client.close()));
  }
}

function warnOfWait({ message }: Error): void {
  warnOnConsole({ message: `waiting for the cluster: ${message}` });
}

function credentialsInVariables(options: ConnectOptions): Partial<KevaClientOptions> {
  if (options.credentials !== undefined) return {};
  const token = variable("KEVA_TOKEN");
  // A certificate counts too, because a node ignores it if the request also has a token.
  const hasOwn = CREDENTIALS.some((name) => options[name] !== undefined);
  if (!hasOwn && token && variable("KEVA_TOKEN_FILE")) {
    throw invalidArgument("KEVA_TOKEN and KEVA_TOKEN_FILE are both set", "Unset one of them.");
  }
  const hasOwnTls = options.fetch !== undefined;
  const found = {
    ...!hasOwn &&
      (token ? { token } : { tokenFile: variable("KEVA_TOKEN_FILE") }),
    ...!hasOwnTls && options.caFile === undefined && { caFile: variable("KEVA_CACERT") },
    ...!hasOwnTls && options.certFile === undefined &&
      { certFile: variable("KEVA_CERT"), keyFile: options.keyFile ?? variable("KEVA_KEY") },
  };
  const used = Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined));
  // The credentials of the environment may be stronger than those that were meant.
  const missing = CREDENTIALS.find((name) => name in options && options[name] === undefined);
  if (missing === undefined || hasOwn || !CREDENTIALS.some((name) => name in used)) return used;
  throw invalidArgument(
    `the option ${missing} is undefined`,
    "Give it a value, or leave it out to use the credentials in the variables.",
  );
}
