/** Candidates from the cluster and from the user's files. It changes nothing, and reports nothing. */

import { limits } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { Profiles } from "../connect/profiles.ts";
import { keyLevel } from "./key_level.ts";
import type { Candidate, Place } from "./place.ts";

/** They could control the terminal, or hide what is on the line. */
const INVISIBLE = /(?! )[\p{C}\p{Z}]/u;

/** Returns what was found until the first failure, or until the time was up. */
export async function lookUp(context: Context, place: Place): Promise<Candidate[]> {
  const found = new Map<string, Candidate>();
  const ending = new AbortController();
  const collect = async (): Promise<void> => {
    for await (const candidate of candidatesAt(quiet(context), { place, signal: ending.signal })) {
      if (isOffered(candidate.text, place)) found.set(candidate.text, candidate);
      if (found.size === limits.completionsMax) return;
    }
  };
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const timer = context.ports.clock.after(limits.completionTimeoutMs, end);
  // A message would land in the middle of the line. The command itself will give it.
  collect().then(end, () => end());
  await ended;
  timer.cancel();
  ending.abort();
  return [...found.values()];
}

/** Without `finishing`, a profile is not updated. */
function quiet({ finishing: _, ...context }: Context): Context {
  const send = () => Promise.resolve();
  const stderr = { isTerminal: false, colour: false, closed: false, write: () => {}, send };
  return { ...context, stderr };
}

function isOffered(text: string, { typed, allowsHyphen }: Place): boolean {
  return text !== "" && text.startsWith(typed) && !INVISIBLE.test(text) &&
    (allowsHyphen || !text.startsWith("-"));
}

async function* candidatesAt(
  context: Context,
  { place, signal }: { readonly place: Place; readonly signal: AbortSignal },
): AsyncGenerator<Candidate, void, void> {
  const { kind, options, typed } = place;
  if (kind === "path" || kind === "other") return;
  if (kind === "profile") return yield* new Profiles(context).names().map(named);
  if (kind === "devNode") return yield* (await devNames(context, options["data"])).map(named);
  const isEncoded = "keyBase64" in options || "keyHex" in options;
  if (!place.isClient || (kind === "key" && isEncoded)) return;
  const { endpoints, profile, token, tokenFile, cacert, cert, key } = options;
  const access = { endpoints, profile, token, tokenFile, cacert, cert, key };
  const client = await connect(context, { ...access, timeout: limits.completionTimeoutMs / 1000 });
  if (kind === "key") yield* keyLevel(client, { typed, signal });
  else yield* (await NAMES[kind](client, { signal })).map(named);
}

type Names = (client: KevaClient, call: { readonly signal: AbortSignal }) => Promise<string[]>;

const NAMES = {
  member: async (client, call) => (await client.members(call)).members.map(({ id }) => id),
  token: async (client, call) => (await client.tokens(call)).map(({ name }) => name),
  lease: async (client, call) => (await client.leases(call)).map(({ id }) => id),
  rule: async (client, call) => (await client.policy(call)).rules.map(({ rule }) => rule),
  certificate: async (client, call) =>
    (await client.certificates(call)).certificates.map(({ name }) => name),
} satisfies Record<string, Names>;

/** What reads a configuration is loaded only here, so that other completions are quicker. */
async function devNames(context: Context, given: string | undefined): Promise<string[]> {
  const { CONFIG_FILE, readConfig } = await import("../config/config_file.ts");
  const { DEV_DATA, devNodes } = await import("../config/dev_config.ts");
  const data = given ?? DEV_DATA;
  const configFile = `${data}/${CONFIG_FILE}`;
  const { config } = readConfig(context, { configFile });
  return devNodes(context, { data, configFile, config }).map(({ identity }) => identity);
}

function named(text: string): Candidate {
  return { text };
}
