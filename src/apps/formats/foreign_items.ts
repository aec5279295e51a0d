/**
 * Reads items in other formats than that of `keva export`: from `keva get --json`, `keva list
 * --json`, Keva's HTTP API, etcd and Consul.
 *
 * Some of them contain text and others base64 in fields of the same name. The other fields show
 * which it is. If they do not, the file is refused, because the base64 itself would be stored as
 * the value.
 */

import { err, ok, type Result, utf8 } from "../../base/mod.ts";
import { type ExportedItem, fromStrictBase64, looksLikeBase64, parseItem } from "./item_line.ts";

export const ITEM_ENCODINGS = ["text", "base64"] as const;
/** The encoding of `key` and `value`. */
export type ItemEncoding = typeof ITEM_ENCODINGS[number];

/** Fields in Keva's own output that import ignores. */
const IGNORED = new Set([
  "revision",
  "createdRevision",
  "version",
  "bytes",
  "consistency",
  "keyText",
  "valueText",
]);

/** The kinds of events of `keva watch --json`. Items of other programs may also have a `kind`. */
const EVENTS = new Set<unknown>(["put", "delete", "reset", "synced", "progress"]);

type Fields = Readonly<Record<string, unknown>>;
type Items = Result<ExportedItem[], string>;

const EXPECTED = 'an item is an object, as in {"key":"a","value":"b"}';
const UNCLEAR = "key and value look like base64; say by --encoding whether they are text or base64";
const TAKEN_AS_TEXT =
  'the first key and value look like base64, but are stored as text, as "keva ' +
  'export" writes them; --encoding says how the file is meant';
const FROM_ETCD = `jq -c '.kvs[] | {key64: .key, value64: (.value // "")}' FILE | keva import`;
const FROM_CONSUL = "jq -c '.[] | {key, value64: .value}' FILE | keva import";

export class ImportItemParser {
  readonly #encoding: ItemEncoding | undefined;
  readonly #warn: (warning: string) => void;
  #isFirst = true;

  constructor(encoding: ItemEncoding | undefined, warn: (warning: string) => void) {
    this.#encoding = encoding;
    this.#warn = warn;
  }

  /** All items in a JSON value, or the first error. */
  read(json: unknown): Items {
    if (Array.isArray(json)) return allOf(json, (item) => this.read(item));
    if (typeof json !== "object" || json === null) return err(EXPECTED);
    const fields = json as Fields;
    if (Array.isArray(fields["kvs"])) return etcdAnswer(fields["kvs"]);
    if (Array.isArray(fields["items"])) return this.#page(fields);
    const item = this.#item(fields);
    this.#isFirst = false;
    return item.ok ? ok([item.value]) : item;
  }

  /** A list from the HTTP API. */
  #page(fields: Fields): Items {
    if (fields["next64"] === undefined) return this.read(fields["items"]);
    return err('it is only one page of a longer list; "keva export" writes all items');
  }

  #item(fields: Fields): Result<ExportedItem, string> {
    if ("mod_revision" in fields) return etcdItem(fields);
    if ("flags" in fields || "Flags" in fields) return consulItem(fields);
    if (EVENTS.has(fields["kind"])) {
      return err('it is an event of "keva watch"; "keva export" writes items');
    }
    if (!["key", "key64", "keyBase64"].some((name) => name in fields)) {
      return err(`${EXPECTED}; to store each field as a key, add --format json --prefix PREFIX`);
    }
    const item = Object.fromEntries(Object.entries(fields).filter(([name]) => !IGNORED.has(name)));
    const { revision } = fields;
    if (revision !== undefined && !("value" in fields || "valueBase64" in fields)) {
      return err('it has no value; "keva export" writes whole items');
    }
    const encoding = this.#encoding ?? encodingOf(fields);
    if (encoding === "base64") return parseItem(inBase64(item));
    if (encoding === "text") return parseItem(asText(item));
    const { key, value } = item;
    const isUnclear = revision === undefined
      ? this.#isFirst && looksLikeBase64(key, value)
      : fromStrictBase64(String(key)) !== null;
    if (!isUnclear) return parseItem(item);
    // Exports of the first release have a content type and no revision, and are taken as text.
    if (revision !== undefined || !("contentType" in fields)) return err(UNCLEAR);
    this.#warn(TAKEN_AS_TEXT);
    return parseItem(item);
  }
}

function allOf(list: readonly unknown[], read: (item: unknown) => Items): Items {
  const all: ExportedItem[] = [];
  for (const [at, one] of list.entries()) {
    const items = read(one);
    if (!items.ok) return err(`item ${at + 1}: ${items.error}`);
    for (const item of items.value) all.push(item);
  }
  return ok(all);
}

/** Infers from an item's other fields whether key and value are base64. Undefined if unclear. */
function encodingOf(fields: Fields): ItemEncoding | undefined {
  if ("keyText" in fields || "valueText" in fields || "consistency" in fields) return "base64";
  if ("keyBase64" in fields || "valueBase64" in fields) return "text";
  const { key, value, bytes } = fields;
  if (typeof bytes !== "number" || typeof key !== "string" || typeof value !== "string") {
    return undefined;
  }
  // `keva list --json` writes base64 and the HTTP API text, both with the length of the value.
  const isBase64 = fromStrictBase64(value)?.length === bytes && fromStrictBase64(key) !== null;
  const isText = utf8(value).length === bytes;
  return isBase64 === isText ? undefined : isText ? "text" : "base64";
}

function inBase64({ key, value, ...others }: Fields): Fields {
  return {
    ...others,
    ...key !== undefined && { key64: key },
    ...value !== undefined && { value64: value },
  };
}

function asText({ keyBase64, valueBase64, ...others }: Fields): Fields {
  return {
    ...others,
    ...keyBase64 !== undefined && { key64: keyBase64 },
    ...valueBase64 !== undefined && { value64: valueBase64 },
  };
}

function etcdAnswer(kvs: readonly unknown[]): Items {
  const hasValue = kvs.some((kv) => (kv as Fields | null)?.["value"] !== undefined);
  if (kvs.length > 0 && !hasValue) {
    return err("no item has a value; run etcdctl get again without --keys-only");
  }
  return allOf(kvs, (kv) => {
    if (typeof kv !== "object" || kv === null) return err(EXPECTED);
    const item = etcdItem(kv as Fields);
    return item.ok ? ok([item.value]) : item;
  });
}

function etcdItem({ key, value = "", lease = 0 }: Fields): Result<ExportedItem, string> {
  if (Number(lease) === 0) return parseItem({ key64: key, value64: value });
  return err(`it has a lease in etcd, but would never expire here; to accept that: ${FROM_ETCD}`);
}

/** An item from `consul kv export` or from Consul's HTTP API. */
function consulItem(fields: Fields): Result<ExportedItem, string> {
  const [key, value, flags] = ["key", "value", "flags"].map((name) =>
    fields[name] ?? fields[`${name[0]?.toUpperCase()}${name.slice(1)}`]
  );
  if (flags === 0) return parseItem({ key, value64: value ?? "" });
  return err(`it has flags in Consul, which Keva does not store; to drop them: ${FROM_CONSUL}`);
}
