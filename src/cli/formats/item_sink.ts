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
import { isStandardOutput } from "../../host/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import { type ExportedItem, formatItem } from "./item_line.ts";
import { writeDirectory } from "./directory.ts";
import type { Entry } from "./entry.ts";
import type { Format } from "./format_option.ts";
import { type ExportWriter, openExportWriter } from "./output.ts";

export type ItemSink = Omit<ExportWriter, "write"> & {
  add(item: ExportedItem): Promise<void> | void;
};

export type SinkOptions = {
  readonly file: string | undefined;
  readonly format: Format;
  readonly prefix: Uint8Array;
  readonly separator?: string | undefined;
  readonly signal: AbortSignal;
};

export function openSink(
  context: Context,
  { file, format, prefix, separator, signal }: SinkOptions,
): ItemSink {
  if (format === "dir") {
    if (isStandardOutput(file)) throw usageError("name the new directory with --file");
    return collecting(prefix, (entries) => writeDirectory(context, file, { entries, signal }));
  }
  const output = openExportWriter(context, file);
  if (format === "jsonl") return streaming(output);
  const sink = collecting(prefix, async (entries) => {
    const { configurationText } = await import("./configuration.ts");
    const warnOfKey = (name: string, text: string) =>
      warn(context, `${printedKey(concat([prefix, utf8(name)]))} ${text}`);
    await output.write(configurationText(format, entries, { separator, warn: warnOfKey }));
    await output.finish();
  });
  return { ...sink, abandon: () => output.abandon() };
}

function streaming(output: ExportWriter): ItemSink {
  let count = 0;
  return {
    add: (item) => output.write(formatItem(item, count++ === 0)),
    restart() {
      count = 0;
      return output.restart();
    },
    finish: () => output.finish(),
    abandon: () => output.abandon(),
  };
}

/** Collects all items first, so that nothing is written if the format cannot hold one of them. */
function collecting(prefix: Uint8Array, write: (entries: Entry[]) => Promise<void>): ItemSink {
  const entries: Entry[] = [];
  let bytes = 0;
  return {
    add({ key, value, contentType }) {
      const name = fromUtf8(key.subarray(prefix.length));
      if (!name.ok) {
        throw new CommandError(
          `the key ${printedKey(key)} is not text; --format jsonl can hold it`,
        );
      }
      entries.push({ name: name.value, value, contentType });
      bytes += key.length + value.length;
      if (bytes <= limits.configurationBytesMax) return;
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(
        `there is more than ${most}; name a longer prefix, or use --format jsonl`,
      );
    },
    restart() {
      entries.length = bytes = 0;
      return true;
    },
    async finish() {
      if (entries.length > 0) return await write(entries);
      // A program must not be left with an empty configuration because of a typo.
      throw new CommandError(
        `no key begins with ${printedKey(prefix)}`,
      );
    },
    abandon() {},
  };
}
