/** The output of the nodes of `keva dev`: all of it goes to files, and trouble to the terminal. */

import { type DiskFile, ignoreDiskError, printableText, utf8 } from "../../../../base/mod.ts";
import type { Context } from "../../context.ts";
import type { DevNode } from "../../connect/dev_config.ts";

const COLOURS = [36, 35, 33, 32, 34];
/** A file of this size becomes the former one, as that of the last run does. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;

/** Lines that report no problem: as text, as JSON, and the line of a node that has started. */
const ROUTINE =
  /^\S+ (DEBUG|INFO) |^\{.*"level":"(debug|info)","event":|^\S+ of cluster \S+ serves /;
/** The warning that every node of `keva dev` gives. */
const UNAUTHENTICATED = /not authenticated; only this machine can reach them/;
const LINK_DOWN = /^\S+ WARN +link down |"event":"link down"/;

export class DevNodeLogs {
  /** False while the nodes start or stop, when links between them are expected to be down. */
  isSteady = false;
  readonly #context: Context;
  readonly #showsAll: boolean;
  readonly #files = new Map<string, { file: DiskFile | undefined; bytes: number }>();

  constructor(context: Context, { showsAll }: { readonly showsAll: boolean }) {
    this.#context = context;
    this.#showsAll = showsAll;
  }

  add(node: DevNode, line: string): void {
    const text = printableText(line);
    const isKept = this.#keep(node, text);
    const isExpected = ROUTINE.test(text) || UNAUTHENTICATED.test(text) ||
      (!this.isSteady && LINK_DOWN.test(text));
    if (isKept && isExpected && !this.#showsAll) return;
    const { stderr } = this.#context;
    const name = `${node.identity} |`;
    const colour = COLOURS[node.position % COLOURS.length];
    stderr.write(`${stderr.colour ? `\x1b[${colour}m${name}\x1b[0m` : name} ${text}\n`);
  }

  close(): void {
    for (const { file } of this.#files.values()) file?.close();
    this.#files.clear();
  }

  /** Appends a line to the node's file. False if that fails, as on a full disk. */
  #keep({ identity, directory }: DevNode, text: string): boolean {
    let log = this.#files.get(identity);
    if (log === undefined || log.bytes >= FILE_BYTES_MAX) {
      log?.file?.close();
      log = { file: ignoreDiskError(() => this.#begin(`${directory}.log`)), bytes: 0 };
      this.#files.set(identity, log);
    }
    const { file, bytes: offset } = log;
    const bytes = utf8(`${text}\n`);
    const isKept = file !== undefined && ignoreDiskError(() => (file.writeAt(offset, bytes), true));
    if (isKept) log.bytes += bytes.length;
    return isKept === true;
  }

  #begin(path: string): DiskFile {
    const { disk } = this.#context.ports;
    if (disk.exists(path)) disk.rename(path, `${path}.old`);
    return disk.open(path, "create");
  }
}
