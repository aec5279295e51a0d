/**
 * A client that fills small disks with large values, and deletes some when it is refused. However
 * full the disks are after the faults, deletes must work, and make room for new values.
 */

import { utf8 } from "../../../src/base/mod.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import { type ActorOptions, Repeater } from "../actor.ts";
import { Asking } from "../asking.ts";
import { paddedValue } from "./values.ts";

const VALUE_BYTES = 256 * 1024;

export class Hoarder {
  readonly #options: ActorOptions;
  readonly #asking: Asking;
  readonly #repeater: Repeater;
  /** The keys that may have a value. */
  readonly #keys: string[] = [];
  #count = 0;

  constructor(options: ActorOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
    this.#repeater = new Repeater(options);
  }

  start(): void {
    if (this.#options.swarm.hasSmallDisks) this.#repeater.start(70, () => this.#act());
  }

  finish(): void {
    this.#repeater.finish();
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  get isBusy(): boolean {
    return this.#repeater.isBusy;
  }

  /** Tries to delete all its values, and returns whether they are gone. */
  async clear(): Promise<boolean> {
    while (this.#keys.length > 0) if (!await this.#deleteOne()) return false;
    return true;
  }

  async #act(): Promise<void> {
    const { random, trace } = this.#options;
    const key = `hoard/${++this.#count}`;
    const item = { key: utf8(key), value: paddedValue(key, VALUE_BYTES), contentType: "" };
    const answer = await this.#asking.askAny(random, (service) => service.put(nobody, item));
    trace.add("hoarder", `${key}: ${answer?.ok || answer?.error.detail}`);
    if (answer?.ok !== false || answer.error.effect !== "none") this.#keys.push(key);
    else if (this.#keys.length > 0 && random.chance(1, 3)) await this.#deleteOne();
  }

  async #deleteOne(): Promise<boolean> {
    const { random, trace } = this.#options;
    const at = random.below(this.#keys.length);
    const key = this.#keys[at] as string;
    const answer = await this.#asking.askAny(
      random,
      (service) => service.delete(nobody, utf8(key)),
    );
    trace.add("hoarder", `deletes ${key}: ${answer?.ok || answer?.error.detail}`);
    if (answer?.ok) this.#keys.splice(at, 1);
    return answer?.ok === true;
  }
}
