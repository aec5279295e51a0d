/** Keeps the earlier values of a revert in a temporary file, so that its size needs no limit. */

import type { Scratch } from "../../storage/backup/mod.ts";
import { CommandError, type Hash } from "../../base/mod.ts";
import type { ValueKeeper } from "../../client/mod.ts";

export function keepInScratch(scratch: Scratch, hash: Hash): ValueKeeper {
  const file = scratch.values.create();
  return async (value) => {
    const offset = file.append(value);
    const place = { file: file.number, offset, length: value.length, check: hash.crc32(value) };
    await scratch.room();
    return async () => {
      const read = await scratch.values.readAll([place], "bulk");
      if (!read.ok) throw new CommandError(`cannot read ${read.error.path}: ${read.error.reason}`);
      return read.value[0] as Uint8Array;
    };
  };
}
