/**
 * The keys by which instances agree to restart one at a time:
 *
 * - `NAME/lock/` is the lock of the instance that restarts.
 * - `NAME/unproven` describes a change from before an instance stops for it until one is ready with
 *   it. It has no lease, so it halts the others also if that instance or its machine dies.
 * - `NAME/failed/` has a key on a lease for each instance that is down. These try further changes
 *   first, because they have nothing to lose.
 */

import * as z from "zod";
import {
  bytesEqual,
  CommandError,
  concat,
  hasPrefix,
  printableText,
  printedKey,
  utf8,
} from "../../base/mod.ts";
import { type KevaClient, KevaError, type Registration } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import type { KeyEnvironment, Reading } from "./key_environment.ts";
import { changedNames, namesText, type Variables } from "./key_variables.ts";

/** Too few to find a secret value by guessing. Two values with one digest only prolong a halt. */
const DIGEST_BYTES = 2;

const UNPROVEN = z.object({
  instance: z.string(),
  label: z.string().optional(),
  /** The prefixes of that instance, in hex. */
  prefixes: z.array(z.string().regex(/^([\da-f]{2})*$/)).default([]),
  /** The revisions of the new variables, and of the last ones that have worked. */
  revision: z.number(),
  goodRevision: z.number(),
  /** The names of the changed variables, with digests of their new values. */
  suspects: z.array(z.tuple([z.string(), z.string()])),
});

type Unproven = z.infer<typeof UNPROVEN>;

export type Change = { readonly good: Reading; readonly next: Reading };

export type RestartGroupOptions = {
  readonly client: KevaClient;
  readonly environment: KeyEnvironment;
  readonly folder: Uint8Array;
  readonly ttlMs: number;
  readonly registeredKey: Uint8Array | undefined;
};

export class RestartGroup {
  readonly #context: Context;
  readonly #options: RestartGroupOptions;
  /** It has a random part, because containers can have the same host name and pid. */
  readonly #instance: string;
  /** What an operator needs to find this instance. */
  readonly #label: string;
  #failed: Registration | undefined;

  constructor(context: Context, options: RestartGroupOptions) {
    this.#context = context;
    this.#options = options;
    this.#instance = `${context.hostname()}-${context.ports.random.bytes(4).toHex()}`;
    const process = `pid ${context.pid} on ${context.hostname()}`;
    const { registeredKey } = options;
    this.#label = registeredKey ? `${printedKey(registeredKey)} (${process})` : process;
  }

  /** Whether `key` belongs to the group in `folder`. */
  static owns(folder: Uint8Array, key: Uint8Array): boolean {
    const named = (name: string) => concat([folder, utf8(name)]);
    return bytesEqual(key, named("unproven")) ||
      ["lock/", "failed/"].some((start) => hasPrefix(key, named(start)));
  }

