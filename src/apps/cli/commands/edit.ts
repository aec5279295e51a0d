/** `keva edit`: changes a value in the user's editor. */

import {
  bytesEqual,
  CommandError,
  EMPTY,
  fromUtf8,
  hasPrefix,
  limits,
  printedKey,
  readOrFail,
  shellPath,
  shellWord,
  utf8,
} from "../../../base/mod.ts";
import { kindOf, TEXT_TYPE } from "../../../model/mod.ts";
import { type Item, KevaError, type PutOptions } from "../../../client/mod.ts";
import { connectAndName } from "../connect/named_cluster.ts";
import type { Context } from "../context.ts";
import { describeError, onSignals } from "../../common/mod.ts";
import { connectionWords } from "../io/connection_flags.ts";
import { isBlank } from "../io/input.ts";
import { keyBase64Option, keyHexOption, parseKey } from "../io/key_argument.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { putKeepingType } from "../io/typed_put.ts";

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const NAME_LENGTH_MAX = 64;

const EPILOGUE = `
The editor is $VISUAL, else $EDITOR, else vi. The value is stored only if nobody has changed the key
meanwhile, and keeps its content type, expiry and lease. If it cannot be stored, the draft stays in
a private file, which the message names. A line end that the editor adds at the end is removed.
A typed value must stay of its kind, and an emptied draft stores nothing.

Examples:
  keva edit shop/DATABASE_URL
  EDITOR="code --wait" keva edit shop/nginx.conf`;

export function editCommand(context: Context) {
  return clientCommand("edit")
    .summary("change a value in your editor")
    .description("Opens the value of a key in your editor, and stores the result.")
    .argument("<key>", "the key; it is created if it does not exist")
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const key = parseKey(text, options);
      const { client, flags } = await connectAndName(context, options);
      const item = await client.get(key);
      const before = item?.value ?? EMPTY;
      if (!fromUtf8(before).ok || before.includes(0)) {
        throw new CommandError(`the value of ${printedKey(key)} is not text; use keva get and put`);
      }
      const draft = new Draft(context, key, before);
      // Ctrl-C is meant for the editor.
      const stopListening = onSignals(context, ["SIGINT", "SIGQUIT"], () => {});
      const edited = await context.runEditor(draft.path).finally(stopListening);
      const value = withoutAddedLineEnd(withoutAddedMark(draft.read(), before), item);
      if (bytesEqual(value, before)) {
        draft.remove();
        if (!edited.ok) throw new CommandError(`${edited.error}; nothing was stored`);
        return context.stdout.write("the value was not changed\n");
      }
      if (isBlank(value)) {
        draft.remove();
        throw new CommandError(
          `the draft is empty, so nothing was stored; for an empty value, run keva put ${
            printedKey(key)
          } ${['""', "--empty", ...connectionWords(flags)].join(" ")}`,
        );
      }
      draft.write(value);
      const kept = `your draft is in ${shellPath(draft.path)}`;
      if (!edited.ok) throw new CommandError(`${edited.error}; nothing was stored, and ${kept}`);
      const contentType = item?.contentType ?? TEXT_TYPE;
      const putCommand = (revision = 0) =>
        [
          `keva put ${printedKey(key)} --file ${shellPath(draft.path)}`,
          ...isTyped(item) ? [] : [`--content-type ${shellWord(contentType)}`],
          `--if-revision ${revision}`,
          ...lifetimeFlag(item, context.ports.clock.wallTime()),
          ...connectionWords(flags),
        ].join(" ");
      try {
        const text = fromUtf8(value);
        const put = { client, key, value: text.ok ? text.value : value };
        const { revision } = await putKeepingType(context, put, putOptions(item));
        draft.remove();
        context.stdout.write(`stored at revision ${revision}\n`);
      } catch (error) {
        if (!(error instanceof KevaError)) throw error;
        const isConflict = error.code === "conditionFailed";
        const reason = isConflict
          ? `${printedKey(key)} was ${error.revision === 0 ? "deleted" : "changed"} while you ` +
            "edited it, so nothing was stored"
          : describeError(error, false).text;
        const command = putCommand(isConflict ? error.revision : item?.revision);
        const how = error.code === "typeMismatch"
          ? "correct it or add the type here"
          : "to store it";
        throw new CommandError(`${reason}\n${kept}; ${how}:\n  ${command}`);
      }
    });
}

function putOptions(item: Item | null): PutOptions {
  if (item === null) return { ifRevision: 0, contentType: TEXT_TYPE };
  const { revision, contentType, lease, expiresMs } = item;
  const lifetime = lease !== undefined ? { lease } : expiresMs !== undefined && { expiresMs };
  return { ifRevision: revision, ...!isTyped(item) && { contentType }, ...lifetime };
}

/** The write of such an item names no type, so that the node checks the new value. */
function isTyped(item: Item | null): boolean {
  return item !== null && kindOf(item) !== undefined;
}

function lifetimeFlag(item: Item | null, nowMs: number): string[] {
  if (item?.lease !== undefined) return [`--lease ${item.lease}`];
  if (item?.expiresMs === undefined) return [];
  return [`--ttl ${Math.max(1, Math.ceil((item.expiresMs - nowMs) / 1000))}`];
}

/** Some editors of Windows begin a file with a byte order mark. */
function withoutAddedMark(value: Uint8Array, before: Uint8Array): Uint8Array {
  const mark = utf8("\ufeff");
  return hasPrefix(value, mark) && !hasPrefix(before, mark) ? value.subarray(mark.length) : value;
}

/** Most editors end the last line, which would break a password or a URL. */
function withoutAddedLineEnd(value: Uint8Array, item: Item | null): Uint8Array {
  if (value.at(-1) !== LINE_FEED || item?.value.at(-1) === LINE_FEED) return value;
  const line = value.subarray(0, value.at(-2) === CARRIAGE_RETURN ? -2 : -1);
  // New text of several lines is a file, whose last line should end.
  return line.includes(LINE_FEED) && !item?.value.includes(LINE_FEED) ? value : line;
}

/** A private file outside of /tmp, so that it survives a restart of the machine. */
class Draft {
  readonly path: string;
  readonly #context: Context;

  constructor(context: Context, key: Uint8Array, value: Uint8Array) {
    const { stateDirectory, ports: { disk, random } } = context;
    const directory = stateDirectory === undefined ? "." : `${stateDirectory}/drafts`;
    // The name ends like the key, so that the editor can tell the syntax.
    const name = new TextDecoder().decode(key).replace(/[^\w.-]/g, "_").slice(-NAME_LENGTH_MAX);
    this.#context = context;
    this.path = `${directory}/${random.bytes(4).toHex()}-${name}`;
    disk.makeDirectory(directory);
    this.write(value);
  }

  read(): Uint8Array {
    const { disk } = this.#context.ports;
    return readOrFail(this.path, () => disk.read(this.path, limits.valueBytesCeiling));
  }

  /** Writes in place, which cannot run out of space if the value has only lost its line end. */
  write(value: Uint8Array): void {
    const { disk } = this.#context.ports;
    const file = disk.open(this.path, disk.exists(this.path) ? "write" : "create");
    try {
      file.writeAt(0, value);
      file.truncate(value.length);
    } finally {
      file.close();
    }
  }

  remove(): void {
    this.#context.ports.disk.remove(this.path);
  }
}
