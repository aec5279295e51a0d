/** The bytes that level 4 adds to commands, outcomes, snapshot data and digests. */

import assert from "node:assert/strict";
import { concat, ok, utf8 } from "../../../src/base/mod.ts";
import { ReplicatedData } from "../../../src/state/kv/data.ts";
import {
  checkSnapshotData,
  commandBytes,
  decodeCommand,
  decodeOutcome,
  describeCommand,
  encodeCommand,
  type Lease,
  type Outcome,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { golden, hexDump } from "../../support/golden.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { by, grant, level4Run, LEVEL_4_COMMANDS, put, write } from "./level_4_samples.ts";
import { encodeOutcome } from "./outcome_bytes.ts";
import { blocksOf, reloaded } from "./twins.ts";

const hash = nativeHash();

Deno.test("commands, outcomes and images have the bytes of level 4", () => {
  const { state, outcomes } = level4Run();
  const commands = LEVEL_4_COMMANDS.map(encodeCommand).map((bytes, at) =>
    `# ${describeCommand(bytes)}\n${hexDump(bytes)}` +
    `# outcome\n${hexDump(encodeOutcome(outcomes[at] as Outcome))}`
  );
  golden(import.meta.url, "commands_level_4.txt", commands.join("\n"));
  const blocks = blocksOf(state);
  assert.deepEqual(blocks.map(([kind]) => kind), [1, 8, 10, 7, 3, 4, 4, 11]);
  const text = `${blocks.map(hexDump).join("\n")}\ndigest ${state.digest()}\n`;
  golden(import.meta.url, "image_level_4.txt", text);
});

Deno.test("commands and outcomes of level 4 are decoded as they were encoded, and only whole", () => {
  for (const { request, ...command } of LEVEL_4_COMMANDS) {
    const bytes = encodeCommand({ ...command, ...request && { request } });
    const { named, ...decoded } = valueOf(decodeCommand(bytes));
    assert.deepEqual([decoded, named?.name], [{ ...command, timeMs: 0 }, request && utf8(request)]);
    for (const end of bytes.keys()) assert.ok(!decodeCommand(bytes.subarray(0, end)).ok);
    assert.ok(!decodeCommand(concat([bytes, utf8("\0")])).ok);
  }
  for (const outcome of level4Run().outcomes) {
    assert.deepEqual(decodeOutcome(encodeOutcome(outcome)), ok(outcome));
  }
});

Deno.test("a command has one sender at most, and only its outermost part has a time", () => {
  const [inner, whole] = [encodeCommand(grant(1n)), encodeCommand(by("ann", grant(1n)))];
  const head = whole.subarray(0, -inner.length);
  assert.ok(decodeCommand(concat([head, inner])).ok);
  assert.ok(!decodeCommand(concat([head, whole])).ok);
  assert.ok(!decodeCommand(concat([head, inner.with(1, 1)])).ok);
});

Deno.test("a large value with room before it is encoded with its sender like any other", () => {
  const plain = put("a", 100_000, { lease: 1n });
  const value = new Uint8Array(1_000 + plain.value.length).subarray(1_000);
  const roomy = by("ann", write({ ...plain, value, valueRoomBytes: 1_000 }));
  assert.deepEqual(encodeCommand(roomy), encodeCommand(by("ann", write(plain))));
  assert.ok(commandBytes(roomy) >= value.length);
});

Deno.test("describeCommand() names the sender and the revoked leases, in printable text", () => {
  const action = { kind: "revokeLeases", ids: [10n, 11n], asOf: 3 } as const;
  assert.match(
    describeCommand(encodeCommand(by("ann", { action }))),
    /^by ann, revoke leases 0*a 0*b$/,
  );
  assert.ok(!describeCommand(encodeCommand(by("x\x1b[2J", grant(1n)))).includes("\x1b"));
});

Deno.test("an image of level 4 has the digest of its state, whether it is loaded or checked", async () => {
  await withLimits({ snapshotBlockBytes: 60 }, async () => {
    const { state } = level4Run();
    const [blocks, digest, loaded] = [blocksOf(state), state.digest(), reloaded(state)];
    assert.deepEqual(blocksOf(loaded), blocks);
    assert.deepEqual(loaded.leases.get(8n)?.owner, { account: "größe", revision: 4 });
    const holdings = ({ pools }: typeof state) => pools.map((pool) => pool.holdings);
    assert.deepEqual(holdings(loaded), holdings(state));
    const source = { next: () => ok(blocks.shift()), digest };
    valueOf(await checkSnapshotData(source, { hash, pause: () => Promise.resolve() }));
  });
});

Deno.test("SnapshotLoader finds every flipped bit of an image of level 4", () => {
  const { state } = level4Run();
  const blocks = blocksOf(state);
  for (const [number, block] of blocks.entries()) {
    for (let bit = 0; bit < 8 * block.length; bit++) {
      const damaged = block.map((byte, at) => at === bit >> 3 ? byte ^ 1 << bit % 8 : byte);
      const loader = new SnapshotLoader(hash);
      const isRead = blocks.with(number, damaged).every((one) => loader.block(one).ok);
      assert.ok(!isRead || !loader.finish(state.digest()).ok, `bit ${bit} of block ${number}`);
    }
  }
});

Deno.test("each field of level 4 changes the digest", () => {
  const digestOf = (lease: Partial<Lease>, evicted?: [string, number]): string => {
    const data = new ReplicatedData(hash);
    data.leases.set({ id: 3n, ttlMs: 5, expiresMs: 9, ...lease });
    data.requests.restoreForgotten(1);
    if (evicted) data.requests.restoreEvicted(...evicted);
    return data.digest();
  };
  const pairs: [string, number][] = [["ann", 2], ["bob", 2], ["ann", 3], ["ann", 2 + 2 ** 32]];
  const digests = [
    digestOf({}),
    ...pairs.map(([account, revision]) => digestOf({ owner: { account, revision } })),
    ...pairs.map((evicted) => digestOf({}, evicted)),
  ];
  assert.equal(new Set(digests).size, digests.length);
});
