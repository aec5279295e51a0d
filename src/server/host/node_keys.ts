/** The keys of a node in files: its own private key, and the authorised keys of all nodes. */

import {
  bytesEqual,
  catchCommandError,
  err,
  FileCopies,
  type Log,
  ok,
  orThrow,
  printableText,
  problemListText,
  readSavedText,
  type Result,
} from "../../base/mod.ts";
import {
  type ClusterConfig,
  type Config,
  isNodeKeyInMemberRegistry,
  usesNodeKeys,
} from "../config/mod.ts";
import {
  AUTHORISED_KEYS_BYTES_MAX,
  parseAuthorisedKeys,
  publicKeyLine,
} from "../../model/keys/mod.ts";
import type { NodeKey, ReloadableNodeKeys } from "../../api/service/mod.ts";
import type { FileReadingContext, HostContext } from "./context.ts";
import { directoryOf } from "./text_file.ts";
import { type ConfigFlags, configPaths, readConfig } from "./config_file.ts";
import {
  createKeyFile,
  hasKeyFile,
  KEY_FILE,
  type KeyPair,
  logWarningsOnce,
  readKeyFile,
  type WarningHandler,
} from "./key_file.ts";

/**
 * Reads the keys, and creates the node's own key if it is missing. Undefined if the cluster does
 * not use keys. Throws {@link CommandError}.
 */
export async function loadNodeKeys(
  context: HostContext,
  config: Config,
  { flags, log }: { readonly flags: ConfigFlags; readonly log: Log },
): Promise<ReloadableNodeKeys | undefined> {
  if (!usesNodeKeys(config)) return undefined;
  const warn = logWarningsOnce(log);
  orThrow(authorisedKeys(context, config, warn)); // before a key is created
  const { identity } = config.self;
  const path = keyPath(config);
  const isNew = !hasKeyFile(context, path);
  const { pem, key } = await readOrCreateKey(context, config, warn);
  const own = (bytes: Uint8Array) => ({ bytes, comment: identity });
  if (isNew) {
    context.stderr.write(
      `keva: created the key of ${identity} in ${path}; add this line on the other nodes:\n` +
        `keva: ${publicKeyLine(own(key))}\n`,
    );
  }
  const { ports } = context;
  const from = (disk: FileCopies): FileReadingContext => ({
    ...context,
    ports: { ...ports, disk },
  });
  const configCopy = new FileCopies(
    ports,
    () => configPaths(context, flags).map((path) => ({ path })),
  );
  const current = () => catchCommandError(() => readConfig(from(configCopy), flags).config);
  const keyCopies = new FileCopies(ports, () => {
    const read = current();
    // The node's private key is read last, so that keys can be revoked even if that read hangs.
    const lists = read.ok ? authorisedFiles(read.value) : [];
    return [...lists.map((path) => ({ path })), { path, isSecret: true }];
  });
  for (const copies of [configCopy, keyCopies]) await copies.refreshPatiently(log);
  return {
    privateKeyPem: pem,
    own: own(key),
    refresh: async (again) => {
      await configCopy.refresh(again);
      if (configCopy.hang === undefined) await keyCopies.refresh(again);
    },
    ownSource: () =>
      catchCommandError(() => {
        const { pem, key } = readKeyFile(from(keyCopies), path, warn);
        return { privateKeyPem: pem, own: own(key) };
      }),
    source: () => {
      const read = current();
      return read.ok ? authorisedKeys(from(keyCopies), read.value, warn) : read;
    },
  };
}

/** Returns the files that a node watches in order to reload its keys when one changes. */
export function watchedKeyFiles(
  context: HostContext,
  config: Config,
  flags: ConfigFlags,
): string[] {
  if (!usesNodeKeys(config)) return [];
  return [...configPaths(context, flags), ...authorisedFiles(config), keyPath(config)];
}

/** Checks the same files as {@link loadNodeKeys}, but creates no key. Returns notes, or throws. */
export function checkNodeKeys(
  context: HostContext,
  config: Config,
  warn: WarningHandler,
): string[] {
  if (!usesNodeKeys(config)) return [];
  const authorised = orThrow(authorisedKeys(context, config, warn));
  const path = keyPath(config);
  if (!hasKeyFile(context, path)) return [`it would create its key in ${path}`];
  const { key } = readKeyFile(context, path, warn);
  const { identity } = config.self;
  const isKnown = authorised.some((one) => one.node === identity && bytesEqual(one.key.bytes, key));
  return isKnown || isNodeKeyInMemberRegistry(config)
    ? []
    : [`its key in ${path} is not authorised for ${identity}, so the other nodes refuse it`];
}

type KeySettings = Pick<Config, "keys" | "workingDirectory">;

/** Reads the node's key, or creates it. Throws {@link CommandError}. */
export async function readOrCreateKey(
  context: HostContext,
  place: KeySettings,
  warn?: WarningHandler,
): Promise<KeyPair> {
  const path = keyPath(place);
  if (hasKeyFile(context, path)) return readKeyFile(context, path, warn);
  return await createKeyFile(context, directoryOf(path), path);
}

export function keyPath({ keys, workingDirectory }: KeySettings): string {
  return keys.privateKey ?? `${workingDirectory}/${KEY_FILE}`;
}

function authorisedFiles({ keys }: ClusterConfig): string[] {
  return keys.authorizedKeys === undefined ? [] : [keys.authorizedKeys];
}

/** The keys in the configuration and in the file that `keys.authorized_keys` names. */
function authorisedKeys(
  context: FileReadingContext,
  config: ClusterConfig,
  warn: WarningHandler,
): Result<NodeKey[], string> {
  const identities = config.nodes.map(({ identity }) => identity);
  const keys = new Map<string, NodeKey>();
  for (const { identity, publicKeys } of config.nodes) {
    for (const key of publicKeys) keys.set(key.bytes.toHex(), { node: identity, key });
  }
  const faults: string[] = [];
  const unknown: string[] = [];
  for (const path of authorisedFiles(config)) {
    const text = readSavedText(context.ports.disk, path, {
      bytesMax: AUTHORISED_KEYS_BYTES_MAX,
      ifMissing: "this file of keys.authorized_keys does not exist; it may be empty",
    });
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
        unknown.push(
          `${path}:${line}: no [[node]] has the identity "${name}", so this line authorises ` +
            `nobody; remove it, or write one of these after the key: ${identities.join(", ")}`,
        );
      } else if (known === undefined) keys.set(key.bytes.toHex(), { node, key });
      else if (known.node !== node) {
        faults.push(`${path}:${line}: ${printableText(known.node)} already has this key`);
      }
    }
  }
  if (unknown.length > 0) problemListText(unknown).split("\n").forEach((warning) => warn(warning));
  return faults.length === 0 ? ok([...keys.values()]) : err(problemListText(faults));
}
