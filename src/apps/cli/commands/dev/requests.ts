/**
 * Commands such as `keva dev kill` reach the running `keva dev` by files in its data directory. So
 * only those who may change the data can send requests, and no further port is needed.
 */

import { CommandError, sleep, type Timer } from "../../../../base/mod.ts";
import { readTextFile, writeTextFile } from "../../../../server/host/mod.ts";
import type { Context } from "../../context.ts";
import { describeError } from "../../../common/mod.ts";

export type DevRequest =
  | { readonly kind: "add"; readonly isSpare: boolean }
  | { readonly kind: "remove" | "kill" | "start"; readonly node: string }
  | { readonly kind: "cut"; readonly node: string; readonly others: readonly string[] }
  | { readonly kind: "heal" };

type Answer = { readonly isDone: boolean; readonly text: string };

const POLL_MS = 100;
const REQUEST = ".order";

/** Sends a request to the running `keva dev`. Returns its answer, or throws if it failed. */
export async function sendDevRequest(
  context: Context,
  data: string,
  request: DevRequest,
): Promise<string> {
  const { disk, clock, random } = context.ports;
  const path = `${folderOf(data)}/${random.bytes(8).toHex()}`;
  assertRunning(context, data);
  await writeTextFile(context, path + REQUEST, JSON.stringify(request));
  while (true) {
    await sleep(clock, POLL_MS);
    const written = readTextFile(context, path);
    if (written === undefined) {
      assertRunning(context, data);
      continue;
    }
    disk.remove(path);
    const { isDone, text } = JSON.parse(written) as Answer;
    if (isDone) return text;
    throw new CommandError(text);
  }
}

/** Polls for request files and answers them, until the returned timer is cancelled. */
export function serveDevRequests(
  context: Context,
  data: string,
  carryOut: (request: DevRequest) => Promise<string>,
): Timer {
  const { disk, clock } = context.ports;
  const folder = folderOf(data);
  const lock = disk.lock(lockPath(data));
  if (!lock.ok) throw new CommandError(`another keva dev uses ${data}; choose one with --data`);
  for (const name of disk.list(folder)) disk.remove(`${folder}/${name}`); // for an earlier run
  const serve = async (path: string) => {
    const request = JSON.parse(readTextFile(context, path + REQUEST) ?? "");
    disk.remove(path + REQUEST);
    const answer: Answer = await carryOut(request).then(
      (text) => ({ isDone: true, text }),
      (error) => ({ isDone: false, text: describeError(error, false).text }),
    );
    await writeTextFile(context, path, JSON.stringify(answer));
  };
  const timer = clock.every(POLL_MS, () => {
    for (const name of disk.list(folder)) {
      if (name.endsWith(REQUEST)) void serve(`${folder}/${name.slice(0, -REQUEST.length)}`);
    }
  });
  return {
    cancel() {
      timer.cancel();
      lock.value.release();
    },
  };
}

function assertRunning({ ports: { disk } }: Context, data: string): void {
  const lock = disk.exists(lockPath(data)) ? disk.lock(lockPath(data)) : undefined;
  if (lock?.ok === false) return;
  lock?.value.release();
  throw new CommandError(
    `no "keva dev" runs with its data in ${data}; start it in another terminal, or use --data`,
  );
}

function folderOf(data: string): string {
  return `${data}/orders`;
}

function lockPath(data: string): string {
  return `${data}/LOCK`;
}
