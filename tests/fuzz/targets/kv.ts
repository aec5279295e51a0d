/** Commands, outcomes, snapshot data, and replies of the leader. */

import { ByteWriter, type Result, utf8 } from "../../../src/base/mod.ts";
import { V8_CONTENT_TYPE } from "../../../src/model/mod.ts";
import {
  type Command,
  decodeCommand,
  decodeOutcome,
  describeCommand,
  encodeCommand,
  KvState,
  setCommandTimestamp,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import {
  decodeReply,
  encodeReplies,
  type ForwardedWriteReply,
} from "../../../src/node/core/reply.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { decodeMembership, encodeMembership } from "../../../src/consensus/raft/codec.ts";
import { level3Run, LEVEL_3_COMMANDS } from "../../state/kv/level_3_samples.ts";
import { level4Run, LEVEL_4_COMMANDS } from "../../state/kv/level_4_samples.ts";
import { encodeOutcome } from "../../state/kv/outcome_bytes.ts";
import { blocksOf } from "../../state/kv/twins.ts";
import { applyTo } from "../../support/state.ts";
import type { Target } from "../target.ts";
import { expect, expectPrintable, expectSame } from "./check.ts";

const hash = nativeHash();

const COMMANDS: readonly Command[] = [
  { checks: [], mutations: [{ kind: "put", key: utf8("a"), value: utf8("1"), contentType: "" }] },
  { checks: [], mutations: [{ kind: "delete", key: utf8("a") }] },
  {
    checks: [
      { kind: "revision", key: utf8("a"), revision: 7 },
      { kind: "exists", key: utf8("b") },
    ],
    mutations: [
      { kind: "put", key: utf8("colour"), value: utf8("red"), contentType: "text/plain" },
      { kind: "delete", key: utf8("b") },
    ],
  },
  {
    checks: [],
    mutations: [
      {
        kind: "put",
        key: utf8("a"),
        value: utf8("1"),
        contentType: "",
        lifetime: { afterMs: 5_000 },
      },
      { kind: "put", key: utf8("b"), value: utf8("2"), contentType: "", lifetime: { atMs: 1 } },
      { kind: "expire", countMax: 7 },
    ],
    request: "ci\nkey",
  },
  {
    checks: [{ kind: "record", of: "token", name: "ci", revision: 0 }],
    mutations: [
      { kind: "setRecord", of: "token", name: "ci", body: utf8("hash") },
      { kind: "deleteRecord", of: "policy", name: "role" },
    ],
  },
  {
    checks: [{ kind: "value", key: utf8("a"), value: utf8("1") }],
    steps: [
      { kind: "get", key: utf8("a") },
      { kind: "deleteRange", range: { start: utf8("a"), end: utf8("b") } },
      { kind: "deleteRange", range: { start: utf8(""), end: null } },
    ],
    elseSteps: [
      { kind: "put", key: utf8("n"), value: utf8("-7"), contentType: "" },
      { kind: "sum", key: utf8("n"), operand: 9n },
      { kind: "min", key: utf8("n"), operand: -(2n ** 63n) },
      { kind: "max", key: utf8("n"), operand: 2n ** 63n - 1n },
      { kind: "append", key: utf8("n"), value: utf8("0"), bytesMax: 1024 },
    ],
  },
  {
    checks: [],
    steps: [
      ...["ff0f5a110500000000000000", "ff0f5a00"].map((hex) => (
        {
          kind: "combine",
          how: "sum",
          key: utf8("v"),
          value: Uint8Array.fromHex(hex),
          contentType: V8_CONTENT_TYPE,
        } as const
      )),
      { kind: "putStamped", key: utf8("s"), value: utf8("1"), contentType: "" },
    ],
    elseSteps: [],
  },
];

const KEEP_BOM = { ignoreBOM: true };

export const commands: Target = {
  name: "commands",
  smokeCases: 12_500,
  seeds: () => [...COMMANDS, ...LEVEL_3_COMMANDS, ...LEVEL_4_COMMANDS].map(encodeCommand),
  run(input) {
    const decoded = decodeCommand(input);
    if (!decoded.ok) return decoded.error;
    const { named } = decoded.value;
    const request = named && { request: new TextDecoder("utf-8", KEEP_BOM).decode(named.name) };
    const again = encodeCommand({ ...decoded.value, ...request });
    setCommandTimestamp(again, decoded.value.timeMs);
    expectSame(again, input, "written again");
    const state = new KvState(hash);
    const outcome = applyTo(state, 1, input);
    const count = state.size + state.records("token").length + state.records("policy").length;
    const { value } = decoded;
    const most = "mutations" in value
      ? value.mutations.length
      : "action" in value
      ? 0
      : Math.max(value.steps.length, value.elseSteps.length);
    expect(count <= most, () => `${count} items and records`);
    return `${outcome.kind} ${state.size}`;
  },
};

/** Commands on a state that has leases and items: of level 4 if they have a sender, or else 3. */
export const actions: Target = {
  name: "actions",
  smokeCases: 2_500,
  allocationBytesBase: 8 * 1024 * 1024, // Two states and snapshot data have buffers of fixed size.
  seeds: () => [...LEVEL_3_COMMANDS, ...LEVEL_4_COMMANDS].map(encodeCommand),
  run(input) {
    const decoded = decodeCommand(input);
    if (!decoded.ok) return decoded.error;
    expectPrintable(describeCommand(input), "the description");
    const { state } = decoded.value.sender ? level4Run() : level3Run();
    const outcome = applyTo(state, state.applied + 1, input);
    expect(decodeOutcome(encodeOutcome(outcome)).ok, () => "the outcome cannot be decoded");
    const again = loadPacked(packed(state), { digest: state.digest() });
    expect(again.ok, () => `the image cannot be loaded: ${again.ok || again.error}`);
    return `${
      "reason" in outcome ? outcome.reason : outcome.kind
    } ${state.size} ${state.leases.size}`;
  },
};

export const outcomes: Target = {
  name: "outcomes",
  smokeCases: 15_000,
  seeds: () => [
    ...level3Run().outcomes.map(encodeOutcome),
    ...level4Run().outcomes.map(encodeOutcome),
    encodeOutcome({ kind: "writeApplied", revision: 9, existed: [true, false] }),
    encodeOutcome({ kind: "checkFailed", check: 1, revision: 2 ** 40 }),
    encodeOutcome({ kind: "recordsFull" }),
    encodeOutcome({ kind: "stepFailed", isElse: true, step: 3, reason: "overflow" }),
    encodeOutcome({
      kind: "transactionApplied",
      revision: 7,
      failedCheck: 0,
      results: [
        { kind: "got", item: { value: utf8("1"), contentType: "t", revision: 3 } },
        { kind: "got", item: { value: utf8("1"), contentType: "", revision: 3, expiresMs: 9 } },
        { kind: "got", item: null },
        { kind: "changed", existed: true },
        { kind: "deleted", count: 2 },
        { kind: "number", value: -1n },
        { kind: "appended", bytes: 4 },
      ],
    }),
  ],
  run(input) {
    const decoded = decodeOutcome(input);
    if (!decoded.ok) return decoded.error;
    expectSame(encodeOutcome(decoded.value), input, "written again");
    return decoded.value.kind;
  },
};

const REPLIES: readonly ForwardedWriteReply[] = [
  "notLeader",
  { ok: true, value: { kind: "writeApplied", revision: 9, existed: [true] } },
  { ok: true, value: { kind: "checkFailed", check: 1, revision: 3 } },
  ...(["noLeader", "overloaded", "timeout", "leaderChanged", "diskFull", "stopping"] as const)
    .map((code): ForwardedWriteReply => ({
      ok: false,
      error: { code, effect: "none", reason: "why", leader: "n1" },
    })),
];

export const replies: Target = {
  name: "replies",
  smokeCases: 12_500,
  seeds: () => encodeReplies(REPLIES),
  run(input) {
    const decoded = decodeReply(input);
    if (!decoded.ok) return decoded.error;
    const bytes = encodeReplies([decoded.value])[0] as Uint8Array;
    const again = decodeReply(bytes);
    expect(again.ok, () => `the encoded bytes cannot be decoded: ${bytes.toHex()}`);
    if (again.ok) expectSame(encodeReplies([again.value])[0] as Uint8Array, bytes, "written again");
    return replyKind(decoded.value);
  },
};

function replyKind(reply: ForwardedWriteReply): string {
  if (reply === "notLeader") return reply;
  return reply.ok ? reply.value.kind : `${reply.error.code} ${reply.error.effect}`;
}

export const memberships: Target = {
  name: "memberships",
  smokeCases: 12_500,
  seeds: () => [
    encodeMembership({ voters: [{ id: "n1", directory: "00ff" }], learners: [] }),
    encodeMembership({
      voters: [{ id: "n1", directory: "" }, { id: "n2", directory: "" }],
      learners: [{ id: "n3", directory: "aa" }],
    }),
  ],
  run(input) {
    const decoded = decodeMembership(input);
    if (!decoded.ok) return decoded.error;
    expectSame(encodeMembership(decoded.value), input, "written again");
    return `${decoded.value.voters.length} voters`;
  },
};

/** Images of the state. Each block follows its length. */
export const snapshotData: Target = {
  name: "snapshot-data",
  smokeCases: 5_000,
  allocationBytesBase: 4 * 1024 * 1024, // Blocks are written into buffers of fixed size.
  seeds: () =>
    [...[[], ["a"], ["a", "b", "colour"]].map(stateOf), level3Run().state, level4Run().state].map(
      packed,
    ),
  run(input) {
    const loaded = loadPacked(input);
    if (!loaded.ok) return loaded.error;
    const state = loaded.value;
    const again = loadPacked(packed(state), { digest: state.digest() });
    expect(again.ok, () => `the written image cannot be loaded: ${again.ok || again.error}`);
    expect(state.size * 18 <= input.length, () => `${state.size} items`);
    return "loaded";
  },
};

function stateOf(keys: readonly string[]): KvState {
  const state = new KvState(hash);
  for (const [at, key] of keys.entries()) {
    const put = { kind: "put", key: utf8(key), value: utf8(`${at}`), contentType: "t" } as const;
    const mutation = at === 0 ? put : { ...put, lifetime: { afterMs: 5_000 } };
    const command = encodeCommand({ checks: [], mutations: [mutation] });
    setCommandTimestamp(command, 1_000 + at);
    state.apply(at + 1, command);
  }
  if (keys.length > 1) {
    const set = { kind: "setRecord", of: "policy", name: "role", body: utf8("rule") } as const;
    state.apply(keys.length + 1, encodeCommand({ checks: [], mutations: [set] }));
  }
  return state;
}

function packed(state: KvState): Uint8Array {
  const writer = new ByteWriter();
  for (const block of blocksOf(state)) writer.bytes(block);
  return writer.finish();
}

/** By default it expects the digest of the content, so that a wrong digest does not hide other faults. */
export function loadPacked(
  input: Uint8Array,
  { loader = new SnapshotLoader(hash), digest }: {
    loader?: SnapshotLoader;
    digest?: string | undefined;
  } = {},
): Result<KvState, string> {
  const view = new DataView(input.buffer, input.byteOffset, input.length);
  for (let at = 0; at + 4 <= input.length;) {
    const end = Math.min(input.length, at + 4 + view.getUint32(at, true));
    const taken = loader.block(input.subarray(at + 4, end));
    if (!taken.ok) return taken;
    at = end;
  }
  const finished = loader.finish(digest ?? "");
  if (finished.ok || digest !== undefined) return finished;
  const actual = /but has ([0-9a-f]{16})$/.exec(finished.error)?.[1];
  return actual === undefined ? finished : loader.finish(actual);
}
