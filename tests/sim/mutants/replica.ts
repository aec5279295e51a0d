/**
 * Mistakes in the replica and the state machine: applying, answering and forwarding.
 */

import { hasFaults, type Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net"> {
  return { file: `src/${file}`, net: "sim" };
}

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: "applied-taken-for-stored",
    story: "A leader treats entries that a follower with a full disk has applied as stored.",
    ...of("node/space/cluster_room.ts"),
    find: "    if (!this.#context.links.isBusy(from)) this",
    replace: `    const { self: to, raft } = this.#context;
    const { term } = raft.status;
    raft.step({ kind: "accepted", from, to, term, matched: applied as Index });
    if (!this.#context.links.isBusy(from)) this`,
    suits: (swarm) => hasFaults(swarm, "fullDisk") && swarm.trial === "fullDisks",
    expects: /acknowledged entries were lost/,
  },
  {
    name: "forward-sent-again",
    story: "A forwarded write is sent again after its link broke, although it may have happened.",
    ...of("node/writes/pending_writes.ts"),
    find: "      settleAll(frame.submissions, failures.connectionLost(peer));",
    replace: "      for (const one of frame.submissions) this.putBack(one, peer);",
    suits: (swarm) =>
      hasFaults(swarm, "reset") && swarm.delayMsMax === 20 && swarm.electionTimeoutMs <= 500,
    expects: /not linearizable/,
  },
  {
    name: "timeout-reported-as-failure",
    story: "A write without an answer is reported as having no effect.",
    ...of("node/core/failures.ts"),
    find: 'timedOut: fixed("timeout", "unknown",',
    replace: 'timedOut: fixed("timeout", "none",',
    // A write must take longer than its timeout, and then succeed.
    suits: (swarm) => hasFaults(swarm, "stalledDisk") && swarm.electionTimeoutMs === 2_000,
    expects: /not linearizable/,
  },
  {
    name: "own-proposals-given-up",
    story: "A new leader's own proposals are reported as replaced by another leader's.",
    ...of("node/core/proposals.ts"),
    find: "(at, { term }) => at > entry.index && term < entry.term,",
    replace: "(at) => at > entry.index,",
    suits: (swarm) => hasFaults(swarm, "oneWay", "stalledDisk") && swarm.readPercent <= 70,
    expects: /transfers, and \d+ can have happened|not linearizable/,
  },
  {
    name: "answer-of-another-entry",
    story: "A write gets the outcome of another leader's entry at its index.",
    ...of("node/core/proposals.ts"),
    find: `    if (entry.term > this.#appliedTerm) {
      this.#appliedTerm = entry.term;
      // A new term has begun at this entry. Proposals with a higher index and an older term can
      // never commit, so they fail now instead of timing out.
      this.#failWhere(
        (at, { term }) => at > entry.index && term < entry.term,
        failures.overwritten(leader),
      );
    }
    const proposal = this.#take(entry.index);
    if (proposal === undefined) return;
    const own = proposal.term === entry.term && outcome !== null;`,
    replace: `    const proposal = this.#take(entry.index);
    if (proposal === undefined) return;
    const own = outcome !== null;`,
    suits: (swarm) =>
      hasFaults(swarm, "isolate") && swarm.snapshotEntries >= 500 && swarm.electionTimeoutMs <= 500,
    expects: /two transfers were number|not linearizable/,
    // A deposed leader must catch up by the log while its clients still wait.
  },
  {
    name: "skipped-outcome-reported-as-failure",
    story: "A write whose outcome a snapshot has skipped is reported as having no effect.",
    file: "src/node/core/failures.ts",
    net: "tests/node/core/catching_up_test.ts",
    find: '    "unknown",\n    "this node caught up by a snapshot',
    replace: '    "none",\n    "this node caught up by a snapshot',
    expects: /a stored write is reported as having no effect/,
  },
  {
    name: "drained-without-the-others",
    story: "A node is called safe to stop although other nodes lack acknowledged writes.",
    ...of("node/core/cluster_view.ts"),
    find: "  return missing > 0 ?",
    replace: "  return missing > 1_000_000 ?",
    suits: (swarm) =>
      swarm.drains && hasFaults(swarm, "stalledDisk", "slowNetwork") && !swarm.memberChanges,
    expects: /is drained, but/,
  },
  {
    name: "majority-drained",
    story: "Nodes that are drained at the same time do not notice each other.",
    ...of("node/departure/drain.ts"),
    find: "others.filter(({ lack }) => lack === null);",
    replace: "others.filter(({ lack, status }) => lack === null || status?.drained === true);",
    // Two operators drain a majority only of a small cluster, and it is checked only for fixed members.
    suits: (swarm) =>
      swarm.drains && !swarm.memberChanges && swarm.faults.length <= 3 && swarm.safetyMs >= 24_000,
    expects: /the majority .* is drained/,
  },
  {
    name: "wrong-data-unnoticed",
    story: "A node goes on although a majority has other data.",
    ...of("node/integrity/digests.ts"),
    find: "if (right === own) return",
    replace: 'if (right !== "") return',
    suits: (swarm) => swarm.hasWrongData && swarm.faults.length <= 2,
    expects: /never: the wrong data of .* is found/,
  },
  {
    name: "wrong-data-kept",
    story: "A node with wrong data ignores the snapshot that should replace it.",
    ...of("node/snapshots/intake/replies.ts"),
    find: "    if (replacesState) applier.restore(snapshot);",
    replace: "",
    suits: (swarm) => swarm.hasWrongData && swarm.faults.length <= 2,
    expects: /never: (.* has the right data|a healthy cluster)/,
  },
  {
    name: "time-from-the-wall",
    story: "Cluster time jumps with the clock of the leader's machine.",
    ...of("node/time/cluster_time.ts"),
    find: "    return Math.max(appliedMs, Math.floor(monotonicMs + this.#aheadMs));",
    replace: "    return Math.max(appliedMs, this.#context.clock.wallTime());",
    suits: (swarm) => hasFaults(swarm, "clockJump") && swarm.etcdClients > 0 && swarm.expiring > 0,
    expects: /never: leases end|too early|but its lifetime is|ms after its renewal/,
  },
  {
    name: "old-node-gets-new-command",
    story: "A node of an older version receives a command that it cannot read.",
    ...of("node/loop.ts"),
    find: "if (level.appended(ready.write?.entries ?? [])) onLevelRaised();",
    replace: "",
    suits: (swarm) => swarm.oldNodes > 0 && swarm.faults.length <= 4,
    expects: /only after "keva upgrade finish"|invariant N9 broken/,
  },
  {
    name: "transaction-in-part",
    story: "A transaction leaves out the first of its changes.",
    ...of("state/kv/executor.ts"),
    find: "for (const mutation of mutations) this.#mutate(mutation);",
    replace: "for (const mutation of mutations.slice(1)) this.#mutate(mutation);",
    suits: (swarm) => swarm.tellers > 1 && swarm.delayMsMax === 20,
    expects: /the accounts add up/,
  },
  {
    name: "list-without-a-round",
    story: "A linearizable list is served like a stale one.",
    ...of("api/service/service.ts"),
    find: "const failed = await this.#catchUp(options);",
    replace: 'const failed = await this.#catchUp({ consistency: "stale" });',
    suits: (swarm) => swarm.tellers > 1 && swarm.delayMsMax === 20,
    expects: /transfers, and \d+ were acknowledged/,
  },
  {
    name: "read-before-applied",
    story: "A read is served before its index is applied.",
    ...of("node/core/reads.ts"),
    find: "batch.index === null || batch.index > index) return;",
    replace: "batch.index === null || batch.index > index + 1_000_000) return;",
    suits: (swarm) => swarm.backups && hasFaults(swarm, "slowNetwork"),
    expects: /a backup at .* lacks write|not linearizable/,
  },
  {
    name: "read-index-reused",
    story: "Later reads are served at the index that was confirmed for earlier ones.",
    file: "src/node/core/reads.ts",
    net: "sim",
    scenario: "racingReads",
    find: "      if (batch.ticket <= through) batch.index ??= index;",
    replace: "      batch.index ??= index;",
    expects: /not linearizable/,
  },
  {
    name: "write-before-conversion",
    story: "A command of the present format level is appended to a log of an old one.",
    file: "src/node/writes/part.ts",
    net: "tests/sim/conversion_test.ts",
    only: "no command comes before",
    find: "if (!this.#context.applier.kv.needsConversion) return this.submit",
    replace: "if (true) return this.submit",
    expects: /AssertionError/,
  },
  {
    name: "checks-before-the-log",
    story:
      "The condition of a write is checked by the node that accepts it, not when it is applied.",
    ...of("node/writes/part.ts"),
    find: "submit(encodeCommand(command))",
    replace: "submit(encodeCommand(\n" +
      "      command.checks?.every((check) => check.kind === 'revision' &&\n" +
      "          (this.#context.applier.kv.find(check.key)?.revision ?? 0) === check.revision)\n" +
      "        ? { ...command, checks: [] }\n" +
      "        : command,\n" +
      "    ))",
    expects: /not linearizable/,
  },
  {
    name: "reference-before-snapshot",
    story: "The log is marked with a snapshot that is still being written.",
    ...of("node/snapshots/snapshots.ts"),
    find: "return this.write(ref, options).then(",
    replace: "void this.write(ref, options);\n    return Promise.resolve(true).then(",
    net: "tests/node/snapshots/checkpoints_test.ts",
    only: "still being written",
    expects: /a checkpoint that is not durable/,
  },
  {
    name: "applied-while-restoring",
    story: "Entries are applied to the old state while a snapshot is loaded.",
    ...of("node/core/applier.ts"),
    find: "this.#isWaiting || !this.#replica.isCurrent",
    replace: "this.#isWaiting || this.#replica.needsRepair",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /invariant R1 broken/,
  },
  {
    name: "installed-before-verified",
    story: "A received snapshot is installed before its file is verified and renamed.",
    ...of("node/snapshots/intake/storing.ts"),
    find: "    const finished = await transfer.receiver.finish();",
    replace: "    const finishing = transfer.receiver.finish();\n" +
      "    this.#replies.deliver(from, chunk);\n    const finished = await finishing;",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /\.snap: open failed/,
  },
  {
    name: "applied-index-not-in-snapshot",
    story: "An image lacks its applied index, so that a restart applies some entries again.",
    ...of("state/kv/snapshot/loader.ts"),
    find: "    this.#data.restoreCounters(applied, reader.u64());",
    replace: "    this.#data.restoreCounters(applied - 1, reader.u64());",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /snapshot at \d+: (an item of|a file that is)/,
  },
  {
    name: "records-not-in-snapshot",
    story: "A snapshot does not contain the records, so that a restart loses tokens and policies.",
    ...of("state/kv/data.ts"),
    find: "      records: this.records.all(),",
    replace: "      records: [],",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /should have the digest/,
  },
  {
    name: "rules-outlive-their-name",
    story: "A revocation leaves the rules about the name, and its next holder gets them.",
    ...of("api/service/auth/revocation.ts"),
    find: "(endsName && isRuleAbout(rule, name)) ||",
    replace: "",
    suits: (swarm) => swarm.changesAccess,
    expects: /has a former holder's rule/,
  },
  {
    name: "snapshot-not-frozen",
    story: "Later entries change the state while a snapshot of it is written.",
    ...of("state/kv/items/views.ts"),
    find: "items.order.freeze()",
    replace: "items.order.runs",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /invariant S13 broken/,
  },
  {
    name: "time-not-in-snapshot",
    story: "Images lack the cluster time.",
    ...of("state/kv/snapshot/loader.ts"),
    find: "    this.#data.restoreCounters(applied, reader.u64());",
    replace: "    this.#data.restoreCounters(applied, 0 * reader.u64());",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /should have the digest/,
  },
  {
    name: "clock-in-apply",
    story: "Each node applies a command with the time of its own clock.",
    ...of("state/kv/store.ts"),
    find: "command.timeMs + this.#executor.timeSetting.correctionMs",
    replace:
      "command.timeMs + this.#executor.timeSetting.correctionMs + Math.floor(performance.now() % 100)",
    expects: /has the state .* but/,
  },
  {
    name: "revision-counts-per-key",
    story: "Revisions count the writes of a key, so that they repeat after it was deleted.",
    ...of("state/kv/executor.ts"),
    find: "[this.#data.applied, leaseIdOfLifetime(lifetime)]",
    replace: "[(this.#data.find(key)?.revision ?? 0) + 1, leaseIdOfLifetime(lifetime)]",
    suits: (swarm) => swarm.etcdClients > 0,
    expects: /differ from the model/,
  },
  {
    name: "snapshot-shares-slots",
    story: "A write changes an item that a snapshot in progress still refers to.",
    ...of("state/kv/data.ts"),
    find: "    this.views.keep(slot, stored);\n",
    replace: "",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.syncMsMax > 0,
    expects: /invariant S13 broken/,
  },
  {
    name: "half-a-command",
    story: "A command is applied although its check fails.",
    ...of("state/kv/executor.ts"),
    find:
      '      return { kind: "checkFailed", check, revision: this.#revisionOf(checks[check] as Check) };',
    replace: "      for (const one of mutations) this.#mutate(one);\n" +
      '      return { kind: "checkFailed", check, revision: this.#revisionOf(checks[check] as Check) };',
    expects: /has admitted another one|not linearizable/,
  },
  {
    name: "watch-passes-over-a-gap",
    story: "A watch continues although the history no longer contains its position.",
    ...of("state/kv/history/change_reader.ts"),
    find: "this.#nextBlock(cursor, range), (found)",
    replace:
      "this.#nextBlock(this.#history.hasAllAfter(cursor) ? cursor : endOf(this.#history.floor), range), (found)",
    suits: (swarm) =>
      swarm.watchers > 0 && swarm.watcherRestMsMax > 0 && swarm.limits.historyBytes <= 1_000 &&
      swarm.nodes <= 3 && swarm.clients <= 4 &&
      swarm.backupEveryMs === 0 &&
      swarm.expiring + swarm.etcdClients === 0,
    expects: /never: watchers catch up|w\d from \S+ to /,
  },
  {
    name: "watch-resumes-at-now",
    story: "A watch with a cursor starts with the next change instead.",
    ...of("api/service/watch/watch.ts"),
    find: "const { after = now } = request;",
    replace: "const after = now;",
    suits: (swarm) => swarm.watchers > 0,
    expects: /never: watchers catch up|w\d from \S+ to /,
  },
  {
    name: "history-older-than-the-snapshot",
    story: "After loading an image, a node reports a complete history.",
    ...of("state/kv/store.ts"),
    find: "{ floor: data.applied,",
    replace: "{ floor: 0,",
    // Nodes of an older version start from images. Other clients would notice the gap first.
    suits: (swarm) =>
      swarm.watchers > 0 && swarm.oldNodes >= swarm.nodes && swarm.snapshotEntries <= 20 &&
      swarm.expiring + swarm.etcdClients === 0 &&
      swarm.watcherRestMsMax > 0 && swarm.nodes <= 3,
    expects: /w\d+ from \S+ to /,
  },
  {
    name: "requests-not-in-snapshot",
    story:
      "A snapshot does not contain the idempotency keys, so that a repeated request happens twice.",
    ...of("state/kv/data.ts"),
    find: "      requests: this.requests.frozen(limits.snapshotBlockBytes - BLOCK_PREFIX_BYTES),",
    replace: "      requests: [],",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.counters > 0,
    expects: /should have the digest/,
  },
  {
    name: "request-remembered-by-its-taker",
    story: "Idempotency keys are not remembered.",
    ...of("state/kv/executor.ts"),
    find: "    requests.add(name, { proof, outcome, timeMs: this.#data.timeMs });\n",
    replace: "",
    suits: (swarm) => swarm.counters > 1,
    expects: /got two different answers/,
  },
  {
    name: "expires-too-early",
    story: "An item expires up to half a second early, together with others.",
    ...of("state/kv/items/expiries.ts"),
    find: "this.#items.expiresMs(slot) > timeMs)",
    replace: "this.#items.expiresMs(slot) > timeMs + 500)",
    suits: (swarm) => swarm.expiring > 0,
    expects: /ms too early/,
  },
  {
    name: "expires-by-each-nodes-clock",
    story: "Each node uses its own clock to decide which items have expired.",
    ...of("state/kv/executor.ts"),
    find: "this.#data.expiries.due(this.#data.timeMs, mutation.countMax)",
    replace:
      "this.#data.expiries.due(this.#data.timeMs - Math.floor(performance.now() % 100), mutation.countMax)",
    suits: (swarm) => swarm.expiring > 0,
    expects: /has the state .* but/,
  },
  {
    name: "rewritten-item-stays-due",
    story: "An item that is written again without a lifetime keeps its old expiry time.",
    ...of("state/kv/data.ts"),
    find: "item.expiresMs ?? 0, lease);",
    replace: "item.expiresMs || this.#items.expiresMs(slot), lease);",
    suits: (swarm) => swarm.expiring > 0,
    expects: /is due at .* not between/,
  },
  {
    name: "expiry-not-in-snapshot",
    story: "The image does not contain expiry times.",
    ...of("state/kv/snapshot_data.ts"),
    find: "      if (stored.expiresMs !== 0) expiries.add(stored);\n",
    replace: "",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.expiring > 0,
    expects: /should have the digest/,
  },
  {
    name: "lifetime-starts-over",
    story: "Lifetimes start again when a node loads an image.",
    ...of("state/kv/snapshot/loader.ts"),
    find: "      const expiresMs = reader.u64();",
    replace: "      const expiresMs = reader.u64() + 1_000;",
    suits: (swarm) =>
      hasFaults(swarm, "crash") && swarm.snapshotEntries <= 20 && swarm.expiring > 0,
    expects: /should have the digest/,
  },
  {
    name: "silence-keeps-items",
    story:
      "The leader uses only the time of the last command, which does not advance without writes.",
    file: "src/node/time/expirer.ts",
    net: "tests/node/time/expiry_test.ts",
    only: "soon after its time",
    find: "kv.nextExpiryMs <= time.nowMs()",
    replace: "kv.nextExpiryMs <= kv.timeMs",
    expects: /an idle cluster keeps the item/,
  },
  {
    name: "backup-of-uncommitted-state",
    story: "A backup contains all entries of the node's log, also those that are not committed.",
    file: "src/node/node.ts",
    net: "sim",
    scenario: "racingReads",
    find: "    if (applier.isInLogOf(raft))",
    replace:
      'const { leader, term, last: { index: commit } } = raft.status;\nif (leader !== null && leader !== this.id && applier.isInLogOf(raft)) {\n  raft.step({ kind: "heartbeat", from: leader, to: this.id, term, commit, round: 0 });\n  for (let turns = 0; turns < 1_000 && applier.advance(raft); turns++);\n}\nif (applier.isInLogOf(raft))',
    expects: /which is not committed/,
  },
  {
    name: "backup-without-latest-writes",
    story: "A backup begins without asking the leader for the latest acknowledged write.",
    ...of("api/service/admin/administration.ts"),
    find: 'await linearizeInService(replica, deadline()) ?? access.check(caller, "admin");',
    replace: "null;",
    suits: (swarm) => swarm.backups && hasFaults(swarm, "slowNetwork"),
    expects: /a backup at .* lacks write/,
  },
  {
    name: "restored-revisions-reused",
    story: "A restored cluster assigns the revisions after its backup again.",
    ...of("consensus/members/restored.ts"),
    find: "const REVISIONS_SKIPPED = 1e12;",
    replace: "const REVISIONS_SKIPPED = 1;",
    suits: (swarm) => swarm.backups,
    expects: /is used again after a restore/,
  },
  {
    name: "recovery-from-the-longest-log",
    story: "A recovery uses the longest log, even if another one has a later term.",
    file: "src/server/setup/recover/recover.ts",
    net: "tests/server/setup/recover/recover_test.ts",
    only: "even if another one is longer",
    find: "return one.term > other.term ||",
    replace: "return one.index > other.index ||",
    expects: /uses the log of an older term/,
  },
  {
    name: "own-command-unchecked",
    story: "A leader appends its own commands without checking their limits.",
    file: "src/node/writes/writes.ts",
    net: "tests/node/writes/invalid_commands_test.ts",
    expects: /invariant S1 broken: unreadable command/,
    find: "checkCommandSupported(command, this.#context.level.max);",
    replace:
      'this.#context.raft.role === "leader" ? null : checkCommandSupported(command, this.#context.level.max);',
  },
];
