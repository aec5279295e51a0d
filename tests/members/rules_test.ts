/** The steps from an address book to a membership, and the records of the book. */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import { encodeCommand, KvState, type Write } from "../../src/kv/mod.ts";
import {
  type Book,
  bootstrapCommand,
  changeCommand,
  checkRemoval,
  nextStep,
  type StoredBook,
  storedBook,
} from "../../src/members/mod.ts";
import { nativeHash } from "../../src/platform/mod.ts";
import type { Member, Membership } from "../../src/raft/mod.ts";
import { bookOf, entry } from "./samples.ts";

/** As in "ab/c": the voters a and b, and the learner c. */
function membershipOf(text: string): Membership {
  const [voters = [], learners = []] = text.split("/").map((ids) =>
    [...ids].map((id) => entry(id))
  );
  return { voters, learners };
}

/** The leader is a. */
function stepOf(book: Book, membership: string, { ready = "abcd", finishing = "" } = {}): string {
  const step = nextStep({
    book,
    membership: membershipOf(membership),
    leader: "a",
    ready: new Set(ready),
    finishing: new Set(finishing),
  });
  const ids = (members: readonly Member[]) => members.map(({ id }) => id).join("");
  if (step?.kind === "change") {
    return `${ids(step.membership.voters)}/${ids(step.membership.learners)}`;
  }
  return step === null
    ? "wait"
    : step.kind === "remove"
    ? `remove ${step.entry.id}`
    : `to ${step.to}`;
}

Deno.test("nextStep() adds a learner, and promotes it when it and a majority are ready", () => {
  const book = bookOf({ a: "voter", b: "voter", c: "voter", d: "voter" });
  assert.equal(stepOf(book, "abc", { ready: "" }), "abc/d");
  assert.equal(stepOf(book, "abc/d", { ready: "abc" }), "wait");
  assert.equal(stepOf(book, "abc/d", { ready: "ad" }), "wait");
  assert.equal(stepOf(book, "abc/d", { ready: "abd" }), "abcd/");
  assert.equal(stepOf(bookOf({ a: "voter", b: "spare" }), "a/b"), "wait");
});

Deno.test("nextStep() demotes a leaving voter, lets it finish, and then removes it", () => {
  const book = bookOf({ a: "voter", b: "voter", c: "leaving" });
  assert.equal(stepOf(book, "abc", { ready: "ac" }), "wait");
  assert.equal(stepOf(book, "abc"), "ab/c");
  assert.equal(stepOf(book, "ab/c", { finishing: "c" }), "wait");
  assert.equal(stepOf(book, "ab/c"), "remove c");
  assert.equal(stepOf(bookOf({ a: "voter", b: "voter" }), "ab/c"), "ab/");
  assert.equal(stepOf(bookOf({ a: "leaving", b: "voter" }), "ab"), "to b");
});

Deno.test("nextStep() drops an old learner before it adds one of the same name", () => {
  const book = { ...bookOf({}), entries: [entry("a"), { ...entry("b"), directory: "new" }] };
  assert.equal(stepOf(book, "a/b"), "a/");
});

Deno.test("checkRemoval() allows a second removal only for a voter that has failed", () => {
  const book = bookOf({ a: "voter", b: "voter", c: "leaving" });
  const facts = { book, membership: membershipOf("abc") };
  assert.match(checkRemoval("b", { ...facts, problems: new Map() }) ?? "", /^c is still being/);
  assert.equal(checkRemoval("b", { ...facts, problems: new Map([["b", "is down"]]) }), null);
});

Deno.test("records: removed members are bounded, and a restored cluster replaces the book", () => {
  const state = new KvState(nativeHash());
  const apply = (write: Write) => state.apply(state.applied + 1, encodeCommand(write)).kind;
  const book = () => storedBook(state, "old") as StoredBook;
  apply(
    bootstrapCommand(state, {
      cluster: "old",
      origin: "1",
      entries: [entry("a")],
      invitations: [],
    }),
  );
  const first = book();
  for (let count = 0; count < 2 * limits.removedMembersMax; count++) {
    apply(changeCommand(book(), { entries: [entry(`gone${count}`, "removed")] }));
  }
  assert.equal(apply(changeCommand(first, {})), "checkFailed");
  apply(changeCommand(book(), {}));
  assert.equal(book().removed.length, limits.removedMembersMax);
  assert.equal(book().removed[0]?.id, `gone${limits.removedMembersMax}`);

  const entries = Array.from({ length: limits.nodesMax }, (_, at) => entry(`new${at}`));
  const founding = bootstrapCommand(state, {
    cluster: "new",
    origin: "2",
    entries,
    invitations: [],
  });
  assert.equal(apply(founding), "writeApplied");
  assert.equal(storedBook(state, "new")?.origin, "2");
  assert.equal(state.records("member").length, limits.nodesMax);
});
