/** The steps from a member registry to a membership, and the records of the registry. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { encodeCommand, KvState, type Write } from "../../../src/state/kv/mod.ts";
import {
  changeRegistryCommand,
  checkRemoval,
  firstRegistryCommand,
  type MemberRegistry,
  nextMembershipStep,
  type StoredRegistry,
  storedRegistry,
} from "../../../src/consensus/members/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { Member, Membership } from "../../../src/consensus/raft/mod.ts";
import { entry, registryOf } from "./samples.ts";

/** As in "ab/c": the voters a and b, and the learner c. */
function membershipOf(text: string): Membership {
  const [voters = [], learners = []] = text.split("/").map((ids) =>
    [...ids].map((id) => entry(id))
  );
  return { voters, learners };
}

/** The leader is a. */
function stepOf(
  registry: MemberRegistry,
  membership: string,
  { ready = "abcd", finishing = "" } = {},
): string {
  const step = nextMembershipStep({
    registry,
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

Deno.test("nextMembershipStep() adds a learner, and promotes it when it and a majority are ready", () => {
  const registry = registryOf({ a: "voter", b: "voter", c: "voter", d: "voter" });
  assert.equal(stepOf(registry, "abc", { ready: "" }), "abc/d");
  assert.equal(stepOf(registry, "abc/d", { ready: "abc" }), "wait");
  assert.equal(stepOf(registry, "abc/d", { ready: "ad" }), "wait");
  assert.equal(stepOf(registry, "abc/d", { ready: "abd" }), "abcd/");
  assert.equal(stepOf(registryOf({ a: "voter", b: "spare" }), "a/b"), "wait");
});

Deno.test("nextMembershipStep() demotes a leaving voter, lets it finish, and then removes it", () => {
  const registry = registryOf({ a: "voter", b: "voter", c: "leaving" });
  assert.equal(stepOf(registry, "abc", { ready: "ac" }), "wait");
  assert.equal(stepOf(registry, "abc"), "ab/c");
  assert.equal(stepOf(registry, "ab/c", { finishing: "c" }), "wait");
  assert.equal(stepOf(registry, "ab/c"), "remove c");
  assert.equal(stepOf(registryOf({ a: "voter", b: "voter" }), "ab/c"), "ab/");
  assert.equal(stepOf(registryOf({ a: "leaving", b: "voter" }), "ab"), "to b");
});

Deno.test("nextMembershipStep() drops an old learner before it adds one of the same name", () => {
  const registry = {
    ...registryOf({}),
    entries: [entry("a"), { ...entry("b"), directory: "new" }],
  };
  assert.equal(stepOf(registry, "a/b"), "a/");
});

Deno.test("checkRemoval() allows a second removal only for a voter that has failed", () => {
  const registry = registryOf({ a: "voter", b: "voter", c: "leaving" });
  const facts = { registry, membership: membershipOf("abc") };
  assert.match(checkRemoval("b", { ...facts, problems: new Map() }) ?? "", /^c is still being/);
  assert.equal(checkRemoval("b", { ...facts, problems: new Map([["b", "is down"]]) }), null);
});

Deno.test("checkRemoval() does not advise to remove voters that only lack disk space", () => {
  const registry = registryOf({ a: "voter", b: "voter", c: "voter" });
  const problems = new Map([["a", "has a full disk"], ["b", "has a full disk"]]);
  const reason = checkRemoval("c", { registry, membership: membershipOf("abc"), problems });
  assert.match(reason ?? "", /; delete items, or add disk space on a and b first$/);
});

Deno.test("records: removed members are bounded, and a restored cluster replaces the registry", () => {
  const state = new KvState(nativeHash());
  const apply = (write: Write) => state.apply(state.applied + 1, encodeCommand(write))?.kind;
  const registry = () => storedRegistry(state, "old") as StoredRegistry;
  apply(
    firstRegistryCommand(state, {
      cluster: "old",
      origin: "1",
      entries: [entry("a")],
      invitations: [],
    }),
  );
  const first = registry();
  for (let count = 0; count < 2 * limits.removedMembersMax; count++) {
    apply(changeRegistryCommand(registry(), { entries: [entry(`gone${count}`, "removed")] }));
  }
  assert.equal(apply(changeRegistryCommand(first, {})), "checkFailed");
  apply(changeRegistryCommand(registry(), {}));
  assert.equal(registry().removed.length, limits.removedMembersMax);
  assert.equal(registry().removed[0]?.id, `gone${limits.removedMembersMax}`);

  const entries = Array.from({ length: limits.nodesMax }, (_, at) => entry(`new${at}`));
  const founding = firstRegistryCommand(state, {
    cluster: "new",
    origin: "2",
    entries,
    invitations: [],
  });
  assert.equal(apply(founding), "writeApplied");
  assert.equal(storedRegistry(state, "new")?.origin, "2");
  assert.equal(state.records("member").length, limits.nodesMax);
});
