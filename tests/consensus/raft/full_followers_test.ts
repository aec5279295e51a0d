/** How a new leader deals with followers whose disks are full, and which have less in their logs. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { type Entry, type Message, Raft } from "../../../src/consensus/raft/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";

const LAST = 10;

/** n1 leads in term 2, with commands behind `snapshot` of term 1 that need not be committed. */
function newLeader(ids: readonly string[], snapshot = 0): Raft {
  const voters = ids.map((id) => ({ id, directory: "" }));
  const raft = new Raft(
    { id: "n1", random: new SeededRandom(1), electionTicks: 10, heartbeatTicks: 2 },
    {
      hard: { term: 1, vote: null, commit: snapshot },
      snapshot: {
        position: { index: snapshot, term: Math.min(snapshot, 1) },
        membership: { voters, learners: [] },
      },
      entries: Array.from({ length: LAST - snapshot }, (_, at) => command(snapshot + at + 1)),
    },
  );
  while (raft.role === "follower") raft.tick();
  for (const pre of [true, false]) {
    turn(raft);
    for (const from of ids.slice(1)) {
      raft.step({ kind: "voteReply", from, to: "n1", term: 2, pre, granted: true });
    }
  }
  assert.equal(raft.role, "leader");
  turn(raft);
  return raft;
}

function command(index: number): Entry {
  return { index, term: 1, kind: "command", payload: new Uint8Array(4) };
}

/** Everything that one turn sends; its write is stored at once. */
function turn(raft: Raft): Message[] {
  const { send, write } = raft.take();
  if (write) raft.stored(write.id);
  return [...send, ...write?.thenSend ?? []];
}

function follows(raft: Raft, from: string, matched: number): void {
  raft.step({ kind: "accepted", from, to: "n1", term: 2, matched });
}

function successors(raft: Raft): string[] {
  turn(raft);
  raft.giveWay();
  return turn(raft).filter(({ kind }) => kind === "timeoutNow").map(({ to }) => to);
}

Deno.test("Raft: a follower that says where its log ends is sent what comes next", () => {
  const raft = newLeader(["n1", "n2", "n3"]);
  raft.endsAt("n2", 7);
  const appends = turn(raft).filter((message) => message.kind === "append");
  assert.deepEqual(appends.map(({ to, previous }) => [to, previous.index]), [["n2", 7]]);
  raft.endsAt("n2", 7);
  assert.deepEqual(turn(raft), [], "it has been asked");
  follows(raft, "n2", LAST + 1);
  raft.endsAt("n2", 7);
  assert.equal(raft.matched.get("n2"), LAST + 1, "an old message takes nothing back");
});

Deno.test("Raft: a follower whose log ends before that of the leader begins is sent a snapshot", () => {
  const raft = newLeader(["n1", "n2", "n3"], 5);
  raft.endsAt("n2", 3);
  assert.deepEqual(turn(raft).map(({ kind, to }) => [kind, to]), [["install", "n2"]]);
});

Deno.test("Raft: a follower gets a snapshot when entries that it did not store are gone", () => {
  const usual = limits.logTailEntries;
  Object.assign(limits, { logTailEntries: 1 });
  try {
    const raft = newLeader(["n1", "n2", "n3"]);
    follows(raft, "n2", 7);
    follows(raft, "n3", LAST + 1);
    turn(raft);
    raft.endsAt("n2", 7);
    assert.deepEqual(turn(raft), [], "the entries are still there");
    raft.applied(LAST + 1);
    raft.compact(raft.snapshotAt(LAST + 1));
    turn(raft);
    raft.endsAt("n2", 7);
    assert.deepEqual(turn(raft).map(({ kind, to }) => [kind, to]), [["install", "n2"]]);
  } finally {
    Object.assign(limits, { logTailEntries: usual });
  }
});

Deno.test("Raft: a leader gives way to whoever has as much as a majority", () => {
  const raft = newLeader(["n1", "n2", "n3"]);
  follows(raft, "n2", 7);
  follows(raft, "n3", 5);
  assert.deepEqual(successors(raft), ["n2"]);
});

Deno.test("Raft: a leader stays when nobody with less in the log can be elected", () => {
  const raft = newLeader(["n1", "n2"]);
  follows(raft, "n2", 7);
  assert.deepEqual(successors(raft), []);
});
