/** The keys of a node in files: its own private key, and the authorised keys of all nodes. */

import {
  bytesEqual,
  DiskError,
  err,
  fewLines,
  ok,
  printableText,
  readableText,
  type Result,
} from "../base/mod.ts";
import { type ClusterConfig, type Config, isKeyed } from "../config/mod.ts";
import { AUTHORISED_KEYS_BYTES_MAX, parseAuthorisedKeys, publicKeyLine } from "../keys/mod.ts";
import type { NodeKey, NodeKeys } from "../service/mod.ts";
import { type ConfigChoice, configPath, readConfig } from "./config_file.ts";
import type { Context } from "./context.ts";
import { CommandError } from "./error.ts";
import { createKey, hasKey, KEY_FILE, type KeyPair, readKey } from "./key_file.ts";

/** The keys of a node, which it reloads from their files. */
export type KeysInFiles = NodeKeys & {
  /** When one of these files changes, the node reloads the keys. */
  readonly files: readonly string[];
};

/**
 * Reads the keys, and creates the node's own key if it is missing. Undefined if the cluster does
 * not use keys. Throws {@link CommandError}.
 */
export async function nodeKeys(
  context: Context,
  config: Config,
  choice: ConfigChoice,
): Promise<KeysInFiles | undefined> {
  if (!isKeyed(config)) return undefined;
  const authorised = authorisedKeys(context, config);
  if (!authorised.ok) throw new CommandError(authorised.error); // before a key is created
  const { identity } = config.self;
  const path = keyPath(config);
  const isNew = !hasKey(context, path);
  const { pem, key } = await ownKey(context, config);
  const own = (bytes: Uint8Array) => ({ bytes, comment: identity });
  if (isNew) {
    context.stderr.write(
      `keva: created the key of ${identity} in ${path}; add this line on the other nodes:\n` +
        `keva: ${publicKeyLine(own(key))}\n`,
    );
  }
  return {
    privateKeyPem: pem,
    own: own(key),
    ownSource: () =>
      attempt(() => {
        const { pem, key } = readKey(context, path);
        return ok({ privateKeyPem: pem, own: own(key) });
      }),
    source: () => attempt(() => authorisedKeys(context, readConfig(context, choice).config)),
    files: [configPath(context, choice), ...authorisedFiles(config), path],
  };
}

/**
 * Checks the same files as {@link nodeKeys}, without creating a key. Throws {@link CommandError}.
 */
export function checkNodeKeys(context: Context, config: Config): string[] {
  if (!isKeyed(config)) return [];
  const authorised = authorisedKeys(context, config);
  if (!authorised.ok) throw new CommandError(authorised.error);
  const path = keyPath(config);
  if (!hasKey(context, path)) return [`it would create its key in ${path}`];
  const { key } = readKey(context, path);
  const { identity } = config.self;
  const isKnown = authorised.value.some((one) =>
    one.node === identity && bytesEqual(one.key.bytes, key)
  );
  return isKnown
    ? []
    : [`its key in ${path} is not authorised for ${identity}, so the other nodes refuse it`];
}

type KeyPlace = Pick<Config, "keys" | "workingDirectory">;

/** Reads the node's key, or creates it. Throws {@link CommandError}. */
export async function ownKey(context: Context, place: KeyPlace): Promise<KeyPair> {
  const path = keyPath(place);
  if (hasKey(context, path)) return readKey(context, path);
  return await createKey(context, directoryOf(path), path);
}

function keyPath({ keys, workingDirectory }: KeyPlace): string {
  return keys.privateKey ?? `${workingDirectory}/${KEY_FILE}`;
}

function directoryOf(path: string): string {
  return path.includes("/") ? path.slice(0, path.lastIndexOf("/")) || "/" : ".";
}

function attempt<T>(read: () => Result<T, string>): Result<T, string> {
  try {
    return read();
  } catch (error) {
    if (error instanceof CommandError) return err(error.message);
    throw error;
  }
}

function authorisedFiles({ keys }: ClusterConfig): string[] {
  return keys.authorizedKeys === undefined ? [] : [keys.authorizedKeys];
}

/** The keys in the configuration and in the file that `keys.authorized_keys` names. */
function authorisedKeys(context: Context, config: ClusterConfig): Result<NodeKey[], string> {
  const identities = config.nodes.map(({ identity }) => identity);
  const keys = new Map<string, NodeKey>();
  for (const { identity, publicKeys } of config.nodes) {
    for (const key of publicKeys) keys.set(key.bytes.toHex(), { node: identity, key });
  }
  const faults: string[] = [];
  for (const path of authorisedFiles(config)) {
    const text = readText(context, path);
    if (!text.ok) return text;
    const parsed = parseAuthorisedKeys(text.value);
    if (!parsed.ok) {
      faults.push(...parsed.error.map(({ line, reason }) => `${path}:${line}: ${reason}`));
      continue;
    }
    for (const { node, key, line } of parsed.value) {
      const known = keys.get(key.bytes.toHex());
      if (!identities.includes(node)) {
        const name = printableText(node);
        faults.push(
          `${path}:${line}: there is no node "${name}"; write one of these after the key: ` +
            identities.join(", "),
        );
      } else if (known === undefined) keys.set(key.bytes.toHex(), { node, key });
      else if (known.node !== node) {
        faults.push(`${path}:${line}: ${printableText(known.node)} already has this key`);
      }
    }
  }
  return faults.length === 0 ? ok([...keys.values()]) : err(fewLines(faults));
}

function readText({ ports: { disk } }: Context, path: string): Result<string, string> {
  try {
    const text = readableText(disk.read(path, AUTHORISED_KEYS_BYTES_MAX));
    return text.ok ? text : err(`${path}: ${text.error}`);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return err(
      error.code === "missing"
        ? `${path}: this file of keys.authorized_keys does not exist; it may be empty`
        : `${path}: cannot read this file: ${error.reason}`,
    );
  }
}
