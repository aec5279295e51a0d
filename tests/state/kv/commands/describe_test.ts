import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { describeCommand, encodeCommand } from "../../../../src/state/kv/mod.ts";

Deno.test("describeCommand() shows keys as they can be typed", () => {
  const put = { kind: "put", value: utf8("1"), contentType: "" } as const;
  const mutations = ["größe/a b", "x\x1b[2J"].map((key) => ({ ...put, key: utf8(key) }));
  const described = describeCommand(encodeCommand({ checks: [], mutations }));
  assert.match(described, /put \$'größe\/a b' \(1 bytes\)/);
  assert.ok(!described.includes("\x1b"));
});
