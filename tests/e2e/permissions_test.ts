/**
 * Every route, gRPC method and command, sent by callers who may do nothing, only read, only write,
 * or see a part of the range. Each answer is complete, says that it is partial, or is a refusal
 * that has changed nothing.
 */

import assert from "node:assert/strict";
import { connect } from "node:http2";
import type { KevaClient } from "../../src/client/mod.ts";
import { type Site, withSite } from "../apps/cli/secure_site.ts";
import { PATIENCE_MS } from "../support/wait.ts";
import { commandRows } from "./permissions/command_rows.ts";
import { DENO_KEY, endpointRows } from "./permissions/endpoint_rows.ts";
import * as t from "./permissions/table.ts";

const CALLERS = Object.keys(t.CALLERS) as t.CallerName[];

async function addCallers({ keva, directory }: Site): Promise<void> {
  for (const name of CALLERS) {
    const lines = [
      ["token", "create", name, "--out", `${directory}/${name}.token`],
      ...t.CALLERS[name].map((rule) => ["policy", "add", `p, ${name}, ${rule}`]),
    ];
    for (const line of lines) assert.equal((await keva(...line)).exit, 0);
  }
}

async function store(client: KevaClient): Promise<t.Stored> {
  const put = (key: string, value: string, lease?: string) =>
    ({ op: "put", key, value, ...lease && { lease } }) as const;
  await client.txn({ then: [{ op: "delete-range", prefix: "app/" }] });
  const { id: lease } = await client.grantLease(600_000);
  const leaderKey = `app/shut/vote/${BigInt(`0x${lease}`).toString(16)}`;
  const { revision: before } = await client.txn({
    then: [
      ...[t.OPEN_KEY, t.SHUT_KEY].map((key) => put(key, "earlier")),
      put("app/open/leased", t.OPEN, lease),
      put(leaderKey, t.SHUT, lease),
    ],
  });
  await client.txn({
    then: [put(t.OPEN_KEY, t.OPEN), put(t.SHUT_KEY, t.SHUT), put(DENO_KEY, t.SHUT)],
  });
  return { before, lease, leaderKey, leaderRevision: before };
}

/** The revisions of all items, and all that says who may do what. */
async function stateOf(client: KevaClient): Promise<string> {
  const items = await Array.fromAsync(client.list(), (item) => item.revision);
  return JSON.stringify([items, await client.tokens(), await client.policy()]);
}

/** What is wrong with an answer, or null. */
function faultOf(row: t.Row, caller: t.CallerName, answer: t.Answer): string | null {
  const { kind, text, isPartial } = answer;
  const [isComplete, seesPart] = [row.complete.includes(caller), row.partial?.includes(caller)];
  const reads = caller === "reader" || caller === "all";
  if (!reads && text.includes(t.SHUT)) return "a hidden value is in the answer";
  if (!reads && caller !== "part" && text.includes(t.OPEN)) {
    return "a hidden value is in the answer";
  }
  if (!isComplete && !seesPart) return kind === "refused" ? null : `it is ${kind}, not refused`;
  if (kind !== "done") return kind === "failed" && row.mayFail ? null : `it is ${kind}`;
  if (!expectedTexts(row, caller).every((one) => text.includes(one))) return "something is missing";
  if (seesPart && text.includes(row.shows?.[1] as string)) return "a hidden key is in the answer";
  return isPartial === !seesPart ? `it is wrongly ${isPartial ? "partial" : "complete"}` : null;
}

function expectedTexts({ shows = [], partial }: t.Row, caller: t.CallerName): readonly string[] {
  return partial?.includes(caller) ? shows.slice(0, 1) : shows;
}

async function faultsOf(rows: readonly t.Row[], client: KevaClient): Promise<string[]> {
  const faults: string[] = [];
  let stored = await store(client);
  let state = await stateOf(client);
  for (const [row, caller] of rows.flatMap((row) => CALLERS.map((one) => [row, one] as const))) {
    const isEnough = (text: string) =>
      expectedTexts(row, caller).every((one) => text.includes(one));
    const silence = Promise.withResolvers<t.Answer>();
    const timer = setTimeout(
      () => silence.resolve({ kind: "failed", text: "silence" }),
      PATIENCE_MS,
    );
    const answer = await Promise.race([row.send({ caller, stored, isEnough }), silence.promise]);
    clearTimeout(timer);
    const hasChanged = await stateOf(client) !== state;
    const fault = hasChanged && answer.kind !== "done"
      ? "it has changed something"
      : faultOf(row, caller, answer);
    if (fault !== null) {
      faults.push(
        `${row.name} by ${caller}: ${fault}: ${JSON.stringify(answer.text.slice(0, 300))}`,
      );
    }
    // A compaction changes no item, but cannot be repeated.
    if (!hasChanged && !/compact/i.test(row.name)) continue;
    stored = await store(client);
    state = await stateOf(client);
  }
  return faults;
}

Deno.test(
  "each answer to a caller with few permissions is complete or a refusal",
  { sanitizeOps: false, sanitizeResources: false },
  () =>
    withSite(async (site) => {
      await addCallers(site);
      const session = connect(site.endpoint, { ca: site.read("ca.pem") });
      const tokenOf = (caller: string) => site.read(`${caller}.token`).trim();
      const { origin = "" } = await site.node.client().authority();
      const faults = await faultsOf(endpointRows({ session, origin, tokenOf }), site.node.client());
      // The node would end an idle session with GOAWAY, which can crash Deno (denoland/deno#36788).
      session.destroy();
      faults.push(...await faultsOf(await commandRows(site), site.node.client()));
      assert.deepEqual(faults, []);
    }),
);
