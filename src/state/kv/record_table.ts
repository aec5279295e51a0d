/**
 * Typed access to records, the cluster's own data such as tokens. A table says where its records
 * are and how their bodies are encoded. It reads them from a state, and makes the checks and
 * mutations of commands about them.
 */

import { assert, type ByteReader, ByteWriter, decode } from "../../base/mod.ts";
import type {
  Check,
  Mutation,
  RecordKind,
  RecordSource,
  Revision,
  StateRecord,
  Write,
} from "./types.ts";

/** A value with the revision at which it was last written. */
export type WithRevision<T> = T & { readonly revision: Revision };

type Codec<T> = {
  /** Decodes the body of a record. `name` is the record's name without the prefix of its table. */
  readonly read: (reader: ByteReader, name: string) => T;
  readonly write: (writer: ByteWriter, value: T) => void;
  /** Whether an undecodable record counts as missing. Otherwise it fails an assertion. */
  readonly ignoresMalformed?: boolean;
};

type TableOptions<T> = Codec<T> & {
  readonly kind: RecordKind;
  /** A name prefix that separates tables of one kind. Methods take and return names without it. */
  readonly prefix?: string;
  readonly nameOf: (value: T) => string;
};

export class RecordTable<T extends object> {
  readonly #options: TableOptions<T>;
  readonly #kind: RecordKind;
  readonly #prefix: string;
  /** Caches decoded records. A write replaces the record's object, so no entry goes stale. */
  readonly #decoded = new WeakMap<StateRecord, WithRevision<T>>();

  constructor(options: TableOptions<T>) {
    this.#options = options;
    this.#kind = options.kind;
    this.#prefix = options.prefix ?? "";
  }

  /** The decoded record `name`. The same object is returned until the record is written again. */
  get(state: RecordSource, name: string): WithRevision<T> | undefined {
    const record = state.record(this.#kind, this.#prefix + name);
    return record && this.#decode(record);
  }

  /** All values, ordered by name. */
  all(state: RecordSource): WithRevision<T>[] {
    return this.#records(state).flatMap((record) => this.#decode(record) ?? []);
  }

  /** All names in their order, also those of malformed records. */
  names(state: RecordSource): string[] {
    return this.#records(state).map(({ name }) => name.slice(this.#prefix.length));
  }

  /** The revision at which the record `name` was last written, or 0 if it does not exist. */
  revision(state: RecordSource, name: string): Revision {
    return state.record(this.#kind, this.#prefix + name)?.revision ?? 0;
  }

  /** A check that holds if the record has this revision, or is missing if that is 0. */
  isAt(name: string, revision: Revision): Check {
    return { kind: "record", of: this.#kind, name: this.#prefix + name, revision };
  }

  /** A check that fails if the record was written, created or deleted since `state`. */
  unchanged(state: RecordSource, name: string): Check {
    return this.isAt(name, this.revision(state, name));
  }

  set(value: T): Mutation {
    const { name, body } = this.toRecord(value, 0);
    return { kind: "setRecord", of: this.#kind, name, body };
  }

  delete(name: string): Mutation {
    return { kind: "deleteRecord", of: this.#kind, name: this.#prefix + name };
  }

  /** The record that {@link set} stores when it is applied at `revision`. */
  toRecord(value: T, revision: Revision): StateRecord {
    const writer = new ByteWriter();
    this.#options.write(writer, value);
    const name = this.#prefix + this.#options.nameOf(value);
    return { kind: this.#kind, name, body: writer.finish(), revision };
  }

  /** The values before and after each of the mutations that are about this table. */
  changes(
    state: RecordSource,
    mutations: readonly Mutation[],
  ): { readonly before: T | undefined; readonly after: T | undefined }[] {
    return mutations.flatMap((one) => {
      if (!("of" in one) || one.of !== this.#kind || !one.name.startsWith(this.#prefix)) return [];
      const { of: kind, name } = one;
      return {
        before: this.get(state, name.slice(this.#prefix.length)),
        after: "body" in one
          ? this.#decode({ kind, name, body: one.body, revision: 0 })
          : undefined,
      };
    });
  }

  #records(state: RecordSource): StateRecord[] {
    return state.records(this.#kind).filter(({ name }) => name.startsWith(this.#prefix));
  }

  #decode(record: StateRecord): WithRevision<T> | undefined {
    const known = this.#decoded.get(record);
    if (known !== undefined) return known;
    const { read, ignoresMalformed } = this.#options;
    const { kind, name, body, revision } = record;
    const value = decode(body, (reader) => read(reader, name.slice(this.#prefix.length)));
    if (!value.ok && ignoresMalformed) return undefined;
    assert(value.ok, `${kind} ${name} is a record that this version can read`);
    const stored = { ...value.value, revision };
    this.#decoded.set(record, stored);
    return stored;
  }
}

/** A single record of the kind `setting`. Its methods are those of {@link RecordTable}. */
export class SettingRecord<T> {
  readonly name: string;
  readonly #table: RecordTable<{ readonly value: T }>;

  constructor({ name, read, write, ...options }: Codec<T> & { readonly name: string }) {
    this.name = name;
    this.#table = new RecordTable({
      ...options,
      kind: "setting",
      nameOf: () => name,
      read: (reader) => ({ value: read(reader, name) }),
      write: (writer, { value }) => write(writer, value),
    });
  }

  get(state: RecordSource): T | undefined {
    return this.#table.get(state, this.name)?.value;
  }

  revision(state: RecordSource): Revision {
    return this.#table.revision(state, this.name);
  }

  isAt(revision: Revision): Check {
    return this.#table.isAt(this.name, revision);
  }

  set(value: T): Mutation {
    return this.#table.set({ value });
  }

  delete(): Mutation {
    return this.#table.delete(this.name);
  }

  toRecord(value: T, revision: Revision): StateRecord {
    return this.#table.toRecord({ value }, revision);
  }

  /** The value that the mutations store, if they change it. */
  changedTo(state: RecordSource, mutations: readonly Mutation[]): T | undefined {
    const own = mutations.filter((one) => "name" in one && one.name === this.name);
    const { before, after } = this.#table.changes(state, own).at(-1) ?? {};
    return after?.value === before?.value ? undefined : after?.value;
  }

  /** A command that sets the value, unless the record has changed since `state`. */
  update(state: RecordSource, value: T): Write {
    return { checks: [this.isAt(this.revision(state))], mutations: [this.set(value)] };
  }
}
