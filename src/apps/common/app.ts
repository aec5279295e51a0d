/** What the libraries need of the app that calls them, so that they know no terminal. */

import type { SignalName } from "../../base/mod.ts";
import type { HostContext } from "../../server/host/mod.ts";

export type App = {
  readonly ports: HostContext["ports"];
  notice(text: string): void;
  warn(text: string): void;
  /** Calls `run` for each such signal until the returned function is called. */
  onSignal(name: SignalName, run: () => void): () => void;
};

/** The progress of a long task. */
export interface Progress {
  readonly items: number;
  readonly bytes: number;
  /** How many files are done, if there are several. */
  files: { readonly count: number; readonly total: number } | undefined;
  /** Counts an item. */
  add(bytes?: number): void;
  /** Counts bytes that belong to no item. */
  addBytes(bytes: number): void;
  /** Stops showing it, so that other output can follow. */
  clear(): void;
}

export function itemCountText(items: number): string {
  return items === 1 ? "1 item" : `${items} items`;
}
