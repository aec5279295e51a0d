/** What the doctor and `keva status` say about the history. */

import assert from "node:assert/strict";
import { ClusterHealthSummary } from "../../../src/apps/cli/commands/status.ts";
import { diagnose } from "../../../src/model/diagnosis/mod.ts";
import type { HistoryStatus } from "../../../src/model/wire/mod.ts";
import { type Change, clusterOf, everywhere, GIB, NOW_MS } from "./support.ts";

const HOUR_MS = 3_600_000;

function reach(hours: number, fields: Partial<HistoryStatus> = {}): Change {
  const start = { oldestRevision: 90 - hours, sinceMs: NOW_MS - hours * HOUR_MS };
  const limits = { limitBytes: GIB, periodMs: 24 * HOUR_MS };
  const sizes = { sizeBytes: GIB, fileBytes: GIB };
  return { history: { ...start, ...limits, ...sizes, endedBy: "start", ...fields } };
}

function notes(changes: Record<string, Change>): string[] {
  return new ClusterHealthSummary(clusterOf(changes)).notes.filter((note) =>
    note.includes("history")
  );
}

Deno.test("a short history is a warning only if its size or the disk has cut it", () => {
  const found = (n2: Change) =>
    diagnose(clusterOf({ n2 })).findings.map(({ severity, kind }) => `${severity} ${kind}`).join();
  for (const endedBy of ["size", "space"] as const) {
    assert.equal(found(reach(5, { endedBy })), "warning historyShort");
    assert.equal(found(reach(6, { endedBy })), "");
  }
  for (const endedBy of ["start", "age", "erasure", "damage"] as const) {
    assert.equal(found(reach(0, { endedBy })), "");
  }
  assert.equal(found(reach(0, { endedBy: "space", isFetching: true })), "hint historyFetching");
});

Deno.test("one warning names all nodes with the same cause, and the caller", () => {
  const n1 = reach(3, { endedBy: "size", mainAuthor: { name: "shop\x1b", share: 0.9 } });
  const [n2, n3] = [reach(2, { endedBy: "size" }), reach(4, { endedBy: "space" })];
  const [size, space] = diagnose(clusterOf({ n1, n2, n3 })).findings;
  assert.match(size?.problem ?? "", /n1 and n2 .* 2 hours instead of 24 hours; shop\\u\S+ .* 90 %/);
  assert.match(size?.fix ?? "", /storage.history_bytes/);
  assert.match(space?.fix ?? "", /the clients .* free space/);
});

Deno.test("the status says how far back one can go, and who is fetching", () => {
  assert.deepEqual(notes({}), []);
  assert.deepEqual(notes(everywhere(reach(3, { oldestRevision: 0 }))), [
    "The history reaches back to the start of the cluster.",
  ]);
  assert.deepEqual(notes({ n1: reach(25), n2: reach(24), n3: reach(0, { isFetching: true }) }), [
    "n3 is still fetching the history. Replace no further node yet: it may have the only copy.",
    "The history reaches back about 24 hours, to revision 66.",
  ]);
  assert.match(notes({ n1: reach(8), n2: reach(24) }).join(), /8 hours.*; on n2 about 24 hours/);
});
