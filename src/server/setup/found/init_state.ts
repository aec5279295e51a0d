/** What `keva init` remembers in the data directory, so that a repetition changes nothing. */

import { CommandError } from "../../../base/mod.ts";
import type { Moment } from "../../../model/mod.ts";
import { type HostContext, readTextFile, writeTextFile } from "../../host/mod.ts";

export type PrintedInvitation = {
  readonly text: string;
  readonly expiresMs: number;
  /** The node's addresses when the invitation was made. It is useless once they change. */
  readonly location: string;
};

/** The flags that say what to restore. */
export type InitSource = {
  readonly from?: string | undefined;
  readonly afterRevision?: number | undefined;
  readonly at?: Moment | undefined;
  readonly clusterId?: string | undefined;
};

export type InitState = InitSource & {
  /** What was restored, as a sentence. */
  readonly restored?: string;
  readonly join?: PrintedInvitation | undefined;
  readonly login?: PrintedInvitation | undefined;
  /** The invitation for nodes was used or withdrawn. */
  readonly isJoiningOver?: boolean;
  /** The cluster has had an administrator. */
  readonly isHandedOver?: boolean;
};

/** Undefined if `keva init` has not made this directory. */
export function readInitState(context: HostContext, directory: string): InitState | undefined {
  const text = readTextFile(context, pathIn(directory));
  try {
    return text === undefined ? undefined : { ...JSON.parse(text) };
  } catch {
    throw new CommandError(
      `${pathIn(directory)} is damaged; "keva serve" starts the node without it`,
    );
  }
}

export function writeInitState(
  context: HostContext,
  directory: string,
  state: InitState,
): Promise<void> {
  return writeTextFile(context, pathIn(directory), `${JSON.stringify(state)}\n`);
}

function pathIn(directory: string): string {
  return `${directory}/init.json`;
}
