/**
 * Gives each entry to the model when the first node applies it, and compares the two. So the model
 * has every revision that a client can know, also those of writes that were never answered.
 */

import assert from "node:assert/strict";
import { latin1Text, utf8 } from "../../../src/base/mod.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  ERASURE,
  formatLevelSetByCommand,
  type KvState,
  type Outcome,
} from "../../../src/state/kv/mod.ts";
import {
  assertSame,
  type Expected,
  expectedOf,
  RevisionModel,
} from "../../state/kv/revision_model.ts";
import { valueOf } from "../../support/value_of.ts";

export type RefereeOptions = {
  /** The entry that the model has just applied has ended this lease. */
  readonly onEnded: (id: bigint, hasExpired: boolean) => void;
  readonly onWrong: (error: unknown) => void;
};

export type Applied = { readonly revision: number; readonly expected: Expected };

/** The model has only the keys with this prefix. */
export const PREFIX = "e/";
const RANGE = { start: utf8(PREFIX), end: utf8("e0") };
/** The kind of a command, and the time that its leader has written into it. */
const HEAD_BYTES = 9;

export class Referee {
  readonly model = new RevisionModel();
  readonly #options: RefereeOptions;
  readonly #followed = new WeakSet<KvState>();
  /** By the bytes of their commands. */
  readonly #entries = new Map<string, Applied[]>();
  #active = true;
  /** How far the times in commands are ahead of the cluster's, since that was corrected. */
  #setBackMs = 0;

  constructor(options: RefereeOptions) {
    this.#options = options;
  }

  /** Call it for the state of each node before that applies an entry. */
  follow(state: KvState): void {
    if (this.#followed.has(state)) return;
    this.#followed.add(state);
    const [apply, applyOther] = [state.apply.bind(state), state.applyOther.bind(state)];
    state.apply = (index, payload, values) => {
      const outcome = apply(index, payload, values);
      if (outcome !== null) this.#ifNew(index, () => this.#compare(state, payload, outcome));
      return outcome;
    };
    state.applyOther = (index) => {
      applyOther(index);
      this.#ifNew(index, () => this.model.apply(null));
    };
  }

  stop(): void {
    this.#active = false;
  }

  /** The entries with this command so far. */
  entriesOf(command: Command): readonly Applied[] {
    return this.#entries.get(textOf(encodeCommand(command))) ?? [];
  }

  #ifNew(index: number, take: () => void): void {
    const { applied } = this.model;
    if (!this.#active || index <= applied) return;
    try {
      assert.equal(index, applied + 1, `the model has missed the entries from ${applied + 1} on`);
      take();
    } catch (error) {
      this.#options.onWrong(error);
    }
  }

  #compare(state: KvState, payload: Uint8Array, outcome: Outcome): void {
    const { model } = this;
    const command = valueOf(decodeCommand(payload));
    const timeMs = (command.timeMs ?? 0) - this.#setBackMs;
    const raises = outcome.kind === "writeApplied" &&
      formatLevelSetByCommand(payload) > model.level;
    if (ERASURE.revision(state) === state.applied) model.compacted = state.applied;
    if (!raises && !concernsModel(command)) {
      model.apply(null, timeMs);
      return this.#followCorrection(state);
    }
    const leases = [...model.leases.keys()];
    const expected = model.apply(command, timeMs);
    assert.deepEqual(expectedOf(outcome), expected, `entry ${model.applied} has a wrong outcome`);
    assertSame(state, model, RANGE);
    const [text, entry] = [textOf(payload), { revision: model.applied, expected }];
    this.#entries.set(text, [...this.#entries.get(text) ?? [], entry]);
    const hasExpired = "action" in command && command.action.kind === "expireLeases";
    for (const id of leases) if (!model.leases.has(id)) this.#options.onEnded(id, hasExpired);
  }

  /** The model knows no corrections of the cluster's time, which a single node's clock can cause. */
  #followCorrection(state: KvState): void {
    const { model } = this;
    if (state.timeMs === model.timeMs) return;
    this.#setBackMs = Math.max(0, this.#setBackMs + model.timeMs - state.timeMs);
    model.timeMs = state.timeMs;
    for (const [id, lease] of model.leases) {
      model.leases.set(id, { ...lease, expiresMs: state.leases.get(id)?.expiresMs ?? 0 });
    }
  }
}

function textOf(command: Uint8Array): string {
  return latin1Text(command.subarray(HEAD_BYTES));
}

function concernsModel(command: Command): boolean {
  const [first] = "mutations" in command ? command.mutations : [];
  return "action" in command || (first?.kind === "put" && latin1Text(first.key).startsWith(PREFIX));
}
