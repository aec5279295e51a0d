/** The timer of fixed rates. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { beats } from "../../bench/load/metronome.ts";
import { until } from "../support/wait.ts";

const THREADS = "/proc/self/task";

function workerThreads(): string[] {
  return readdirSync(THREADS).filter((id) => {
    try {
      return readFileSync(`${THREADS}/${id}/comm`, "utf8").startsWith("worker");
    } catch {
      return false; // it has just ended
    }
  });
}

Deno.test({
  name: "the thread ends after the last beat, so that it takes no time from later rounds",
  ignore: !existsSync(THREADS),
  fn: async () => {
    const before = workerThreads();
    let started: string[] = [];
    await beats(() => {
      started = workerThreads().filter((id) => !before.includes(id));
      return false;
    });
    assert.notEqual(started.length, 0);
    await until("the thread ends", () => !workerThreads().some((id) => started.includes(id)));
  },
});
