/** Runs a node in virtual time with a bucket in memory, and counts the requests of one hour. */

import { setImmediate } from "node:timers/promises";
import { age } from "../../src/server/platform/mod.ts";
import { bucket } from "../../tests/storage/backup/places.ts";
import { ObjectStore } from "../../tests/support/object_store.ts";
import { SimCluster } from "../../tests/support/sim_cluster.ts";
import { VirtualClock } from "../../tests/support/virtual_clock.ts";

export type Plan = {
  readonly writesPerSecond: number;
  readonly recipients: readonly string[];
};

const HOUR_MS = 3_600_000;

/** Signatures and encryption run in other threads, for which virtual time has to wait. */
const computing = new Set<Promise<unknown>>();
for (const name of ["importKey", "sign", "digest", "deriveBits"] as const) {
  const real = crypto.subtle[name].bind(crypto.subtle) as (...args: unknown[]) => Promise<unknown>;
  const tracked = (...args: unknown[]) => {
    const result: Promise<unknown> = real(...args).finally(() => computing.delete(result));
    computing.add(result);
    return result;
  };
  Object.assign(crypto.subtle, { [name]: tracked });
}

/** `keep` is short, so that after 90 minutes as many files are deleted as are written. */
export async function countHour(
  { writesPerSecond, recipients }: Plan,
): Promise<Map<string, number>> {
  const [objects, clock] = [new ObjectStore("shop"), new VirtualClock()];
  objects.pageSize = 1_000;
  const backup = {
    store: bucket(objects, { where: "s3://shop", clock }),
    everyMs: HOUR_MS,
    keep: { allMs: HOUR_MS / 2, daysMs: 720 * HOUR_MS, monthsMs: 0 },
    isContinuous: true,
    age,
  };
  const cluster = await SimCluster.started({
    nodes: 1,
    clock,
    backup,
    recipients,
    electionTimeoutMs: 10_000,
  });
  // It would take most of the real time, and sends no request.
  await cluster.wait(cluster.node("n1").parts.scrubber.close());
  let written = 0;
  const run = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      for (let at = 0; at < writesPerSecond; at++) {
        void cluster.offer("n1", `key/${written++ % 1_000}`, String(written).padEnd(100), 5_000);
      }
      await clock.advance(1_000);
      while (computing.size > 0) {
        await Promise.allSettled(computing);
        await setImmediate();
        await clock.settle();
      }
    }
  };
  await run(5_400);
  const hour = count(objects);
  await run(3_600);
  return hour;
}

function count(objects: ObjectStore): Map<string, number> {
  const sums = new Map<string, number>();
  const add = (what: string, amount: number) => sums.set(what, (sums.get(what) ?? 0) + amount);
  objects.fault = async (request) => {
    const sentBytes = (await request.clone().bytes()).length;
    const response = await objects.serve(request);
    const kind = request.url.includes("list-type") ? "LIST" : request.method;
    add(`${kind} requests`, 1);
    if (kind === "DELETE") return response;
    if (/\.snap(\.age)?$/.test(new URL(request.url).pathname)) add(`${kind} full backups`, 1);
    else add(`${kind} other MB`, (sentBytes + (await response.clone().bytes()).length) / 1e6);
    return response;
  };
  return sums;
}
