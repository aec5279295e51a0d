/**
 * The keys by which instances agree to restart one at a time:
 *
 * - `NAME/lock/` is the lock of the instance that restarts.
 * - `NAME/unproven` describes a change from before an instance stops for it until one is ready with
 *   it. It has no lease, so it halts the others also if that instance or its machine dies. Instances
 *   with other prefixes get other variables, so it has one record for each list of prefixes.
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
import type { Reading, Rollback } from "./key_environment.ts";
import { changedNames, type Variables } from "./key_variables.ts";
import type { ProgramApp } from "./program_app.ts";
import { namesText } from "../common/mod.ts";

/** Too few to find a secret value by guessing, but enough to tell a value from its correction. */
const DIGEST_BYTES = 2;

/** Records of instances that never return would otherwise pile up. The oldest is dropped. */
const RECORDS_MAX = 100;

const UNPROVEN = z.array(z.object({
  /** The prefixes of the instance, in hex. */
  prefixes: z.string(),
  instance: z.string(),
  label: z.string(),
  /** False if the instance had to wait, and the record only serves those that fall back. */
  isTried: z.boolean(),
  /** The revisions of the new variables, and of the last ones that have worked. */
  revision: z.number(),
  goodRevision: z.number(),
  /** The names of the changed variables, with digests of their new values. */
  suspects: z.array(z.tuple([z.string(), z.string()])),
}));

type Unproven = z.infer<typeof UNPROVEN>[number];

export type Change = { readonly good: Reading; readonly next: Reading };

export type RestartGroupOptions = {
  readonly client: KevaClient;
  readonly prefixes: readonly Uint8Array[];
  readonly folder: Uint8Array;
  readonly ttlMs: number;
  readonly registeredKey: Uint8Array | undefined;
};

export class RestartGroup {
  readonly #app: ProgramApp;
  readonly #options: RestartGroupOptions;
  /** It has a random part, because containers can have the same host name and pid. */
  readonly #instance: string;
  /** What an operator needs to find this instance. */
  readonly #label: string;
  readonly #prefixes: string;
  #failed: Registration | undefined;

  constructor(app: ProgramApp, options: RestartGroupOptions) {
    this.#app = app;
    this.#options = options;
    this.#instance = `${app.hostname}-${app.ports.random.bytes(4).toHex()}`;
    this.#prefixes = options.prefixes.map((prefix) => prefix.toHex()).join();
    const process = `pid ${app.pid} on ${app.hostname}`;
    const { registeredKey } = options;
    this.#label = registeredKey ? `${printedKey(registeredKey)} (${process})` : process;
  }

  get isDown(): boolean {
    return this.#failed !== undefined;
  }

