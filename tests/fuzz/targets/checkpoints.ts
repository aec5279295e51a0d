/** The blocks of checkpoints, with the value files that they name. */

import { ByteWriter, concat, type Result, utf8 } from "../../../src/base/mod.ts";
import {
  checkFile,
  checkHistory,
  encodeCommand,
  finish,
  type KvState,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import { ValueStore } from "../../../src/state/values/mod.ts";
import { ALL } from "../../state/kv/every_revision.ts";
import { checkpointSample, SAMPLE_OPTIONS } from "../../storage/checkpoint_sample.ts";
import { DATA, hash, openOn, value } from "../../storage/support.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import type { Target } from "../target.ts";
import { expect } from "./check.ts";
import { loadPacked } from "./kv.ts";

const { disk } = await checkpointSample();
const WRITE = encodeCommand({
  checks: [],
  mutations: [{ kind: "put", key: utf8("colour"), value: utf8("green"), contentType: "" }],
});

/** Each block follows its length. A state that loads must work, and its next checkpoint must load. */
export const checkpointData: Target = {
  name: "checkpoint-data",
  smokeCases: 1_500,
  allocationBytesBase: 4 * 1024 * 1024, // Blocks are written into buffers of fixed size.
  async seeds() {
    const { snapshots } = await openOn(disk.afterCrash("keep"));
    return [{ index: 3, term: 1 }, { index: 6, term: 1 }].map((position) => {
      const [reader, writer] = [value(snapshots.open(position)), new ByteWriter()];
      for (let block; (block = value(reader.next())) !== undefined;) writer.bytes(block);
      return writer.finish();
    });
  },
  async run(input) {
    const loaded = load(input);
    if (!loaded.ok) return loaded.error;
    const state = loaded.value;
    const floor = state.history.floor;
    const found = await readEverything(state);
    // A checkpoint may claim the last index that a number can have.
    if (state.applied < Number.MAX_SAFE_INTEGER) state.apply(state.applied + 1, WRITE);
    state.tidy(state.timeMs);
    const writer = new ByteWriter();
    for (const block of state.freeze().blocks()) writer.bytes(concat(block));
    const again = load(writer.finish(), state.digest());
    expect(again.ok, () => `the written checkpoint cannot be loaded: ${again.ok || again.error}`);
    return `loaded ${found} ${floor > 0} ${state.history.floor > floor}`;
  },
};

function load(input: Uint8Array, digest?: string): Result<KvState, string> {
  // The store never begins, so it changes no file.
  const folder = { disk, clock: new VirtualClock(), path: `${DATA}/values` };
  const values = new ValueStore({ hash, folder, settings: SAMPLE_OPTIONS.values });
  const loader = new SnapshotLoader(hash, { values, isCheckpoint: true });
  const loaded = loadPacked(input, { loader, digest });
  if (loaded.ok) return loaded;
  loader.abort();
  expect(values.sizeBytes() === 0, () => "a refused checkpoint still holds a file");
  return loaded;
}

async function readEverything(state: KvState): Promise<string> {
  const { history, changes } = state;
  const pause = () => Promise.resolve(true);
  const view = state.at(history.floor);
  const page = await finish(view.page(ALL, false, 100));
  if (page !== null) await state.load(page.items);
  const query = { range: ALL, upTo: state.applied, countMax: 100, bytesMax: 10_000 };
  for (let after = history.floor; after < state.applied;) {
    const batch = await changes.entriesSince(after, { ...query, wantsPrevious: true });
    if (batch === null) break;
    expect(batch.upTo > after, () => `a watch stays at ${after}`);
    after = batch.upTo;
  }
  await checkHistory(state, pause);
  const checks = state.files.live().map((file) => checkFile(state, file, pause));
  return `${page ? "ready" : "forgotten"} ${
    (await Promise.all(checks)).find((one) => one !== null)?.reason
  }`;
}
