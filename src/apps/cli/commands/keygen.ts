/** `keva keygen`: creates or checks the key of a node. */

import { Command, Option } from "@commander-js/extra-typings";
import { usageError } from "../../../base/mod.ts";
import { createKeyFile, KEY_FILE, readKeyFile } from "../../../server/host/mod.ts";
import { fingerprint, isValidComment, publicKeyLine } from "../../../model/keys/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";

const EPILOGUE = `
The private key is written to DIR/node.key, which only its owner can read (mode 0600). An existing
file is never overwritten. The public key is printed. You can also use a key that "ssh-keygen -t
ed25519" has created without a passphrase, if it is in the same file.

Add the printed line to the configuration of all nodes: as public_key of the [[node]], or to the
file that keys.authorized_keys names. If a cluster uses keys, a node without one creates it when
it starts.

Examples:
  keva keygen --out /var/lib/keva --comment host1
  keva keygen --check --out /var/lib/keva`;

export function keygenCommand(context: Context) {
  return new Command("keygen")
    .summary("create the key with which a node authenticates itself")
    .description("Creates an Ed25519 key for a node, or checks an existing one.")
    .option("-o, --out <dir>", "the directory of the key; created if it is missing", ".")
    .addOption(new Option("-w, --working-directory <path>", "the same as --out").conflicts("out"))
    .option(
      "-c, --comment <name>",
      "the identity of the node, which follows the public key (default: host name)",
    )
    .option("--check", "check the existing key and print its public key, without changing anything")
    .addHelpText("after", EPILOGUE)
    .action(async ({ workingDirectory, comment = context.hostname(), check, ...options }) => {
      const out = workingDirectory ?? options.out;
      if (out === "") throw usageError("the directory of the key is an empty path");
      if (!isValidComment(comment)) {
        throw usageError("--comment must be one line of at most 255 visible characters");
      }
      const path = `${out}/${KEY_FILE}`;
      const pair = check
        ? readKeyFile(context, path, (warning) => warn(context, warning))
        : await createKeyFile(context, out, path);
      const key = { bytes: pair.key, comment };
      const { stdout, stderr, ports } = context;
      stdout.write(`${publicKeyLine(key)}\n`);
      const print = fingerprint(ports.hash, key);
      stderr.write(`${check ? `${path} is valid` : `the private key is in ${path}`}: ${print}\n`);
    });
}
