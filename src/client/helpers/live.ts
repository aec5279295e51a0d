/**
 * The keys under a prefix as an object that follows the cluster.
 *
 * Invariant: `value` is the state of the keys at `revision`, and has passed the schema.
 */

import { fromUtf8, printedKey, unlessAborted } from "../../base/mod.ts";
import { asFolder, isLockKey, NameTree } from "../../model/mod.ts";
import { notify, warnOnConsole } from "../callbacks.ts";
import { pause } from "../deadline.ts";
import { invalidArgument, KevaError, refusePartial } from "../error.ts";
import { frozen, snapshotOf } from "./live_snapshots.ts";
import { checkSchema, isSameOutput, validate } from "../encoding/schema.ts";
import { type Batch, followTransactions, type KeyChange } from "./transactions.ts";
import type { KeyCalls, Live, LiveOptions } from "../types.ts";
import { settingOf } from "../encoding/values.ts";
import type { WatchClient } from "./wake_ups.ts";
import { typeNameOf } from "../encoding/key_target.ts";

type Client = WatchClient & KeyCalls;
type Options<T> = LiveOptions<T> & {
  readonly name: Uint8Array;
  readonly isKey: boolean;
  readonly onClose: () => void;
};

const RETRY_MS = 2_000;

export class LiveValue<T> implements Live<T> {
  value = undefined as T;
  revision = 0;
  readonly #client: Client;
  readonly #options: Options<T>;
  readonly #prefix: Uint8Array;
  readonly #ended = new AbortController();
  #tree = new NameTree(isPlaceholder);
  /** The names whose values cannot be parsed. */
  readonly #broken = new Map<string, KevaError>();
  /** The numbers of the latest calls of `onChange`. */
  readonly #calls = { begun: 0, ended: 0 };
  #invalid: KevaError | undefined;
  #outage: KevaError | undefined;
  #following: Promise<void> | undefined;
  /** It is set until there is a first value. */
  #starting: { resolve(): void; reject(error: unknown): void } | undefined;

  constructor(client: Client, options: Options<T>) {
    checkSchema(options.schema);
    this.#client = client;
    this.#options = options;
    this.#prefix = options.isKey ? options.name : asFolder(options.name);
  }

  get error(): KevaError | undefined {
    return this.#outage ?? this.#invalid;
  }

  async start(): Promise<void> {
    const { signal = this.#ended.signal } = this.#options;
    const first = new Promise<void>((resolve, reject) => this.#starting = { resolve, reject });
    this.#following = this.#follow();
    await unlessAborted(unlessAborted(first, signal), this.#ended.signal).catch((cause) => {
      if (!signal.aborted && !this.#ended.signal.aborted) throw cause;
      const message = `the read of ${printedKey(this.#prefix)} was aborted`;
      throw new KevaError({ code: "aborted", effect: "none", message, next: "Try again.", cause });
    });
  }

  async close(): Promise<void> {
    this.#ended.abort();
    await this.#following;
    this.#options.onClose();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** It also goes on after a refusal, because the token in a file may be replaced. */
  async #follow(): Promise<void> {
    const [{ signal }, { isKey, timeoutMs }] = [this.#ended, this.#options];
    const keys = isKey
      ? { key: this.#prefix }
      : { prefix: this.#prefix, onPartial: refusePartial(this.#prefix) };
    const onInterrupted = (error: unknown) => this.#outage = this.#fail(error, this.#outage);
    for (; !signal.aborted; await pause(RETRY_MS, signal)) {
      try {
        const watch = { ...keys, signal, onInterrupted, ...timeoutMs && { timeoutMs } };
        for await (const batch of followTransactions(this.#client, watch)) await this.#apply(batch);
      } catch (error) {
        onInterrupted(error);
      }
    }
  }

  async #apply({ revision, isAll, changes }: Batch): Promise<void> {
    if (isAll) {
      if (changes.length === 0) await this.#checkFolder();
      this.#tree = new NameTree(isPlaceholder);
      this.#broken.clear();
    }
    this.#outage = undefined;
    const changed = changes.filter((change) => this.#store(change));
    if (changed.length === 0 && !isAll) return;
    try {
      const [before, value] = [this.value, await this.#output()];
      if (this.#ended.signal.aborted) return;
      // A comparison costs no more than the validation or the new start that came before it.
      const isSame = (isAll || this.#options.schema) && isSameOutput(before, value);
      [this.value, this.revision, this.#invalid] = [isSame ? before : value, revision, undefined];
      if (this.#starting) this.#starting = void this.#starting.resolve();
      else if (!isSame) void this.#announce(before);
    } catch (error) {
      this.#invalid = this.#fail(error, this.#invalid);
    }
  }

  /** Calls `onChange`. If calls end out of order, an old value may be in use, so it calls once more. */
  async #announce(before: T): Promise<void> {
    const [{ value }, call] = [this, ++this.#calls.begun];
    await notify(() => this.#options.onChange?.(value, before), (error) => this.#report(error));
    if (call > this.#calls.ended) this.#calls.ended = call;
    else if (value !== this.value && !this.#ended.signal.aborted) void this.#announce(value);
  }

  /** Returns whether the change concerns the object. Locks and binary keys are not part of it. */
  #store(change: KeyChange): boolean {
    const name = fromUtf8(change.key.subarray(this.#prefix.length));
    if (!name.ok) return false;
    const wasBroken = this.#broken.delete(name.value);
    if (change.kind === "delete" || isLockKey(change.key, change.lease)) {
      return this.#tree.delete(name.value) || wasBroken;
    }
    try {
      this.#tree.set(name.value, frozen(settingOf(change)));
    } catch (error) {
      this.#broken.set(name.value, error as KevaError);
    }
    return true;
  }

  async #output(): Promise<T> {
    const { isKey, schema } = this.#options;
    const object = snapshotOf(this.#tree, new TextDecoder().decode(this.#prefix));
    for (const error of this.#broken.values()) throw error;
    const input = isKey ? Reflect.get(object, "") : object;
    return schema
      ? await validate(schema, input, {
        name: printedKey(this.#prefix),
        signal: this.#ended.signal,
      })
      : input;
  }

  /** An empty folder at the start may be a key that was meant. */
  async #checkFolder(): Promise<void> {
    const [{ name }, { signal }] = [this.#options, this.#ended];
    if (!this.#starting || name === this.#prefix) return;
    if (await this.#client.get(name, { signal }).catch(() => null) === null) return;
    throw invalidArgument(
      `${printedKey(name)} is a key, and no folder`,
      "Follow it with live({ key }).",
    );
  }

  /** Reports a failure unless it repeats the one `before`. Without a first value, it ends the start. */
  #fail(thrown: unknown, before: KevaError | undefined): KevaError {
    const cause = thrown as KevaError;
    const message = `${printedKey(this.#prefix)} keeps its last good value: ${cause.message}`;
    const error = new KevaError({ ...cause, message, cause: cause.cause });
    if (this.#starting) this.#starting.reject(cause);
    else if (message !== before?.message && !this.#ended.signal.aborted) this.#report(error);
    return error;
  }

  #report(error: Error): void {
    const { onError = warnOnConsole } = this.#options;
    void notify(() => onError(error));
  }
}

function isPlaceholder(value: unknown): boolean {
  return value === null ||
    (typeNameOf(value) === "Object" && Object.keys(value as object).length === 0);
}
