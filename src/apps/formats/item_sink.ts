/** Takes the items of an export, and writes them in its format. */

import {
  bytesText,
  CommandError,
  concat,
  fromUtf8,
  limits,
  printedKey,
  usageError,
  utf8,
} from "../../base/mod.ts";
import { type ExportedItem, formatItem } from "./item_line.ts";
import { kindOf } from "../../model/mod.ts";
import { writeDirectory } from "./directory.ts";
import type { Entry, WriteOptions } from "./entry.ts";
import { withoutFilledPlaceholders } from "./folders.ts";
import type { Format } from "./format_names.ts";
import { Losses } from "./losses.ts";
import { type ExportWriter, openExportWriter } from "./output.ts";
import type { App } from "../common/mod.ts";

export type ItemSink = Omit<ExportWriter, "write"> & {
  add(item: ExportedItem): Promise<void> | void;
};

export type SinkOptions = Omit<WriteOptions, "lose"> & {
  /** A path, or an open writer such as standard output. */
  readonly target: string | ExportWriter;
  readonly format: Format;
  readonly isFormatDefault: boolean;
  readonly prefix: Uint8Array;
  readonly lossy?: true | undefined;
  readonly signal: AbortSignal;
};

export function openSink(app: App, options: SinkOptions): ItemSink {
  const { target, format, prefix, signal } = options;
  const losses = new Losses();
  const lose = (name: string, what: string) =>
    losses.add(`${printedKey(concat([prefix, utf8(name)]))} ${what}`);
  if (format === "dir") {
    if (typeof target !== "string") throw usageError("name the new directory with --file");
    return collecting({ prefix, lose }, (all) => {
      const entries = withoutFilledPlaceholders(all, (one) => one);
      for (const entry of entries) {
        if (kindOf(entry) === "null") {
          lose(entry.name, "is null, which files lack; it would be text");
        }
      }
      losses.settle(app, options);
      return writeDirectory(app, target, { entries, signal });
    });
  }
  const output = typeof target === "string" ? openExportWriter(app, target, options) : target;
  if (format === "jsonl") return streaming(output);
  const sink = collecting({ prefix, lose }, async (entries) => {
    const { configurationText } = await import("./configuration.ts");
    const text = configurationText(format, entries, { ...options, lose });
    losses.settle(app, options);
    await output.write(text);
    await output.finish();
  });
  return { ...sink, abandon: () => output.abandon() };
}

function streaming(output: ExportWriter): ItemSink {
  let count = 0;
  return {
    add: (item) => output.write(formatItem(item, count++ === 0)),
    finish: () => output.finish(),
    abandon: () => output.abandon(),
  };
}

/** Collects all items first, so that nothing is written if the format cannot hold one of them. */
function collecting(
  { prefix, lose }: Pick<SinkOptions, "prefix"> & Pick<WriteOptions, "lose">,
  write: (entries: Entry[]) => Promise<void>,
): ItemSink {
  const entries: (Entry & { readonly ends: boolean })[] = [];
  let bytes = 0;
  return {
    add({ key, value, contentType = "", lease, expiresMs }) {
      const name = fromUtf8(key.subarray(prefix.length));
      if (!name.ok) {
        throw new CommandError(
          `the key ${printedKey(key)} is not text; --format jsonl can hold it`,
        );
      }
      entries.push({
        name: name.value,
        value,
        contentType,
        ends: (lease ?? expiresMs) !== undefined,
      });
      bytes += key.length + value.length;
      if (bytes <= limits.configurationBytesMax) return;
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(
        `there is more than ${most}; name a longer prefix, or use --format jsonl`,
      );
    },
    async finish() {
      for (const { name } of entries.filter(({ ends }) => ends)) {
        lose(
          name,
          "expires or has a lease, which only --format jsonl can say; it would be permanent",
        );
      }
      if (entries.length > 0) return await write(entries);
      // A program must not be left with an empty configuration because of a typo.
      throw new CommandError(
        `no key begins with ${printedKey(prefix)}`,
      );
    },
    abandon() {},
  };
}
