/** Which forks of two logs are contradictions, and the formats of term starts. */

import assert from "node:assert/strict";
import { ByteWriter, decode } from "../../../src/base/mod.ts";
import {
  canBothReachQuorum,
  findFork,
  findRestoredCopy,
  forkViolatesRaftSafety,
  type LogHistorySummary,
  readHistory,
  readSnapshotRef,
  TERM_STARTS_MAX,
  type TermStart,
  writeHistory,
  writeSnapshotRef,
} from "../../../src/consensus/raft/mod.ts";

/** `5@2b` begins term 2 at index 5, with the id b. */
function starts(text: string): TermStart[] {
  return [...text.matchAll(/(\d+)@(\d+)([a-f])/g)].map(([, index, term, id]) => (
    { index: Number(index), term: Number(term), id: `${id}${term}`.padEnd(48, "0") }
  ));
}

type Side = [starts: string, commit: number, term: number];

const CASES: [what: string, Side, Side, isContradiction: boolean][] = [
  ["one log is behind", ["1@1a", 3, 1], ["1@1a 9@2a", 20, 2], false],
  ["an old leader has an uncommitted end", ["1@1a", 4, 1], ["1@1a 5@2a", 20, 2], false],
  ["a failed leader has begun a term", ["1@1a 5@2a", 4, 2], ["1@1a 7@3a", 6, 3], false],
  ["neither has committed", ["1@1a 5@2a", 4, 3], ["1@1a 5@3a", 4, 3], false],
  ["both have committed", ["1@1a", 5, 1], ["1@1a 5@2a", 5, 2], true],
  ["one term has two leaders", ["1@1a 5@2a", 4, 2], ["1@1a 7@2b", 4, 2], true],
  ["a new leader lacks committed entries", ["1@1a", 5, 1], ["1@1a 5@2a", 4, 2], true],
  ["two clusters have one name", ["1@1a", 1, 1], ["1@2b", 1, 2], true],
];

for (const [what, one, other, expected] of CASES) {
  Deno.test(`forkViolatesRaftSafety() is ${expected} on both sides if ${what}`, () => {
    for (const [[ours, ...we], [theirs, ...they]] of [[one, other], [other, one]] as const) {
      const reached = ([commit, term]: readonly [number, number]) => ({ commit, term });
      const fork = findFork(starts(ours), starts(theirs));
      assert.equal(forkViolatesRaftSafety(fork, reached(we), reached(they)), expected);
    }
  });
}

Deno.test("forkOf() does not take the term starts that a full list has lost for a fork", () => {
  const all = starts(Array.from({ length: 300 }, (_, at) => `${at + 1}@${at + 1}a`).join(" "))
    .map((start) => ({ ...start, id: String(start.term) }));
  for (const count of [1, 100, 250]) {
    const [behind, ahead] = [all.slice(0, count), all].map((one) => one.slice(-TERM_STARTS_MAX));
    assert.ok(findFork(behind!, ahead!).index > count, `after ${count} terms`);
  }
});

Deno.test("restoredOf() names the side that lacks a change of members, if only one does", () => {
  const fork = findFork(starts("1@1a 9@2a"), starts("1@1a 9@2b"));
  const restored = (one: LogHistorySummary, other: LogHistorySummary) => {
    assert.equal(findRestoredCopy(fork, one, other), findRestoredCopy(fork, other, one));
    return findRestoredCopy(fork, one, other)?.voters.map(({ id }) => id).join("");
  };
  assert.equal(restored(history("a"), history("abc", 12)), "a");
  assert.equal(restored(history("abcde", 5), history("ab", 12)), "abcde", "it has shrunk");
  assert.equal(restored(history("a", 5), history("abc", 5)), "a", "spares were promoted");
  assert.equal(restored(history("ade", 20), history("abc", 12)), undefined);
});

function history(voters: string, membersChangedAt = 0): LogHistorySummary {
  const members = [...voters].map((id) => ({ id, directory: `of ${id}` }));
  const termStarts = starts("1@1a 9@2b");
  const log = { term: 2, commit: 9, termStarts };
  return { from: members[0]!, origin: "o", ...log, voters: members, membersChangedAt };
}

Deno.test("canBothReachQuorum() tells whether two majorities can be disjoint", () => {
  const can = (one: string, other: string) => canBothReachQuorum(history(one), history(other));
  assert.deepEqual([can("abc", "abc"), can("a", "ab"), can("abc", "abcd")], [false, false, false]);
  assert.deepEqual([can("a", "abc"), can("abc", "abcde"), can("abc", "abd")], [true, true, true]);
});

Deno.test("term starts have the bytes of version 4, in a snapshot and in a history", () => {
  const ref = {
    position: { index: 9, term: 2 },
    membership: { voters: [{ id: "a", directory: "" }], learners: [] },
    termStarts: starts("9@2b"),
  };
  const writer = new ByteWriter();
  writeSnapshotRef(writer, ref);
  const bytes = writer.finish();
  const position = "0900000000000000" + "0200000000000000";
  assert.equal(
    bytes.toHex(),
    `${position}ffff0100${position}${"b2".padEnd(48, "0")}010001006100000000`,
  );
  assert.deepEqual(decode(bytes, readSnapshotRef), { ok: true, value: ref });
  const value = history("abc", 7);
  assert.deepEqual(decode(writeHistory(new ByteWriter(), value).finish(), readHistory), {
    ok: true,
    value,
  });
});
