/**
 * The history of `keva shell`. The file has only lines without values and tokens, so that it cannot
 * reveal them. In memory, the history has all lines of the current session.
 */

import { fromUtf8, ignoreDiskError, utf8 } from "../../../../base/mod.ts";
import type { Context } from "../../context.ts";
import { splitWords } from "./words.ts";

const FILE = "history";
const LINES_MAX = 1_000;
const BYTES_MAX = 1024 * 1024;

/** Commands that may be saved in the history file, since they take no values or secrets. */
const KEPT = [
  ...["get", "list", "ls", "delete", "rm", "del", "watch", "export", "import"],
  ...["status", "keys", "help", "version"],
];

export class ShellHistory {
  /** The lines typed so far, the latest first. */
  lines: string[];
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
    this.lines = ignoreDiskError(() => this.#read()) ?? [];
  }

  /** Adds a line and updates the history file. Disk errors are ignored. */
  add(typed: string): void {
    const line = typed.trim();
    if (line === "" || line === this.lines[0]) return;
    this.lines = [line, ...this.lines].slice(0, LINES_MAX);
    if (mayKeep(line)) ignoreDiskError(() => this.#write());
  }

  #read(): string[] {
    const { stateDirectory: directory, ports: { disk } } = this.#context;
    if (directory === undefined) return [];
    const text = fromUtf8(disk.read(`${directory}/${FILE}`, BYTES_MAX));
    return text.ok ? text.value.split("\n").filter((line) => line !== "").reverse() : [];
  }

  /** Writes a new file that only the owner can read, and replaces the old one. */
  #write(): void {
    const { stateDirectory: directory, ports: { disk } } = this.#context;
    if (directory === undefined) return;
    const unfinished = `${directory}/${FILE}.new`;
    const kept = this.lines.filter(mayKeep).reverse();
    disk.makeDirectory(directory);
    disk.remove(unfinished);
    const file = disk.open(unfinished, "create");
    try {
      file.writeAt(0, utf8(kept.map((line) => `${line}\n`).join("")));
    } finally {
      file.close();
    }
    disk.rename(unfinished, `${directory}/${FILE}`);
  }
}

function mayKeep(line: string): boolean {
  const words = splitWords(line);
  if (!words.ok || line.includes("\n")) return false;
  const [command = "", ...rest] = words.value;
  return KEPT.includes(command) && !rest.some((word) => /^--token(=|$)/.test(word));
}
