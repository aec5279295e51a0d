/** Commands with every kind of action, and the outcomes and the state that they lead to. */

import { utf8 } from "../../../src/base/mod.ts";
import {
  type ActionStep,
  type Command,
  encodeCommand,
  KvState,
  type Outcome,
  raiseLevelCommand,
  setCommandTimestamp,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { applyTo } from "../../support/state.ts";

const hash = nativeHash();
const [a, b, value] = [utf8("a"), utf8("b"), utf8("secret")];
const RANGE: ActionStep = {
  kind: "range",
  keys: { start: a, end: null },
  limit: 1,
  sortBy: "version",
  descending: true,
  returns: "items",
  revisions: [1, 99],
  created: [2, 98],
};

export const LEVEL_3_COMMANDS: readonly Command[] = [
  { action: { kind: "grant", id: 7n, ttlMs: 60_000 } },
  { action: { kind: "grant", id: 0n, ttlMs: 5_000 } },
  { action: { kind: "put", key: a, value, lease: 7n, returnsPrevious: false } },
  { action: { kind: "put", key: a, value: null, lease: null, returnsPrevious: true } },
  {
    checks: [],
    mutations: [{ kind: "put", key: b, value, contentType: "t", lifetime: { lease: 7n } }],
  },
  {
    action: {
      kind: "if",
      checks: [
        { keys: a, relation: "equal", target: "value", operand: value },
        { keys: { start: a, end: b }, relation: "greater", target: "version", operand: 1n },
      ],
      steps: [RANGE, { kind: "if", checks: [], steps: [], elseSteps: [] }],
      elseSteps: [{ kind: "delete", keys: { start: a, end: b }, returnsPrevious: true }],
    },
  },
  { action: { kind: "renew", ids: [7n, -1n] }, request: "ci\nkey" },
  { action: { kind: "revoke", id: -1n, asOf: 3 } },
  { action: { kind: "expireLeases", ids: [7n] } },
  { action: { kind: "compact", revision: 4 } },
];

export function level3Run(): { readonly state: KvState; readonly outcomes: Outcome[] } {
  const state = new KvState(hash);
  state.apply(1, encodeCommand(raiseLevelCommand([], 3)));
  const outcomes = LEVEL_3_COMMANDS.map((command) => {
    const bytes = encodeCommand(command);
    setCommandTimestamp(bytes, 1_000 + state.applied);
    return applyTo(state, state.applied + 1, bytes);
  });
  return { state, outcomes };
}