  /** Fails now if the token cannot take turns, because the first change may come weeks later. */
  async checkAccess(signal: AbortSignal): Promise<void> {
    const { client, folder, ttlMs } = this.#options;
    try {
      await this.#unproven(signal);
      await client.withLock(this.#key("lock"), () => {}, { ttlMs, signal, waitMs: 0 });
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      if (error.code === "lockBusy") return;
      if (error.status !== 403) throw error;
      throw new CommandError(
        `--one-at-a-time needs to read, watch and write under ${printedKey(folder)}; ` +
          'allow the token that with "keva policy add"',
      );
    }
  }

  withTurn(signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { client, ttlMs } = this.#options;
    const options = { ttlMs, signal, value: this.#label };
    return client.withLock(this.#key("lock"), (held) => work(held.signal), options);
  }

  /**
   * Why an instance that serves must not risk this change, if so. Any of the unproven values may be
   * the wrong one, so all must have changed, or one if the instance `isDaring`.
   */
  async objection(
    { good, next }: Change,
    { isDaring, signal }: { readonly isDaring: boolean; readonly signal: AbortSignal },
  ): Promise<string | undefined> {
    const prefix = this.#key("failed/");
    for await (const { text } of this.#options.client.list({ prefix, values: true, signal })) {
      return `${printableText(text())}; correct its variables`;
    }
    const unproven = await this.#unproven(signal);
    if (unproven === undefined || unproven.instance === this.#instance) return undefined;
    const left = unproven.suspects.filter(([name, digest]) =>
      this.#digest(next.variables, name) === digest &&
      next.variables.get(name) !== good.variables.get(name)
    ).map(([name]) => name);
    if (left.length === 0 || (isDaring && left.length < unproven.suspects.length)) return undefined;
    const other = printableText(unproven.label ?? unproven.instance);
    return `${other} is not ready with the new ${namesText(left)}; if that stays so, ` +
      `correct the change, or delete ${printedKey(this.#key("unproven"))} to go on`;
  }

  async announce({ good, next }: Change, signal: AbortSignal): Promise<void> {
    const changed = changedNames(good.variables, next.variables);
    await this.#options.client.update(this.#key("unproven"), (value: unknown) => {
      // What changes after a failure has not caused it.
      const former = UNPROVEN.safeParse(value).data;
      const earlier = new Map(former?.instance === this.#instance ? former.suspects : []);
      const still = changed.filter((name) => earlier.has(name));
      return {
        instance: this.#instance,
        label: this.#label,
        prefixes: this.#options.environment.prefixes.map((prefix) => prefix.toHex()),
        revision: next.revision,
        goodRevision: good.revision,
        suspects: (still.length > 0 ? still : changed)
          .map((name) => [name, this.#digest(next.variables, name)]),
      };
    }, { signal });
  }

  async reportFailure(reason: string, signal: AbortSignal): Promise<void> {
    const { client, ttlMs } = this.#options;
    const report = `${this.#label} has failed: ${reason}`;
    this.#failed ??= await client.register(this.#key(`failed/${this.#instance}`), report, {
      ttlMs,
      signal,
      onError: ({ message }) => warn(this.#context, message),
    });
  }

  async reportReady(reading: Reading, signal: AbortSignal): Promise<void> {
    const unproven = await this.#unproven(signal);
    const isOver = unproven !== undefined && (unproven.instance === this.#instance ||
      unproven.revision <= reading.revision && await this.#settles(unproven, reading, signal));
    if (isOver) {
      const ifRevision = unproven.storedAt;
      await this.#options.client.delete(this.#key("unproven"), { ifRevision, signal });
    }
    await this.#failed?.close();
    this.#failed = undefined;
  }

  /**
   * Whether each unproven value works in `ready`, or has been corrected. An instance with other
   * prefixes may only override it, so the correction is looked for under those of the failed one.
   */
  async #settles(unproven: Unproven, ready: Reading, signal: AbortSignal): Promise<boolean> {
    const prefixes = unproven.prefixes.map((hex) => Uint8Array.fromHex(hex));
    const theirs = await this.#options.environment.variablesUnder(prefixes, signal);
    return unproven.suspects.every(([name, digest]) =>
      this.#digest(ready.variables, name) === digest || this.#digest(theirs, name) !== digest
    );
  }

  /** The revision before the unproven change, if there is one. */
  async goodRevision(signal: AbortSignal): Promise<number | undefined> {
    return (await this.#unproven(signal))?.goodRevision;
  }

  async #unproven(signal: AbortSignal) {
    const key = this.#key("unproven");
    const item = await this.#options.client.get(key, { signal });
    try {
      return item ? { ...UNPROVEN.parse(item.json()), storedAt: item.revision } : undefined;
    } catch {
      throw new CommandError(`${printedKey(key)} is other data; give --one-at-a-time another name`);
    }
  }

  #digest(variables: Variables, name: string): string {
    const bytes = utf8(JSON.stringify([name, variables.get(name)]));
    return this.#context.ports.hash.sha256(bytes).subarray(0, DIGEST_BYTES).toHex();
  }

  #key(name: string): Uint8Array {
    return concat([this.#options.folder, utf8(name)]);
  }
}
