import assert from "node:assert/strict";
import { latin1Text, limits, utf8 } from "../../../../src/base/mod.ts";
import {
  requiredLevel,
  unconditionalStepsOf,
  visitFootprint,
} from "../../../../src/state/kv/commands/footprint.ts";
import type {
  Action,
  Check,
  Command,
  KeyOrRange,
  Mutation,
  Step,
} from "../../../../src/state/kv/types.ts";

const [key, other, value] = [utf8("k"), utf8("o"), utf8("v")];
const range = { start: key, end: null };
const PUT = { kind: "put", key, value, contentType: "" } as const;
const DELETE = { kind: "delete", key } as const;
const ETCD_PUT = { kind: "put", key, value, lease: 0n, returnsPrevious: false } as const;
const QUERY = {
  kind: "range",
  keys: range,
  limit: 0,
  sortBy: "key",
  descending: false,
  returns: "keys",
  revisions: [0, 9],
  created: [0, 9],
} as const;

const write = (...mutations: Mutation[]): Command => ({ checks: [], mutations });
const check = (...checks: Check[]): Command => ({ checks, mutations: [DELETE] });
const transact = (...steps: Step[]): Command => ({ checks: [], steps, elseSteps: [] });
const act = (action: Action): Command => ({ action });
const deletes = (count: number) => transact(...Array(count).fill(DELETE));

const ROWS: [name: string, command: Command, footprint: string, level: number][] = [
  ["a put", write(PUT), "write k", 1],
  ["a put that expires", write({ ...PUT, lifetime: { afterMs: 1 } }), "write k", 1],
  ["a put in a lease", write({ ...PUT, lifetime: { lease: 7n } }), "lease 7, write k", 3],
  ["an expiry", write({ kind: "expire", countMax: 1 }), "", 1],
  ["a new token", write({ kind: "setRecord", of: "token", name: "t", body: value }), "record t", 1],
  ["a used login", write({ kind: "deleteRecord", of: "login", name: "l" }), "record l", 3],
  ["a check of a value", check({ kind: "value", key, value }), "read k", 1],
  ["a check of a revision", check({ kind: "revision", key, revision: 1 }), "", 1],
  ["a check of existence", check({ kind: "exists", key }), "", 1],
  ["a check of a setting", check({ kind: "record", of: "setting", name: "s", revision: 0 }), "", 2],
  ["an author", { ...write(), author: "a" }, "", 4],
  ["a sender", { ...write(), sender: { account: "a", isAdmin: false, asOf: 1 } }, "", 4],
  ["a get", transact({ kind: "get", key }), "read k, get k", 1],
  ["a sum", transact({ kind: "sum", key, operand: 1n }), "read k, write k", 1],
  ["an append", transact({ kind: "append", key, value, bytesMax: 9 }), "read k, write k", 1],
  ["a combination", transact({ ...PUT, kind: "combine", how: "sum" }), "read k, write k", 2],
  ["a stamped put", transact({ ...PUT, kind: "putStamped" }), "write k", 2],
  ["a deleted range", transact({ kind: "deleteRange", range }), "delete k…", 1],
  ["the most steps of level 1", deletes(limits.operationsPerCommandMax), "", 1],
  ["one step more", deletes(limits.operationsPerCommandMax + 1), "", 2],
  ["the other branch", { checks: [], steps: [], elseSteps: [PUT] }, "write k", 1],
  ["etcd's put", act(ETCD_PUT), "write k", 3],
  ["etcd's put in a lease", act({ ...ETCD_PUT, lease: 7n }), "lease 7, write k", 3],
  ["a put that keeps the value", act({ ...ETCD_PUT, value: null }), "read k, write k", 3],
  ["a swap", act({ ...ETCD_PUT, returnsPrevious: true }), "read k, write k", 3],
  [
    "etcd's delete of a key",
    act({ kind: "delete", keys: key, returnsPrevious: true }),
    "read k",
    3,
  ],
  [
    "etcd's delete of a range",
    act({ kind: "delete", keys: range, returnsPrevious: false }),
    "delete k…",
    3,
  ],
  ["a query for keys", act(QUERY), "query k…", 3],
  ["a query for items", act({ ...QUERY, returns: "items" }), "read k…, query k…", 3],
  ["a query sorted by value", act({ ...QUERY, sortBy: "value" }), "read k…, query k…", 3],
  [
    "nested branches",
    act({
      kind: "if",
      checks: [{ keys: key, relation: "equal", target: "version", operand: 1n }],
      steps: [ETCD_PUT],
      elseSteps: [{
        kind: "if",
        checks: [{ keys: other, relation: "less", target: "value", operand: value }],
        steps: [],
        elseSteps: [QUERY],
      }],
    }),
    "compare k, write k, read o, compare o, query k…",
    3,
  ],
  ["a grant", act({ kind: "grant", id: 7n, ttlMs: 1 }), "", 3],
  ["a renewal", act({ kind: "renew", ids: [7n, 8n] }), "lease 7, lease 8", 3],
  ["a revocation", act({ kind: "revoke", id: 7n, asOf: 1 }), "lease 7", 3],
  ["expired leases", act({ kind: "expireLeases", ids: [7n] }), "lease 7", 3],
  ["an owner's revoked leases", act({ kind: "revokeLeases", ids: [7n], asOf: 1 }), "lease 7", 4],
  ["a compaction", act({ kind: "compact", revision: 1 }), "", 3],
];

function footprintText(command: Command): string {
  const seen: string[] = [];
  const note = (what: string, keys: KeyOrRange) =>
    seen.push(`${what} ${"end" in keys ? `${latin1Text(keys.start)}…` : latin1Text(keys)}`);
  visitFootprint(command, {
    read: (keys) => note("read", keys),
    get: (key) => note("get", key),
    compare: ({ keys }) => note("compare", keys),
    query: ({ keys }) => note("query", keys),
    write: ({ key }) => note("write", key),
    deleteRange: (range) => note("delete", range),
    lease: (id) => seen.push(`lease ${id}`),
    record: ({ name }) => seen.push(`record ${name}`),
  });
  return seen.join(", ");
}

for (const [name, command, footprint, level] of ROWS) {
  Deno.test(`the footprint of ${name}`, () => {
    assert.deepEqual([footprintText(command), requiredLevel(command)], [footprint, level]);
  });
}

Deno.test("steps behind a check or in the other branch are not unconditional", () => {
  assert.deepEqual(unconditionalStepsOf(write(DELETE)), [DELETE]);
  assert.deepEqual(unconditionalStepsOf({ checks: [], steps: [PUT], elseSteps: [DELETE] }), [PUT]);
  assert.deepEqual(unconditionalStepsOf(check({ kind: "exists", key })), []);
});
