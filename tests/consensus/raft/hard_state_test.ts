/** The commit index on disk covers only entries that are on disk too. */

import assert from "node:assert/strict";
import { type Append, type Entry, Raft } from "../../../src/consensus/raft/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";

Deno.test("Raft: the commit index on disk speaks only of entries that are there already", () => {
  // A power failure can interrupt a write after the hard state and before the entries. The entries
  // that were to be replaced would then be below the new commit index.
  const raft = follower();
  raft.step({
    kind: "append",
    from: "n1",
    to: "n3",
    term: 2,
    previous: { index: 1, term: 1 },
    commit: 3,
    entries: [entry(2, 2), entry(3, 2)],
  });
  const { write, commit } = raft.take();
  assert.equal(commit, 3, "they are committed, since a majority has them");
  assert.equal(write?.truncateFrom, 2);
  assert.equal(write?.hard?.commit, 1, "but this disk does not have them");
});

Deno.test("Raft: the commit index is stored with the next entries, without a sync of its own", () => {
  const raft = follower();
  const stored: number[] = [];
  for (let last = 3; last < 7; last++) {
    raft.step(append(last, []));
    assert.equal(raft.take().write, null);
    raft.step(append(last, [entry(last + 1, 1)]));
    const { write } = raft.take();
    assert.ok(write);
    if (write.hard) stored.push(write.hard.commit);
    raft.stored(write.id);
  }
  assert.deepEqual(stored, [3, 4, 5, 6]);
});

/** With everything up to `last` committed. */
function append(last: number, entries: Entry[]): Append {
  const previous = { index: last, term: 1 };
  return { kind: "append", from: "n1", to: "n3", term: 1, previous, commit: last, entries };
}

function follower(): Raft {
  const voters = ["n1", "n2", "n3"].map((id) => ({ id, directory: "" }));
  return new Raft(
    { id: "n3", random: new SeededRandom(1), electionTicks: 10, heartbeatTicks: 2 },
    {
      hard: { term: 1, vote: null, commit: 1 },
      snapshot: { position: { index: 0, term: 0 }, membership: { voters, learners: [] } },
      entries: [entry(1, 1), entry(2, 1), entry(3, 1)],
    },
  );
}

function entry(index: number, term: number): Entry {
  return { index, term, kind: "command", payload: new Uint8Array(4) };
}
