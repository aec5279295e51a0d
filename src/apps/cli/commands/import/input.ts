/** What an import is asked to read. */

import type { Context } from "../../context.ts";
import type { ConnectOptions } from "../../connect/connect.ts";
import { type Format, formatOfFile, type ItemEncoding, resolvePath } from "../../../formats/mod.ts";
import { appOf } from "../../io/app.ts";
import type { ReachFlags } from "../../io/prefix_reach.ts";

export type ImportOptions = ConnectOptions & ReachFlags & {
  /** Undefined: standard input. */
  readonly file: string | undefined;
  readonly prefix?: string | undefined;
  readonly from?: string | undefined;
  readonly format?: Format | undefined;
  readonly dryRun?: true | undefined;
  readonly values?: true | undefined;
  readonly prune?: true | undefined;
  readonly hidden?: true | undefined;
  readonly inParts?: true | undefined;
  readonly lossy?: true | undefined;
  readonly numberedLists?: true | undefined;
  readonly document?: number | undefined;
  readonly parallel: number;
  readonly encoding?: ItemEncoding | undefined;
};

export function formatAt(context: Context, file: string | undefined): Format | undefined {
  if (file === undefined) return undefined;
  return resolvePath(appOf(context), file)?.kind === "directory" ? "dir" : formatOfFile(file);
}

/** An empty file is what a failed command leaves behind, so its import must not succeed. */
export function emptyInputText(file: string | undefined): string {
  return `${file ?? "the input"} has no keys`;
}
