/**
 * Clients that write, read and hold leases as those of etcd do. Every answer names its revision, so no
 * search is needed to show that the answers are linearizable:
 *
 * - A write is the entry at its revision, which was applied during the call, and has the model's
 *   result. It is applied at most once, and never if its error says so.
 * - A read has the model's items at its revision, which is not below any that was applied before.
 * - A revision is "compacted" only if it was compacted, or the node's history begins after it.
 * - A long answer breaks off for no other reason, unless the node has stopped or is damaged.
 */

import assert from "node:assert/strict";
import { ok, type Result, sleep } from "../../../src/base/mod.ts";
import { type Command, forEachStep, type KeyValue, type Lease } from "../../../src/state/kv/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { REFUSALS } from "../../../src/api/service/errors.ts";
import {
  type ActionStepRequest,
  nobody,
  type ReadResult,
  type Service,
  type ServiceError,
} from "../../../src/api/service/mod.ts";
import { type Answer, rowsOf } from "../../state/kv/revision_model.ts";
import { Asking } from "../asking.ts";
import type { Parts } from "./parts.ts";

export type ClientsOptions = Parts & {
  /** A client was told that this entry is committed. */
  readonly onAcknowledged: (index: number) => void;
  readonly isDamaged: (id: string) => boolean;
  /** A client was told that the entry at `revision` has granted or renewed the lease. */
  readonly onRenewed: (lease: Lease, call: { revision: number; sentAt: number }) => void;
};

/** The answer is undefined if the call has none but its revision, and an error if it broke off. */
type Done = Result<
  { readonly revision: number; readonly answer?: Answer | ServiceError },
  ServiceError
>;

const LINEARIZABLE = { consistency: "linearizable" } as const;
/** Each call is compared with the model, so they are fewer than those of the other clients. */
export const THINK_MS_MIN = 200;

export class EtcdClients {
  readonly #options: ClientsOptions;
  readonly #asking: Asking;
  /** Commands that no other call has, and how often they may be applied. */
  readonly #unique: { readonly command: Command; readonly timesMax: number }[] = [];
  #active = false;
  running = 0;

  constructor(options: ClientsOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    const { swarm, onWrong } = this.#options;
    this.#active = true;
    while (this.running < swarm.etcdClients) void this.#run().catch(onWrong);
  }

  finish(): void {
    this.#active = false;
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  assertAppliedOnce(): void {
    for (const { command, timesMax } of this.#unique) {
      const revisions = this.#options.referee.entriesOf(command).map(({ revision }) => revision);
      const what = timesMax === 0 ? "a write without an effect" : "one write";
      assert.ok(revisions.length <= timesMax, `${what} was applied at ${revisions}`);
    }
  }

  async #run(): Promise<void> {
    const { cluster, random, actions, swarm } = this.#options;
    this.running++;
    while (this.#active) {
      const id = actions.pick(cluster.ids);
      const count = cluster.isRunning(id) ? actions.pick([1, 1, 1, 4]) : 0;
      await Promise.all(
        Array.from({ length: count }, () => random.chance(2, 5) ? this.#read(id) : this.#write(id)),
      );
      await sleep(cluster.clock, 1 + random.below(Math.max(THINK_MS_MIN, swarm.safetyMs / 100)));
    }
    this.running--;
  }

  async #write(id: string): Promise<void> {
    const { cluster, referee, serviceOf, tally, trace, onAcknowledged, onRenewed } = this.#options;
    const [command, service] = [this.#command(), serviceOf(id)];
    const [before, sentAt] = [referee.model.applied, cluster.clock.now()];
    const done = await this.#asking.ask(id, () => send(service, command));
    const kind = "action" in command ? command.action.kind : "put";
    trace.add("etcd", `${id}: ${kind}: ${done?.ok ? done.value.revision : done?.error.code}`);
    const entries = referee.entriesOf(command).filter(({ revision }) => revision > before);
    const error = done?.ok === false ? done.error : null;
    const refusal = Object.entries(REFUSALS)
      .find(([reason, { detail }]) => reason !== "levelTooLow" && detail === error?.detail)?.[0];
    if (refusal !== undefined) {
      const isRight = entries.some(({ expected }) => expected === refusal);
      assert.ok(isRight, `${id} refuses a write as ${refusal}, unlike the model`);
    }
    const timesMax = error?.effect === "none" && refusal === undefined ? 0 : 1;
    if (isUnique(command)) this.#unique.push({ command, timesMax });
    if (!done?.ok) return;
    const { revision, answer } = done.value;
    const entry = entries.find((entry) => entry.revision === revision);
    assert.ok(entry !== undefined, `${id} acknowledges a write as ${revision}, which it is not`);
    assert.notEqual(typeof entry.expected, "string", `${id} acknowledges the refused ${revision}`);
    assert.deepEqual(answer ?? entry.expected, entry.expected, `${id} answers ${revision} wrongly`);
    tally.writes++;
    onAcknowledged(revision);
    const leases = answer && "leases" in answer ? answer.leases : [];
    for (const lease of leases) onRenewed(lease, { revision, sentAt });
  }

  #command(): Command {
    const { random, actions } = this.#options;
    const dice = random.below(20);
    if (dice < 2) return { checks: [], mutations: [actions.put()] };
    if (dice < 12) return { action: actions.write() };
    if (dice === 12) return { action: actions.compaction() };
    const action = actions.leaseAction();
    if (action.kind === "expireLeases") return { action: { ...action, kind: "renew" } };
    if (action.kind !== "revoke") return { action };
    return { action: { ...action, asOf: Number.MAX_SAFE_INTEGER } };
  }

