/** The files beside the data that a recovered node takes over from its old directory. */

import { CommandError, DiskError, printableText, utf8 } from "../../../base/mod.ts";
import { loadConfig } from "../../config/mod.ts";
import { CONFIG_FILE, type HostContext, KEY_FILE, readTextFile } from "../../host/mod.ts";
import {
  checkRestorable,
  describeStorageError,
  markRestoring,
  writeDurably,
} from "../../../storage/mod.ts";

/** The text of the `keva.toml` in a data directory, if it lists only `node`. */
export function singleNodeConfig(
  context: HostContext,
  directory: string,
  node: string,
): string | undefined {
  const path = `${directory}/${CONFIG_FILE}`;
  const text = readTextFile(context, path);
  if (text === undefined) return undefined;
  const loaded = loadConfig({ file: { path, text }, env: context.env, set: [] });
  const nodes = loaded.ok ? loaded.value.config.nodes : [];
  return nodes.length === 1 && nodes[0]?.identity === node ? text : undefined;
}

/**
 * Copies the node key and `keva.toml` to the new directory, unless it has them. Old nodes recognise
 * the new cluster by that key, and stop. Returns the names of the files that both now have alike.
 */
export async function carryOverNodeFiles(
  context: HostContext,
  { old, directory, node }: {
    readonly old: string;
    readonly directory: string;
    readonly node: string;
  },
): Promise<string[]> {
  const { disk } = context.ports;
  const unused = checkRestorable({ ...context.ports, path: directory });
  if (!unused.ok) throw new CommandError(printableText(describeStorageError(unused.error)));
  const files = {
    [KEY_FILE]: readTextFile(context, `${old}/${KEY_FILE}`),
    [CONFIG_FILE]: singleNodeConfig(context, old, node),
  };
  try {
    for (const [name, text] of Object.entries(files)) {
      if (text === undefined || disk.exists(`${directory}/${name}`)) continue;
      // Marks the restore as unfinished, or a node with only these files would start empty.
      await markRestoring({ disk, path: directory });
      await writeDurably(disk, `${directory}/${name}`, utf8(text));
    }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(printableText(`cannot write ${error.path}: ${error.reason}`));
  }
  return Object.keys(files).filter((name) =>
    files[name as keyof typeof files] === (readTextFile(context, `${directory}/${name}`) ?? null)
  );
}
