/** Puts that name no type, before and across the upgrade to the level at which keys keep types. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

async function beforeUpgrade() {
  const replica = new FakeReplica();
  await replica.raiseLevel(5 - 1, 0);
  const service = new Service({ replica, clock: new VirtualClock() });
  const put = async (key: string, text: string, idempotencyKey?: string) => {
    const request = {
      key: utf8(key),
      value: utf8(text),
      contentType: "",
      keepsType: "always",
    } as const;
    const answer = await service.put(nobody, request, idempotencyKey ? { idempotencyKey } : {});
    return answer.ok ? answer.value.replayed ? "replayed" : "done" : answer.error.code;
  };
  await service.put(nobody, {
    key: utf8("flag"),
    value: utf8("true"),
    contentType: "application/json",
  });
  return { replica, put };
}

Deno.test("before the upgrade, a node keeps types without a command that older nodes lack", async () => {
  const { replica, put } = await beforeUpgrade();
  assert.deepEqual(
    [await put("flag", "flase"), await put("flag", "false")],
    ["typeMismatch", "done"],
  );
  assert.equal(replica.state.find(utf8("flag"))?.contentType, "application/json");
  assert.doesNotMatch(JSON.stringify(replica.commands), /keepsType/);
});

Deno.test("a put that is repeated after the upgrade happens once", async () => {
  const { replica, put } = await beforeUpgrade();
  const both = async () => [await put("text", "a", "one"), await put("flag", "false", "two")];
  assert.deepEqual(await both(), ["done", "done"]);
  await replica.raiseLevel(5, 0);
  assert.deepEqual(await both(), ["replayed", "replayed"]);
  assert.equal(await put("text", "b", "one"), "idempotencyKeyReused");
});
