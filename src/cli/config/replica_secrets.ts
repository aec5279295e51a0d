/** The secrets that an operator gives to `keva replica` in files. */

import { DiskError, printableText, readableText, Secret } from "../../base/mod.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";
import { assertPrivate, type Warn } from "./key_file.ts";

const LENGTH_MIN = 32;
const LENGTH_MAX = 1024;
const WORD = new RegExp(`^[!-~]{0,${LENGTH_MAX}}$`);
const FILE_BYTES_MAX = 8 * LENGTH_MAX;
/** Such a text looks like one of Keva's tokens, but has an id that none can have. */
const FOREIGN_ID = /^keva_(?![0-9a-f]{12}_)/;
const HOW = '"openssl rand -hex 32" prints a good one';

/** One on each line, without the white space that editors and `echo` add. */
export function readSecrets(
  context: Context,
  path: string,
  { countMax, warn }: { readonly countMax: 1 | 2; readonly warn: Warn },
): [Secret, ...Secret[]] {
  const shown = printableText(path);
  try {
    const read = readableText(context.ports.disk.read(path, FILE_BYTES_MAX));
    const lines = (read.ok ? read.value : "\0").trim().split(/\s*\n\s*/);
    if (lines.length > countMax || !lines.every((line) => WORD.test(line))) {
      const second = countMax === 1 ? "" : ", and may have the former secret on a second line";
      throw new CommandError(
        `${shown} must have one word of at most ${LENGTH_MAX} visible ASCII characters${second}; ${HOW}`,
      );
    }
    const length = Math.min(...lines.map((line) => line.length));
    if (length < LENGTH_MIN) {
      throw new CommandError(
        `the secret in ${shown} has ${length} characters, and needs ${LENGTH_MIN}; ${HOW}`,
      );
    }
    assertPrivate(context, path, warn);
    return lines.map((line) => new Secret(line)) as [Secret];
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`cannot read the secret in ${shown}: ${error.reason}`);
  }
}

export function checkAdminToken(token: Secret, clusterSecret: Secret): void {
  if (token.reveal() === clusterSecret.reveal()) {
    throw new CommandError(
      "--admin-token-file and --secret-file have the same text, so revoking the token would not " +
        `lock its holder out; ${HOW}`,
    );
  }
  if (FOREIGN_ID.test(token.reveal())) {
    throw new CommandError(`the token of --admin-token-file must not begin with "keva_"; ${HOW}`);
  }
}
