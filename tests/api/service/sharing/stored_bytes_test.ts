import assert from "node:assert/strict";
import { limits, utf8 } from "../../../../src/base/mod.ts";
import { type ActionCheck, encodeCommand, KvState } from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { storedBytesIn, storedBytesOf } from "../../../../src/api/service/sharing/stored_bytes.ts";
import { applyTo } from "../../../support/state.ts";

const VALUE_BYTES = 100_000;

Deno.test("storedBytesOf() counts the whole value of which a command compares one byte", () => {
  const state = new KvState(nativeHash());
  for (let at = 1; at <= 20; at++) {
    const put = { key: utf8(`k${at}`), value: new Uint8Array(VALUE_BYTES), contentType: "" };
    applyTo(state, at, encodeCommand({ checks: [], mutations: [{ kind: "put", ...put }] }));
  }
  const bytesOf = (keys: ActionCheck["keys"]) => {
    const check = { keys, relation: "greater", target: "value", operand: utf8("x") } as const;
    const action = { kind: "if", checks: [check], steps: [], elseSteps: [] } as const;
    return storedBytesOf({ action }, state);
  };
  assert.ok(bytesOf(utf8("k1")) >= VALUE_BYTES);
  assert.ok(bytesOf({ start: utf8("k3"), end: utf8("k6") }) >= 3 * VALUE_BYTES);
  assert.equal(bytesOf({ start: utf8("k"), end: null }), limits.writeBytesMax / 2);
  assert.equal(bytesOf(utf8("missing")), 0);
});

Deno.test("a range of small items is long only if it has hundreds", () => {
  const state = new KvState(nativeHash());
  const bytesAt = (count: number) => {
    for (let at = state.applied + 1; at <= count; at++) {
      const put = { key: utf8(`k${at}`), value: utf8("v"), contentType: "" };
      applyTo(state, at, encodeCommand({ checks: [], mutations: [{ kind: "put", ...put }] }));
    }
    return storedBytesIn({ start: utf8("k"), end: null }, state);
  };
  assert.ok(bytesAt(100) < limits.longReadBytes);
  assert.equal(bytesAt(300), limits.transactionResultBytesMax);
});
