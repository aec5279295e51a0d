/**
 * Mistakes in consensus: elections, commits and reads.
 */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net"> {
  return { file: `src/raft/${file}`, net: "sim" };
}

export const PROTOCOL_MUTANTS: readonly Mutant[] = [
  {
    name: "old-term-committed-by-counting",
    story: "A leader commits an entry of an earlier term because a majority has it.",
    ...of("replication.ts"),
    find: "  if (index <= core.commit || core.log.term(index) !== core.term) return;",
    replace: "  if (index <= core.commit) return;",
    expects: /R10: .* its own term begins at/,
  },
  {
    name: "leader-counts-itself-early",
    story: "A leader counts its own copy before it is on disk.",
    ...of("replication.ts"),
    find: "id === core.id ? core.log.stable :",
    replace: "id === core.id ? core.log.last.index :",
    expects: /only the disks of/,
  },
  {
    name: "vote-before-write",
    story: "A vote is sent before it is on disk.",
    ...of("election.ts"),
    find: "  const outbox = granted ? core.sendAfterWrite : core.send;",
    replace: "  const outbox = core.send;",
    expects: /votes for \w+, but its disk says/,
  },
  {
    name: "vote-forgotten",
    story: "After a restart, a node has forgotten its vote.",
    ...of("core.ts"),
    net: "core",
    find: "    this.#vote = recovered.hard.vote;",
    replace: "    this.#vote = null;",
    expects: /forgot term \d+ or vote/,
  },
  {
    name: "vote-for-outdated-log",
    firstSeed: 12,
    story: "A node votes for a candidate with an older log.",
    ...of("election.ts"),
    find: "  const granted = upToDate && free;",
    replace: "  const granted = free;",
    expects: /leads with a log up to/,
  },
  {
    name: "accepted-before-write",
    story: "A follower accepts entries before they are on disk.",
    ...of("replication.ts"),
    find: '  core.sendAfterWrite.push({ kind: "accepted", ...reply, matched });',
    replace: '  core.send.push({ kind: "accepted", ...reply, matched });',
    expects: /accepts up to .* but its disk ends/,
  },
  {
    name: "accepted-without-space",
    firstSeed: 12,
    story: "A follower on a full disk acknowledges entries that it has only applied.",
    ...of("raft.ts"),
    find: 'one.kind !== "accepted" || one.matched <= to)',
    replace: 'one.kind !== "accepted" || one.matched <= core.commit)',
    expects: /accepts up to .* but its disk ends/,
  },
  {
    name: "previous-entry-not-compared",
    story: "A follower appends entries without comparing the entry before them.",
    ...of("replication.ts"),
    find: "  if (!core.log.matches(previous)) {",
    replace: "  if (previous.index > core.log.last.index) {",
    expects: /has the state .* but/,
  },
  {
    name: "late-write-vouches",
    story: "The completion of an old write also confirms entries that have replaced its own.",
    ...of("log.ts"),
    find:
      "      for (const write of this.#pending) write.last = Math.min(write.last, index - 1);\n",
    replace: "",
    expects: /invariant R2 broken/,
  },
  {
    name: "contradicting-log-kept",
    story: "A snapshot is installed, and entries that contradict it are kept.",
    ...of("core.ts"),
    net: "core",
    find: "    if (this.log.matches(position)) {\n      this.log.compact",
    replace: "    if (this.log.last.index >= position.index) {\n      this.log.compact",
    expects: /log matching/,
  },
  {
    name: "read-without-round",
    story: "A leader answers reads without a confirmation that it still leads.",
    file: "src/raft/reads.ts",
    net: "reads",
    find: "    if (round > confirmedFor(core, leadership, id)) continue;\n",
    replace: "",
    expects: /not linearizable/,
  },
  {
    name: "read-before-own-commit",
    story: "A new leader answers reads with a commit index that may be outdated.",
    ...of("reads.ts"),
    find: "  if (core.leadership && core.committedInOwnTerm) startRound",
    replace: "  if (core.leadership) startRound",
    expects: /not linearizable|cannot resume/,
  },
  {
    name: "read-attempt-reused",
    story: "A repeated request reuses its number, so that a late answer to the first one matches.",
    ...of("reads.ts"),
    find: "  reads.attempt++;\n",
    replace: "  if (idle) reads.attempt++;\n",
    expects: /not linearizable/,
  },
  {
    name: "read-joins-departed-batch",
    story: "Reads join a batch whose request was already sent, so that their index is too old.",
    file: "src/raft/reads.ts",
    net: "reads",
    find: "through: reads.ticket,",
    replace: "through: reads.ticket + 1,",
    expects: /not linearizable/,
  },
  {
    name: "old-echo-counts",
    story: "An answer to an earlier round confirms the current one.",
    ...of("reads.ts"),
    net: "core",
    find: "  progress.round = response.round;",
    replace: "  progress.round = core.reads.round;",
    expects: /stale read/,
  },
  {
    name: "closes-tcp-under-a-tls-write",
    story: "A deadline closes the TCP socket, and leaves its TLS socket open for a deferred write.",
    file: "src/platform/workarounds/sockets.ts",
    find: "socket.emit(DESTROYING);",
    replace: "",
    net: "tests/platform/workarounds/sockets_test.ts",
    expects: /the runtime panics: RefCell already/,
  },
];