  async #read(id: string): Promise<void> {
    const { cluster, random, actions, referee: { model }, serviceOf, tally, trace } = this.#options;
    const old = random.chance(1, 2) ? actions.revision() : 0;
    const operation: ActionStepRequest = old
      ? { ...actions.query(), revision: old }
      : actions.read();
    const isStale = random.chance(1, 5);
    const { applied, compacted } = isStale ? { applied: 0, compacted: 0 } : model;
    const [node, service] = [cluster.node(id), serviceOf(id)];
    const done = await this.#asking.ask(id, async (): Promise<Done> => {
      const options = isStale ? { consistency: "stale" } as const : LINEARIZABLE;
      return await answered(await service.actions.run(nobody, operation, options));
    });
    const what = `${id}: ${isStale ? "stale " : ""}read of revision ${old}`;
    trace.add("etcd", `${what}: ${done?.ok ? done.value.revision : done?.error.code}`);
    if (!done?.ok) {
      const code = done?.error.code;
      assert.ok(code !== "revisionFuture" || old > applied, `${what} is in the future`);
      if (code === "revisionCompacted") this.#assertGone(node, old, model.compacted);
      return;
    }
    const { revision, answer } = done.value;
    assert.ok(
      revision >= applied,
      `${what} is answered at ${revision}, after ${applied} was applied`,
    );
    assert.ok(revision <= model.applied, `${what} is answered at the unknown revision ${revision}`);
    assert.ok(old === 0 || (old >= compacted && old <= revision), `${what} is not refused`);
    if (answer === REFUSALS.compacted) return this.#assertGone(node, old || revision, 0);
    if (isError(answer)) {
      const isExcused = node.parts.isStopped() || this.#options.isDamaged(id);
      return assert.ok(isExcused, `${what} breaks off: ${answer.detail}`);
    }
    assert.deepEqual(answer, model.read(operation, old || revision), `${what} has wrong items`);
    tally[old > 0 && old < model.lastChange ? "old reads" : "reads"]++;
  }

  #assertGone({ id, state }: Node, revision: number, compacted: number): void {
    const oldest = Math.max(compacted, state.history.floor);
    assert.ok(
      revision < oldest,
      `${id} calls ${revision} compacted, but has all from ${oldest} on`,
    );
    this.#options.tally["compacted reads"]++;
  }
}

async function send(service: Service, command: Command): Promise<Done> {
  if (!("action" in command)) {
    const [put] = "mutations" in command ? command.mutations : [];
    assert.ok(put?.kind === "put");
    return await service.put(nobody, put);
  }
  const { action } = command;
  switch (action.kind) {
    case "grant": {
      const done = await service.leases.grant(nobody, action);
      return done.ok ? ok({ ...done.value, answer: { leases: [done.value.lease] } }) : done;
    }
    case "expireLeases":
    case "revokeLeases":
      throw new Error("clients of etcd do not send this");
    case "renew": {
      const done = await service.leases.renew(nobody, action.ids);
      return done.ok ? ok({ ...done.value, answer: { leases: done.value.leases } }) : done;
    }
    case "revoke":
      return await service.leases.revoke(nobody, action.id);
    case "compact":
      return await service.actions.compact(nobody, action.revision, {});
    default:
      return await answered(await service.actions.run(nobody, action, LINEARIZABLE));
  }
}

async function answered(done: Awaited<ReturnType<Service["actions"]["run"]>>): Promise<Done> {
  if (!done.ok) return done;
  return ok({ revision: done.value.revision, answer: await answerOf(done.value.result) });
}

async function answerOf(result: ReadResult): Promise<Answer | ServiceError> {
  if (result.kind === "branch") {
    const answers = await Promise.all(result.results.map(answerOf));
    return answers.find(isError) ?? { succeeded: result.succeeded, answers: answers as Answer[] };
  }
  const { items, count, more } = result;
  if (typeof items !== "function") return { rows: rowsOf(items), count, more };
  const pages = await Array.fromAsync(items());
  if (pages.includes(null)) return items.failure();
  return { rows: rowsOf(pages.flat() as KeyValue[]), count, more };
}

function isError(answer: Answer | ServiceError | undefined): answer is ServiceError {
  return answer !== undefined && "code" in answer;
}

/** Values are never repeated. */
function isUnique(command: Command): boolean {
  if (!("action" in command)) return true;
  const { action } = command;
  let hasValue = false;
  if (action.kind === "if" || action.kind === "put") {
    forEachStep(action, (one) => hasValue ||= one.kind === "put" && one.value !== null);
  }
  return hasValue;
}