  owns(key: Uint8Array): boolean {
    return bytesEqual(key, this.#key("unproven")) ||
      [this.#key("lock/"), this.#key("failed/")]
        .some((start) => hasPrefix(key, start));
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
      return `${printableText(text())}; if that stays so, correct its variables`;
    }
    for (const { instance, label, isTried, suspects } of (await this.#unproven(signal)).records) {
      if (!isTried || instance === this.#instance) continue;
      const left = suspects.filter((one) => this.#has(next, one) && !this.#has(good, one));
      if (left.length === 0 || (isDaring && left.length < suspects.length)) continue;
      const names = namesText(left.map(([name]) => name));
      return `${printableText(label)} is not ready with the new ${names}; if that stays so, ` +
        `correct the change, or delete ${printedKey(this.#key("unproven"))} to go on`;
    }
    return undefined;
  }

  /** Records a change that this instance is about to try. */
  announce(change: Change, signal: AbortSignal): Promise<void> {
    return this.#change(signal, (records) => {
      const record = this.#recordOf(change, { isTried: true });
      // What changes after a failure has not caused it.
      const former = records.find(({ instance, isTried }) =>
        isTried && instance === this.#instance
      );
      const earlier = new Map(former?.suspects);
      const still = record.suspects.filter(([name, digest]) => earlier.get(name) === digest);
      const others = records.filter(({ prefixes }) => prefixes !== this.#prefixes);
      return [...others, { ...record, ...still.length > 0 && { suspects: still } }];
    });
  }

  /** Records a change for which this instance must wait, so that those that start can fall back. */
  postpone(change: Change, signal: AbortSignal): Promise<void> {
    return this.#change(
      signal,
      (records) =>
        records.some((one) => this.#concerns(one, change.next))
          ? records
          : [...records, this.#recordOf(change, { isTried: false })],
    );
  }

  /** Keeps the others waiting until this instance is ready. `state` follows its name in messages. */
  async reportDown(state: string, signal: AbortSignal): Promise<void> {
    const { client, ttlMs } = this.#options;
    const report = `${this.#label} ${state}`;
    if (this.#failed) return await this.#failed.setValue(report, { signal });
    this.#failed = await client.register(this.#key(`failed/${this.#instance}`), report, {
      ttlMs,
      signal,
      onError: ({ message }) => this.#app.warn(message),
    });
  }

  /** The values of `ready` are proven. Those that the same prefixes gave before are corrected. */
  async reportReady(ready: Reading, signal: AbortSignal): Promise<void> {
    await this.#change(signal, (records) =>
      records.flatMap((record) => {
        const { instance, prefixes, revision } = record;
        const suspects = record.suspects.filter((one) => !this.#has(ready, one));
        const isCorrected = prefixes === this.#prefixes && revision <= ready.revision;
        if (instance === this.#instance || isCorrected || suspects.length === 0) return [];
        return { ...record, suspects };
      }));
    await this.#failed?.close();
    this.#failed = undefined;
  }

  /** The names of the variables with which `reading` is unproven. Later changes do not count. */
  async suspectsIn(reading: Reading, signal: AbortSignal): Promise<string[]> {
    return (await this.#unproven(signal)).records.flatMap(({ prefixes, revision, suspects }) => {
      const isEarlier = prefixes === this.#prefixes && revision <= reading.revision;
      return suspects.filter((one) => isEarlier || this.#has(reading, one)).map(([name]) => name);
    });
  }

  /** What takes back the unproven changes that `reading` may contain, if there are any. */
  async rollbackFor(reading: Reading, signal: AbortSignal): Promise<Rollback | undefined> {
    const records = (await this.#unproven(signal)).records.filter((one) =>
      this.#concerns(one, reading)
    );
    if (records.length === 0) return undefined;
    return {
      revision: Math.min(...records.map(({ goodRevision }) => goodRevision)),
      prefixes: new Set(records.flatMap(({ prefixes }) => prefixes.split(","))),
    };
  }

  #recordOf({ good, next }: Change, { isTried }: Pick<Unproven, "isTried">): Unproven {
    return {
      prefixes: this.#prefixes,
      instance: this.#instance,
      label: this.#label,
      isTried,
      revision: next.revision,
      goodRevision: good.revision,
      suspects: changedNames(good.variables, next.variables)
        .map((name) => [name, this.#digest(next.variables, name)]),
    };
  }

  #concerns({ prefixes, suspects }: Unproven, reading: Reading): boolean {
    return prefixes === this.#prefixes || suspects.some((one) => this.#has(reading, one));
  }

  #has({ variables }: Reading, [name, digest]: Unproven["suspects"][number]): boolean {
    return this.#digest(variables, name) === digest;
  }

  async #unproven(signal: AbortSignal): Promise<{ records: Unproven[]; ifRevision: number }> {
    const key = this.#key("unproven");
    const item = await this.#options.client.get(key, { signal });
    try {
      return { records: item ? UNPROVEN.parse(item.json()) : [], ifRevision: item?.revision ?? 0 };
    } catch {
      throw new CommandError(`${printedKey(key)} is other data; give --one-at-a-time another name`);
    }
  }

  /** Compare-and-swap of the records. Unlike `update`, it deletes the key with the last of them. */
  async #change(signal: AbortSignal, change: (records: Unproven[]) => Unproven[]): Promise<void> {
    const [{ client }, key] = [this.#options, this.#key("unproven")];
    while (true) {
      const { records, ifRevision } = await this.#unproven(signal);
      const next = change(records).slice(-RECORDS_MAX);
      if (JSON.stringify(next) === JSON.stringify(records)) return;
      try {
        if (next.length === 0) return void await client.delete(key, { ifRevision, signal });
        return void await client.putJson(key, next, { ifRevision, signal });
      } catch (error) {
        if (!(error instanceof KevaError && error.code === "conditionFailed")) throw error;
      }
    }
  }

  #digest(variables: Variables, name: string): string {
    const bytes = utf8(JSON.stringify([name, variables.get(name)]));
    return this.#app.ports.hash.sha256(bytes).subarray(0, DIGEST_BYTES).toHex();
  }

  #key(name: string): Uint8Array {
    return concat([this.#options.folder, utf8(name)]);
  }
}
