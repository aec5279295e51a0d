/** Mistakes in what etcd's API needs, most of them of a kind that etcd has had. */

import type { Swarm } from "../swarm.ts";
import type { Mutant } from "./mutant.ts";

const WATCHES = "api/service/watch/range_watches.ts";

function of(file: string, suits = (_: Swarm) => true): Pick<Mutant, "file" | "net" | "suits"> {
  const usesEtcd = ({ etcdClients, oldNodes }: Swarm) => etcdClients > 0 && oldNodes === 0;
  return { file: `src/${file}`, net: "sim", suits: (swarm) => usesEtcd(swarm) && suits(swarm) };
}

function readsInSteps({ limits }: Swarm): boolean {
  return limits.streamChangesPerTurnMax < 100;
}

function restarts({ faults, snapshotEntries }: Swarm): boolean {
  return snapshotEntries <= 100 && (faults.includes("crash") || faults.includes("kill"));
}

export const ETCD_MUTANTS: readonly Mutant[] = [
  {
    name: "etcd-progress-overtakes-events",
    story: "A request for progress is answered while watches still have earlier events to send.",
    ...of(WATCHES, readsInSteps),
    find: "    if (this.#due.values().some(({ cursor }) => cursor.revision < revision)) return;\n",
    replace: "",
    expects: /a watch at .* (gets .* events|is compacted to|gets the progress .* before the event)/,
  },
  {
    name: "etcd-future-watch-gets-old-events",
    story: "A watch from a revision that its node has not reached begins at the present one.",
    ...of(WATCHES),
    find: "cursor.skipTo(batch.upTo);",
    replace: "cursor.moveTo(endOf(batch.upTo));",
    expects: /gets an event of/,
  },
  {
    name: "etcd-future-watch-gets-old-progress",
    story: "A watch from a revision that its node has not reached gets the progress of the node.",
    ...of(WATCHES),
    find: "if (!isEarly) events.push(",
    replace: "events.push(",
    expects: /gets the progress/,
  },
  {
    name: "etcd-unread-stream-loses-events",
    story: "A watch whose client did not read continues with the oldest change that is left.",
    ...of(
      WATCHES,
      ({ limits, watcherRestMsMax }) => watcherRestMsMax > 0 && limits.historyBytes < 1e5,
    ),
    find: "const { wantsPrevious } = request;",
    replace:
      "if (cursor.position !== CURSOR_BEFORE_HISTORY) cursor.skipTo(state.history.floor);\nconst { wantsPrevious } = request;",
    expects: /events up to .* of the model|gets the progress .* before the event/,
  },
  {
    name: "etcd-event-twice",
    story: "A transaction that changes a key twice causes two events.",
    ...of("state/kv/history/change_reader.ts"),
    find: "const key = latin1Text(change.key);",
    replace: "const key = String(change.position);",
    expects: /events up to .* of the model/,
  },
  {
    name: "etcd-compaction-loses-deletion",
    story: "A watch lacks the deletions of the revision that was compacted.",
    ...of(WATCHES),
    find: "changes = withoutOmitted(batch.changes, request);",
    replace:
      "changes = batch.changes.filter((one) => one.item || one.revision !== state.compacted);",
    net: "tests/api/service/watch/range_watches_test.ts",
    only: "deletion of the compacted",
    expects: /the deletion is lost/,
  },
  {
    name: "etcd-quiet-span-hides-changes",
    story: "A resumed watch skips to the end of a quiet span, although it is before its start.",
    ...of("api/service/watch/quiet_spans.ts", ({ limits }) => limits.historyBytes <= 50_000),
    find: "span.id === digest && span.after <= revision",
    replace: "span.id === digest",
    net: "tests/api/etcd/quiet_watches_test.ts",
    only: "no watch skips an event",
    expects: /Error/,
  },
  {
    name: "etcd-revision-differs-after-crash",
    story: "After a restart, a node takes its snapshot for the state of all earlier revisions.",
    // Other clients would notice it first.
    ...of("state/kv/store.ts", (swarm) => restarts(swarm) && swarm.expiring + swarm.watchers === 0),
    find: "new History(data, history)",
    replace: "new History(data, { ...history, floor: 0, blocks: [] })",
    expects: /has wrong items/,
  },
  {
    name: "etcd-revision-goes-back-after-crash",
    story: "A read names the revision of the last change, which a restart forgets.",
    ...of("api/service/kv/actions.ts", restarts),
    find: "ok({ revision: present.revision, result: result.value })",
    replace: "ok({ revision: state.work && present.revision, result: result.value })",
    suits: (swarm) =>
      swarm.etcdClients === 2 && swarm.oldNodes === 0 && swarm.snapshotEntries === 4 &&
      swarm.burst === 1 && swarm.tellers + swarm.expiring === 0 && swarm.faults.includes("stop") &&
      swarm.faultEveryMs <= 2 * swarm.electionTimeoutMs,
    expects: /is answered at .* was applied/,
  },
  {
    name: "etcd-paused-leader-reads",
    story: "A node that takes itself for the leader, such as a paused one, reads without asking.",
    file: "src/api/service/kv/actions.ts",
    net: "sim",
    scenario: "racingReads",
    find: 'if (options.consistency === "linearizable" || ',
    replace: 'if ((options.consistency === "linearizable" && replica.leader !== replica.id) || ',
    expects: /not linearizable: a range of etcd/,
  },
  {
    name: "etcd-revision-in-two-messages",
    story: "Each event is sent in a message of its own.",
    ...of("api/etcd/watch.ts"),
    find: ": [event.changes];",
    replace: ": event.changes.map((change) => [change]);",
    expects: /events up to .* of the model/,
  },
  {
    name: "etcd-old-count-is-present",
    story: "A read of an earlier revision counts the items that have been created since.",
    ...of("state/kv/history/revision_view.ts"),
    find: "present - query.count",
    replace: "present",
    expects: /has wrong items/,
  },
  {
    name: "etcd-late-expiry-ignores-renewal",
    story: "A lease that was renewed after the leader had found it expired ends nevertheless.",
    file: "src/state/kv/executor.ts",
    net: "tests/state/kv/commands/action_test.ts",
    only: "ends a lease at its time",
    find: "(leases.get(id)?.expiresMs ?? Infinity) <= this.#data.timeMs",
    replace: "leases.get(id) !== undefined",
    expects: /the items after entry 6 differ from the model/,
  },
  {
    name: "etcd-lease-ends-late",
    story: "The leader looks for expired leases by the time of the last command.",
    file: "src/node/time/expirer.ts",
    find: "leases.due(time.nowMs())",
    replace: "leases.due(state().timeMs)",
    // A simulated cluster is never idle, and any command moves the time on.
    net: "tests/node/time/lease_expiry_test.ts",
    only: "one ends soon after its time to live",
    expects: /AssertionError.*: [\d.]+ ms/,
  },
];
