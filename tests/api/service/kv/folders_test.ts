/** Lists with a delimiter: their entries, what they reveal, and what they cost. */

import assert from "node:assert/strict";
import { compareBytes, EMPTY, latin1Text, limits, ok, utf8 } from "../../../../src/base/mod.ts";
import type { KeyRange } from "../../../../src/state/kv/mod.ts";
import { nobody, Service } from "../../../../src/api/service/mod.ts";
import { ALL_KEYS, openAccess } from "../../../../src/api/service/access.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import {
  expectedEntries,
  fewBytes,
  folderKeys,
  folderQueries,
  type Named,
} from "../../../support/folder_model.ts";
import { fc } from "../../../support/property.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const STALE = { consistency: "stale" } as const;
const TOP = { prefix: EMPTY, delimiter: utf8("/"), reverse: false, limit: 10, values: true };

function setUp(visible: readonly KeyRange[] = [ALL_KEYS]) {
  const replica = new FakeReplica();
  const clock = new VirtualClock();
  clock.soon = queueMicrotask;
  clock.yield = () => Promise.resolve();
  const readable = () => ok({ includes: null, ranges: () => visible, bounds: [] });
  const service = new Service({ replica, clock, access: { ...openAccess, readable } });
  const put = (keys: readonly Uint8Array[], value = Uint8Array.of(1)): void => {
    for (const key of keys) replica.change({ kind: "put", key, value, contentType: "" });
  };
  return { replica, clock, service, put };
}

/** Sorted ranges that do not overlap. */
const visibleRanges = fc.oneof(
  fc.constant([ALL_KEYS]),
  fc.uniqueArray(fewBytes(0, 4), { selector: (key) => key.toHex(), maxLength: 9 }).map((bounds) =>
    bounds.sort(compareBytes).flatMap((start, at): KeyRange[] =>
      at % 2 === 0 ? [{ start, end: bounds[at + 1] ?? null }] : []
    )
  ),
);

Deno.test("Service.list() returns each readable item and folder once, at any revision and page size", async () => {
  const cases = fc.record({
    keys: folderKeys,
    later: fc.option(fc.record({ added: folderKeys, deleted: folderKeys }), { freq: 2 }),
    visible: visibleRanges,
    query: folderQueries,
    limit: fc.integer({ min: 1, max: 5 }),
  });
  const property = fc.property(cases, async ({ keys, later, visible, query, limit }) => {
    const { replica, service, put } = setUp(visible);
    put(keys);
    const options = { ...STALE, ...later && { revision: replica.state.applied } };
    put(later?.added ?? [], Uint8Array.of(2));
    for (const key of later?.deleted ?? []) replica.change({ kind: "delete", key });
    const pages: Named[][] = [];
    for (let after: Uint8Array | null | undefined = query.after; after !== null;) {
      const request = { ...query, after, limit, values: true } as const;
      const { items, next }: Awaited<ReturnType<typeof read>> = await read(request);
      assert.ok(items.every(({ item }) => item === null || item.value[0] === 1));
      pages.push(items.map(({ key, item }) => [latin1Text(key), item === null]));
      assert.ok(pages.length <= keys.length + 1, "the list ends");
      after = next;
    }
    async function read(request: Parameters<Service["list"]>[1]) {
      return valueOf(await service.list(nobody, request, options));
    }
    const readable = keys.filter((key) =>
      visible.some(({ start, end }) =>
        compareBytes(start, key) <= 0 && (end === null || compareBytes(key, end) < 0)
      )
    );
    const expected = expectedEntries(readable, query);
    assert.deepEqual(pages.flat(), expected);
    // Hidden keys must not influence where a page ends or whether another one follows.
    assert.equal(pages.length, Math.max(1, Math.ceil(expected.length / limit)));
  });
  await fc.assert(property, { numRuns: 1_000 });
});

Deno.test("Service.list() does not scan the keys of a folder, readable or not", async () => {
  const hidden = [{ start: EMPTY, end: utf8("b/") }, { start: utf8("b0"), end: null }];
  const { replica, service, put } = setUp(hidden);
  for (const folder of "abc") put(Array.from({ length: 2_000 }, (_, i) => utf8(`${folder}/${i}`)));
  const { state } = replica;
  const past = state.applied;
  put([utf8("d/new")]);
  let examined = 0;
  const [items, at] = [state.range.bind(state), state.at.bind(state)];
  state.range = function* (range, reverse) {
    for (const found of items(range, reverse)) {
      examined++;
      yield found;
    }
  };
  state.at = (revision) => {
    const view = at(revision);
    const page = view.page.bind(view);
    view.page = function* (...args) {
      const read = yield* page(...args);
      examined += read?.items.length ?? 0;
      return read;
    };
    return view;
  };
  for (const [revision, names] of [[undefined, "a/ c/ d/"], [past, "a/ c/"]] as const) {
    for (const reverse of [false, true]) {
      examined = 0;
      const page = valueOf(await service.list(nobody, { ...TOP, reverse }, { ...STALE, revision }));
      assert.equal(page.items.map(({ key }) => latin1Text(key)).sort().join(" "), names);
      assert.ok(examined > 0 && examined < 40, `${examined} items were examined`);
    }
  }
});

Deno.test("Service.list() counts the values of items towards a page, but not those in folders", async () => {
  const { service, put } = setUp();
  put(["a/1", "b/1", "c", "d", "e/1"].map(utf8), new Uint8Array(0.6 * limits.listBytesMax));
  const { items, next } = valueOf(await service.list(nobody, TOP, STALE));
  assert.deepEqual([items.length, next], [3, utf8("c")]);
});

Deno.test("Service.list() limits the folders of a page", async () => {
  const { service, put } = setUp();
  put(Array.from({ length: limits.listFoldersMax + 1 }, (_, i) => utf8(`${i}/a`)));
  const request = { ...TOP, limit: limits.listItemsMax };
  const { items, next } = valueOf(await service.list(nobody, request, STALE));
  assert.deepEqual([items.length, next], [limits.listFoldersMax, items.at(-1)?.key]);
});

Deno.test("Service.list() with a delimiter takes its turn as a long read", async () => {
  const { clock, service, put } = setUp();
  put(["a/1", "a/2"].map(utf8));
  put([utf8("b")], new Uint8Array(limits.longReadBytes));
  service.scheduler.answers.add("unread", 2 * limits.unsentBytesMax);
  void service.list(nobody, { ...TOP, limit: 2 }, STALE);
  await clock.advance(10);
  assert.equal(service.scheduler.waiting, 1);
});
