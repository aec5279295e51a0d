/** The flags that choose, encrypt and decrypt backups. */

import { Option } from "@commander-js/extra-typings";
import type { Context } from "../context.ts";
import { momentOption } from "./options.ts";

export function ageIdentityOption() {
  return new Option(
    "--age-identity <file>",
    "the private keys of encrypted backups, from age-keygen; may be repeated",
  ).argParser((path, earlier: string[] = []) => [...earlier, path]);
}

export function ageRecipientOption() {
  return new Option("--age-recipient <public-key>", "encrypt for this key of age; may be repeated")
    .argParser((text, earlier: string[] = []) => [...earlier, text.trim()]);
}

export function clearTextOption() {
  return new Option("--clear-text", "do not encrypt, although other backups are encrypted")
    .conflicts("ageRecipient");
}

export function atOption(context: Context) {
  return momentOption(
    context,
    "--at",
    "the revision, time or age to restore (default: the newest)",
  );
}

export function clusterIdOption() {
  return new Option("--cluster-id <id>", "the cluster whose backups are meant");
}

export function reviveRevokedOption() {
  return new Option(
    "--revive-revoked",
    "restore tokens and rules as they were, also those that later backups show as revoked",
  );
}
