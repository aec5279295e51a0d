/** The bytes that level 3 adds to commands, outcomes, snapshot data and digests. */

import assert from "node:assert/strict";
import { concat, limits, ok, utf8 } from "../../../src/base/mod.ts";
import {
  type Action,
  actionBytes,
  type ActionStep,
  checkSnapshotData,
  decodeCommand,
  decodeOutcome,
  describeCommand,
  encodeCommand,
  type Item,
  outcomeBytesMax,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import { ReplicatedData } from "../../../src/state/kv/data.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { golden, hexDump } from "../../support/golden.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { level3Run, LEVEL_3_COMMANDS } from "./level_3_samples.ts";
import { encodeOutcome } from "./outcome_bytes.ts";
import { blocksOf, forTwins, reloaded } from "./twins.ts";

const hash = nativeHash();
/** More than the kind, revision and counts that an outcome begins with. */
const HEAD_BYTES = 16;

Deno.test("actions and their outcomes are decoded as they were encoded, and only whole", async () => {
  await forTwins(25, (twins) => {
    twins.raise();
    for (let count = 0; count < 40; count++) {
      const command = twins.actions.command();
      const outcome = twins.apply(command);
      const [bytes, result] = [encodeCommand(command), encodeOutcome(outcome)];
      assert.deepEqual(decodeCommand(bytes), ok({ ...command, timeMs: 0 }));
      assert.deepEqual(decodeOutcome(result), ok(outcome));
      assert.ok(!decodeCommand(bytes.subarray(0, twins.random.below(bytes.length))).ok);
      assert.ok(!decodeOutcome(result.subarray(0, twins.random.below(result.length))).ok);
      assert.ok(!decodeCommand(concat([bytes, utf8("\0")])).ok);
      if (!("action" in command)) continue;
      assert.ok(bytes.length <= actionBytes(command.action));
      assert.ok(result.length <= HEAD_BYTES + outcomeBytesMax(command));
    }
  });
});

Deno.test("decodeCommand() holds the bounds of actions at their limits, and refuses one more", () => {
  const nested = (depth: number): ActionStep => ({
    kind: "if",
    checks: [],
    steps: depth === 0 ? [] : [nested(depth - 1)],
    elseSteps: [],
  });
  const bounds: [max: number, (size: number) => Action][] = [
    [limits.operationsPerLargeCommandMax, nested],
    [
      limits.transactionOperationsCeiling,
      (size) => ({ kind: "if", checks: [], steps: Array(size).fill(nested(0)), elseSteps: [] }),
    ],
    [limits.operationsPerLargeCommandMax, (size) => ({ kind: "renew", ids: Array(size).fill(1n) })],
    [limits.leaseTtlMsMax, (ttlMs) => ({ kind: "grant", id: 0n, ttlMs })],
    [limits.keyBytesMax, (size) => remove(new Uint8Array(size))],
    [limits.keyBytesMax + 1, (size) => remove({ start: new Uint8Array(size), end: null })],
  ];
  for (const [max, actionOf] of bounds) {
    assert.ok(decodeCommand(encodeCommand({ action: actionOf(max) })).ok, `${max}`);
    assert.ok(!decodeCommand(encodeCommand({ action: actionOf(max + 1) })).ok, `${max + 1}`);
  }
});

Deno.test("commands, outcomes and images have the bytes of level 3", () => {
  const { state, outcomes } = level3Run();
  const commands = LEVEL_3_COMMANDS.map(encodeCommand).map((bytes, at) =>
    `# ${describeCommand(bytes)}\n${hexDump(bytes)}` +
    `# outcome\n${hexDump(encodeOutcome(outcomes[at] as typeof outcomes[number]))}`
  );
  golden(import.meta.url, "actions.txt", commands.join("\n"));
  const blocks = blocksOf(state).map(hexDump).join("\n");
  golden(import.meta.url, "image_level_3.txt", `${blocks}\ndigest ${state.digest()}\n`);
});

Deno.test("describeCommand() shows no value of an action", () => {
  for (const command of LEVEL_3_COMMANDS) {
    assert.doesNotMatch(describeCommand(encodeCommand(command)), /secret/);
  }
});

Deno.test("an image of level 3 has the digest of its state, whether it is loaded or checked", async () => {
  await withLimits({ snapshotBlockBytes: 60 }, () =>
    forTwins(60, async (twins) => {
      twins.raise().run(40);
      const { state } = twins;
      const [blocks, digest] = [blocksOf(state), state.digest()];
      assert.deepEqual(blocksOf(reloaded(state)), blocks);
      const source = { next: () => ok(blocks.shift()), digest };
      valueOf(await checkSnapshotData(source, { hash, pause: () => Promise.resolve() }));
    }));
});

Deno.test("an image keeps its leases and counts while the state changes", async () => {
  await forTwins(40, (twins) => {
    twins.raise().run(30);
    const [blocks, snapshotData] = [blocksOf(twins.state), twins.state.freeze()];
    twins.run(30);
    assert.deepEqual(blocksOf(twins.state, snapshotData), blocks);
  });
});

Deno.test("ImageLoader finds every flipped bit of an image of level 3", () => {
  const { state } = level3Run();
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

Deno.test("each field of level 3 changes the digest", () => {
  const digestOf = (item: Partial<Item>, lease = {}, compacted = 0): string => {
    const data = new ReplicatedData(hash);
    for (const id of [1n, 2n, 1n + 2n ** 32n]) data.leases.set({ id, ttlMs: 5, expiresMs: 9 });
    data.leases.set({ id: 3n, ttlMs: 5, expiresMs: 9, ...lease });
    data.put(utf8("a"), { value: utf8("1"), contentType: "", revision: 9, ...item });
    data.compacted = compacted;
    return data.digest();
  };
  const long = 2 ** 32;
  const digests = [
    digestOf({}),
    ...[[2, 2], [2, 3], [3, 2], [2 + long, 2], [2, 2 + long]]
      .map(([created, version]) => digestOf({ created, version })),
    ...[1n, 2n, 1n + 2n ** 32n].map((lease) => digestOf({ lease })),
    ...[{ id: 4n }, { id: -3n }, { id: 1n }, { ttlMs: 6 }, { expiresMs: 10 }, { ttlMs: 5 + long }]
      .map((lease) => digestOf({}, lease)),
    ...[1, 2, 1 + long].map((compacted) => digestOf({}, {}, compacted)),
  ];
  assert.equal(new Set(digests).size, digests.length);
});

Deno.test("below level 3, images have no new blocks, whatever the commands were", async () => {
  await forTwins(30, (twins) => {
    if (twins.random.chance(1, 2)) twins.raise(2);
    twins.run(40);
    assert.deepEqual(blocksOf(twins.state).filter(([kind = 0]) => kind > 6), []);
  });
});

function remove(keys: Extract<ActionStep, { kind: "delete" }>["keys"]): Action {
  return { kind: "delete", keys, returnsPrevious: false };
}
