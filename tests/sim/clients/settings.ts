/**
 * A client that imports settings, and then changes them by writes that name no type.
 *
 * An import gives all numbers one value, in a transaction that may be larger than earlier format
 * levels allow, so every list must show them equal. The flag stays a boolean in JSON: a write of
 * anything else is refused, and its whole transaction with it.
 */

import assert from "node:assert/strict";
import { latin1Text, limits, type Result, utf8 } from "../../../src/base/mod.ts";
import { nobody, type ServiceError, type StepRequest } from "../../../src/api/service/mod.ts";
import { type Actor, type ActorOptions, anyOf, Repeater } from "../actor.ts";
import { Asking } from "../asking.ts";

type Options = ActorOptions & { readonly onAcknowledged: (index: number) => void };

const ACTIONS = 60;
const PREFIX = "settings/";
const FLAG = utf8(`${PREFIX}flag`);
const NUMBERS = Array.from({ length: 8 }, (_, at) => utf8(`${PREFIX}number${at}`));
const JSON_TYPE = "application/json";
/** Deletes of keys that do not exist make a transaction large without filling the disks. */
const FILLER: readonly StepRequest[] = Array.from(
  { length: limits.operationsPerLargeCommandMax },
  (_, at) => ({ kind: "delete", key: utf8(`${PREFIX}${at}`) }),
);

export class Settings implements Actor {
  readonly #options: Options;
  readonly #asking: Asking;
  readonly #repeater: Repeater;
  #round = 0;
  #isImported = false;

  constructor(options: Options) {
    this.#options = options;
    this.#repeater = new Repeater(options);
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    this.#repeater.start(ACTIONS, () => this.#act(++this.#round));
  }

  finish(): void {
    this.#repeater.finish();
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  async #act(round: number): Promise<void> {
    const { cluster, random } = this.#options;
    const [id, dice] = [anyOf(random, cluster.running), random.below(4)];
    if (id === undefined) return;
    if (!this.#isImported || dice === 0) await this.#import(id, round);
    else await (dice === 1 ? this.#list(id) : this.#change(id, round));
  }

  async #import(id: string, round: number): Promise<void> {
    const puts = [[FLAG, "true"] as const, ...NUMBERS.map((key) => [key, `${round}`] as const)]
      .map((
        [key, text],
      ) => ({ kind: "put", key, value: utf8(text), contentType: JSON_TYPE } as const));
    const filler = this.#options.random.chance(1, 8) ? FILLER : [];
    const outcome = await this.#transact(id, [...puts.slice(0, 4), ...filler, ...puts.slice(4)]);
    this.#isImported ||= outcome === "done";
  }

  async #change(id: string, round: number): Promise<void> {
    const { random, swarm, trace } = this.#options;
    // A value that is lost has no kind any more, so anything may replace it.
    const fits = swarm.damagesValues || swarm.damagesFiles || random.chance(1, 2);
    const flag = untyped(FLAG, fits ? "false" : random.chance(1, 2) ? "flase" : "0");
    const alone = random.chance(1, 2);
    const outcome = alone
      ? this.#outcomeOf(await this.#asking.ask(id, (service) => service.put(nobody, flag)))
      : await this.#transact(id, [...NUMBERS.map((key) => untyped(key, `${round}`)), flag]);
    trace.add("settings", `${id}: the flag is to be ${latin1Text(flag.value)}: ${outcome}`);
    assert.notEqual(outcome, fits ? "typeMismatch" : "done", "a write is judged by the wrong type");
  }

  async #list(id: string): Promise<void> {
    const request = { prefix: utf8(PREFIX), reverse: false, limit: 100, values: true };
    const consistency = "linearizable";
    const answer = await this.#asking.ask(
      id,
      (service) => service.list(nobody, request, { consistency }),
    );
    if (!answer?.ok) return;
    const items = answer.value.items.map(({ item }) => item);
    assert.ok(
      items.every(({ contentType }) => contentType === JSON_TYPE),
      "a setting has lost its type",
    );
    const [flag = "", ...numbers] = items.map(({ value }) => latin1Text(value));
    assert.match(flag, /^(true|false)$/, "a setting has lost its type");
    assert.deepEqual(numbers, NUMBERS.map(() => numbers[0]), "a list shows half of an import");
  }

  async #transact(id: string, steps: readonly StepRequest[]): Promise<string> {
    const request = { checks: [], steps, elseSteps: [] };
    return this.#outcomeOf(
      await this.#asking.ask(id, (service) => service.transact(nobody, request)),
    );
  }

  #outcomeOf(answer: Result<{ readonly revision: number }, ServiceError> | null): string {
    if (answer?.ok) this.#options.onAcknowledged(answer.value.revision);
    return answer === null ? "unknown" : answer.ok ? "done" : answer.error.code;
  }
}

function untyped(key: Uint8Array, text: string) {
  return { kind: "put", key, value: utf8(text), contentType: "", keepsType: "always" } as const;
}
