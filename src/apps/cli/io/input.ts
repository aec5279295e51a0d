/** Input of commands, from a file or from standard input. */

import {
  CommandError,
  concat,
  decodeTextFile,
  type DiskFile,
  type Hash,
  limits,
  ok,
  printableText,
  readOrFail,
  type Result,
  usageError,
} from "../../../base/mod.ts";
import type { Context } from "../context.ts";

const CHUNK_BYTES = 256 * 1024;

export type InputSource = {
  /** Undefined or "-": standard input. */
  readonly file: string | undefined;
  /** The error message if standard input is a terminal, where the command would seem to hang. */
  readonly missing: string;
  /** What to do if it is too long to be read as a whole. */
  readonly advice?: string;
};

export type OpenedInput = {
  /** Absent for pipes and devices, whose size is unknown. */
  readonly sizeBytes?: number;
  readonly chunks: AsyncIterable<Uint8Array>;
};

export function openInput(context: Context, { file, missing }: InputSource): OpenedInput {
  if (file !== undefined && file !== "-") return openFile(context, file);
  if (context.stdin.isTerminal) throw usageError(missing);
  return { chunks: context.stdin.chunks() };
}

/**
 * Reads the whole input, up to the maximum size of a value. The limit applies while reading,
 * because devices such as /dev/zero have no size.
 */
export async function readWholeInput(context: Context, source: InputSource): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of openInput(context, source).chunks) {
    chunks.push(chunk);
    length += chunk.length;
    if (length <= limits.valueBytesCeiling) continue;
    const name = source.file === undefined ? "standard input" : printableText(source.file);
    const most = limits.valueBytesCeiling;
    const end = source.advice ? `; ${source.advice}` : ", more than any node accepts";
    throw new CommandError(`${name} is longer than ${most} bytes${end}`);
  }
  return concat(chunks);
}

/** Whether there is at most a line end, as after a failed command or the `echo` of nothing. */
export function isBlank(input: Uint8Array): boolean {
  return input.length <= 2 && /^(\r?\n)?$/.test(String.fromCharCode(...input));
}

/** Reads an invitation from `--file`, or joins it from the arguments if pasting has split it. */
export async function readInvitation<T>(
  context: Context,
  { words, file }: { readonly words: readonly string[]; readonly file: string | undefined },
  { madeBy, parse }: {
    readonly madeBy: string;
    readonly parse: (hash: Hash, text: string) => Result<T, string>;
  },
): Promise<T> {
  const missing = `give the invitation from "${madeBy}", as an argument or with --file`;
  if ((words.length === 0) === (file === undefined)) throw usageError(missing);
  const text = file === undefined
    ? ok(words.join(""))
    : decodeTextFile(await readWholeInput(context, { file, missing }));
  const invitation = text.ok ? parse(context.ports.hash, text.value) : text;
  if (invitation.ok) return invitation.value;
  throw new CommandError(file === undefined ? invitation.error : `${file}: ${invitation.error}`);
}

/** Opens the file only once, because a pipe cannot be read again. */
function openFile(context: Context, path: string): OpenedInput {
  const file = readOrFail(path, () => context.ports.disk.open(path, "read"));
  const sizeBytes = readOrFail(path, () => file.size());
  return { chunks: chunksOf(context, file), ...sizeBytes > 0 && { sizeBytes } };
}

async function* chunksOf(
  { ports: { clock } }: Context,
  file: DiskFile,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    const buffer = new Uint8Array(CHUNK_BYTES);
    for (let offset = 0;;) {
      const count = readOrFail(file.path, () => file.readAt(offset, buffer));
      if (count === 0) return;
      offset += count;
      yield buffer.slice(0, count);
      await clock.yield();
    }
  } finally {
    file.close();
  }
}
