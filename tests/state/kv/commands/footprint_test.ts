import assert from "node:assert/strict";
import { latin1Text, limits, utf8 } from "../../../../src/base/mod.ts";
import {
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

const ROWS: [name: string, command: Command, footprint: string][] = [
  ["a put", write(PUT), "write k"],
  ["a put that expires", write({ ...PUT, lifetime: { afterMs: 1 } }), "write k"],
  ["a put in a lease", write({ ...PUT, lifetime: { lease: 7n } }), "lease 7, write k"],
  ["an expiry", write({ kind: "expire", countMax: 1 }), ""],
  ["a new token", write({ kind: "setRecord", of: "token", name: "t", body: value }), "record t"],
  ["a used login", write({ kind: "deleteRecord", of: "login", name: "l" }), "record l"],
  ["a check of a value", check({ kind: "value", key, value }), "read k"],
  ["a check of a revision", check({ kind: "revision", key, revision: 1 }), ""],
  ["a check of existence", check({ kind: "exists", key }), ""],
  ["a check of a setting", check({ kind: "record", of: "setting", name: "s", revision: 0 }), ""],
  ["an author", { ...write(), author: "a" }, ""],
  ["a sender", { ...write(), sender: { account: "a", isAdmin: false, asOf: 1 } }, ""],
  ["a get", transact({ kind: "get", key }), "read k, get k"],
  ["a sum", transact({ kind: "sum", key, operand: 1n }), "read k, write k"],
  ["an append", transact({ kind: "append", key, value, bytesMax: 9 }), "read k, write k"],
  ["a combination", transact({ ...PUT, kind: "combine", how: "sum" }), "read k, write k"],
  ["a stamped put", transact({ ...PUT, kind: "putStamped" }), "write k"],
  ["a deleted range", transact({ kind: "deleteRange", range }), "delete k…"],
  ["the most steps of level 1", deletes(limits.operationsPerCommandMax), ""],
  ["one step more", deletes(limits.operationsPerCommandMax + 1), ""],
  ["the other branch", { checks: [], steps: [], elseSteps: [PUT] }, "write k"],
  ["etcd's put", act(ETCD_PUT), "write k"],
  ["etcd's put in a lease", act({ ...ETCD_PUT, lease: 7n }), "lease 7, write k"],
  ["a put that keeps the value", act({ ...ETCD_PUT, value: null }), "read k, write k"],
  ["a swap", act({ ...ETCD_PUT, returnsPrevious: true }), "read k, write k"],
  [
    "etcd's delete of a key",
    act({ kind: "delete", keys: key, returnsPrevious: true }),
    "read k",
  ],
  [
    "etcd's delete of a range",
    act({ kind: "delete", keys: range, returnsPrevious: false }),
    "delete k…",
  ],
  ["a query for keys", act(QUERY), "query k…"],
  ["a query for items", act({ ...QUERY, returns: "items" }), "read k…, query k…"],
  ["a query sorted by value", act({ ...QUERY, sortBy: "value" }), "read k…, query k…"],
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
  ],
  ["a grant", act({ kind: "grant", id: 7n, ttlMs: 1 }), ""],
  ["a renewal", act({ kind: "renew", ids: [7n, 8n] }), "lease 7, lease 8"],
  ["a revocation", act({ kind: "revoke", id: 7n, asOf: 1 }), "lease 7"],
  ["expired leases", act({ kind: "expireLeases", ids: [7n] }), "lease 7"],
  ["an owner's revoked leases", act({ kind: "revokeLeases", ids: [7n], asOf: 1 }), "lease 7"],
  ["a compaction", act({ kind: "compact", revision: 1 }), ""],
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

for (const [name, command, footprint] of ROWS) {
  Deno.test(`the footprint of ${name}`, () => {
    assert.equal(footprintText(command), footprint);
  });
}

Deno.test("steps behind a check or in the other branch are not unconditional", () => {
  assert.deepEqual(unconditionalStepsOf(write(DELETE)), [DELETE]);
  assert.deepEqual(unconditionalStepsOf({ checks: [], steps: [PUT], elseSteps: [DELETE] }), [PUT]);
  assert.deepEqual(unconditionalStepsOf(check({ kind: "exists", key })), []);
});
