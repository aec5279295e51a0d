/** Looks up completions in the cluster and the user's files. It changes and prints nothing. */

import { fromUtf8, limits, looksLikeQuotedKey, untilDeadline, utf8 } from "../../../base/mod.ts";
import type { KevaClient, ListEntry } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { Profiles } from "../connect/profiles.ts";
import type { CompletionCandidate, CompletionContext } from "./cursor_context.ts";

/** Characters that could control the terminal or hide text. Names with them are not offered. */
const INVISIBLE = /(?! )[\p{C}\p{Z}]/u;

/** How many of the completions are taken from the end of the list. */
const LAST_NAMES = 50;

/** Collects candidates until the first failure or the timeout, and returns those found. */
export async function lookUpCandidates(
  context: Context,
  place: CompletionContext,
): Promise<CompletionCandidate[]> {
  const found = new Map<string, CompletionCandidate>();
  const ending = new AbortController();
  const collect = async (): Promise<void> => {
    for await (const candidate of candidatesAt(quiet(context), { place, signal: ending.signal })) {
      if (isOffered(candidate.text, place)) found.set(candidate.text, candidate);
      if (found.size === limits.completionsMax) return;
    }
  };
  const { clock } = context.ports;
  // Errors are ignored, because a message would land in the middle of the user's line.
  await untilDeadline(clock, collect().catch(() => {}), clock.now() + limits.completionTimeoutMs);
  ending.abort();
  return [...found.values()];
}

/** Returns a context that prints no messages and starts no background update of the profile. */
function quiet({ finishing: _, ...context }: Context): Context {
  const send = () => Promise.resolve();
  const stderr = { isTerminal: false, colour: false, closed: false, write: () => {}, send };
  return { ...context, stderr };
}

function isOffered(text: string, { typed, allowsHyphen }: CompletionContext): boolean {
  return text !== "" && text.startsWith(typed) && !INVISIBLE.test(text) &&
    (allowsHyphen || !text.startsWith("-"));
}

async function* candidatesAt(
  context: Context,
  { place, signal }: { readonly place: CompletionContext; readonly signal: AbortSignal },
): AsyncGenerator<CompletionCandidate, void, void> {
  const { kind, options, typed } = place;
  if (kind === "path" || kind === "other") return;
  if (kind === "profile") return yield* new Profiles(context).names().map(named);
  if (kind === "devNode") return yield* (await devNames(context, options["data"])).map(named);
  const isEncoded = "keyBase64" in options || "keyHex" in options;
  if (!place.isClient || ((kind === "key" || kind === "quota") && isEncoded)) return;
  const { endpoints, profile, workingDirectory, token, tokenFile, cacert, cert, key } = options;
  const access = { endpoints, profile, workingDirectory, token, tokenFile, cacert, cert, key };
  const client = await connect(context, { ...access, timeout: limits.completionTimeoutMs / 1000 });
  if (kind === "key") yield* keySegments(client, { typed, signal });
  else yield* (await NAMES[kind](client, { signal })).map(named);
}

type Names = (client: KevaClient, call: { readonly signal: AbortSignal }) => Promise<string[]>;

const NAMES = {
  member: async (client, call) => (await client.members(call)).members.map(({ id }) => id),
  token: async (client, call) => (await client.tokens(call)).map(({ name }) => name),
  lease: async (client, call) => (await client.leases(call)).map(({ id }) => id),
  owner: async (client, call) => (await client.leases(call)).flatMap(({ owner }) => owner ?? []),
  quota: async (client, call) => (await client.quotas(call)).flatMap(({ prefix }) => prefix ?? []),
  rule: async (client, call) => (await client.policy(call)).rules.map(({ rule }) => rule),
  certificate: async (client, call) =>
    (await client.certificates(call)).certificates.map(({ name }) => name),
} satisfies Record<string, Names>;

/** The node names of `keva dev`. The imports are lazy, so that other completions are quicker. */
async function devNames(context: Context, given: string | undefined): Promise<string[]> {
  const { CONFIG_FILE, readConfig } = await import("../../../server/host/mod.ts");
  const { DEV_DIRECTORY, devNodes } = await import("../connect/dev_config.ts");
  const data = given ?? DEV_DIRECTORY;
  const configFile = `${data}/${CONFIG_FILE}`;
  const { config } = readConfig(context, { configFile });
  return devNodes(context, { data, configFile, config }).map(({ identity }) => identity);
}

function named(text: string): CompletionCandidate {
  return { text };
}

/**
 * The keys that begin with `typed`, each only up to its next slash, like the names in a folder.
 *
 * The last names in key order are yielded first. Shells insert the prefix that all candidates
 * share, which would be too long if they saw only the beginning of a truncated list.
 */
async function* keySegments(
  client: KevaClient,
  { typed, signal }: { readonly typed: string; readonly signal: AbortSignal },
): AsyncGenerator<CompletionCandidate, void, void> {
  // Stale reads cost the leader nothing, and work without a majority.
  const request = { prefix: utf8(typed), delimiter: "/", consistency: "stale", signal } as const;
  const last = await Array.fromAsync(client.list({ ...request, reverse: true, limit: LAST_NAMES }));
  yield* last.flatMap(candidateOf);
  if (last.length < LAST_NAMES) return;
  for await (const entry of client.list(request)) yield* candidateOf(entry);
}

function candidateOf({ key, folder }: ListEntry): CompletionCandidate[] {
  const text = fromUtf8(key);
  if (!text.ok || looksLikeQuotedKey(text.value)) return [];
  return [{ text: text.value, isPartial: folder === true }];
}
