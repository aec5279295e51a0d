/** Runs sequences on one etcd and one cluster of Keva, and prints a `Report`. Runs in Node. */

import process from "node:process";
import { SeededRandom } from "../../support/seeded_random.ts";
import { Client } from "./client.ts";
import { type Fault, FAULTS } from "./faults.ts";
import { Revisions } from "./revisions.ts";
import { EVERYTHING, Sequence } from "./sequence.ts";
import { awaitBoth, Difference, Stores, type Tally } from "./stores.ts";

export type Job = {
  readonly etcd: string;
  readonly keva: readonly string[];
  readonly seed: number;
  readonly calls: number;
  readonly fault?: Fault;
};

export type Report = {
  readonly calls: number;
  readonly tally: Tally;
  readonly difference?: string;
};

const SEQUENCE_CALLS = 250;

const job: Job = JSON.parse(process.argv[2] as string);
const etcd = new Client(job.etcd);
const keva = job.keva.map((endpoint) =>
  new Client(endpoint, job.fault && FAULTS[job.fault].change)
);
const random = new SeededRandom(job.seed);
const stores = new Stores({ etcd, keva, random, revisions: await firstRevisions() });
let difference: string | undefined;
try {
  while (stores.calls < job.calls) await new Sequence(stores, random).run(SEQUENCE_CALLS);
} catch (error) {
  if (!(error instanceof Difference)) throw error;
  difference = error.message;
}
const report = { calls: stores.calls, tally: stores.tally, difference };
process.stdout.write(JSON.stringify(report), () => process.exit(0));

/** New stores are taken as they are. What an earlier run has left is removed, with its history. */
async function firstRevisions(): Promise<Revisions> {
  const clients = { etcd, keva: new Client(job.keva[0] as string) };
  const isNew = (await etcd.grpc("Range", EVERYTHING)).body.header.revision === "1";
  const revisions = new Revisions(
    await awaitBoth(async (side) => {
      const client = clients[side];
      if (isNew) return Number((await client.grpc("Range", EVERYTHING)).body.header.revision);
      for (const lease of (await client.grpc("LeaseLeases", {})).body.leases ?? []) {
        await client.grpc("LeaseRevoke", lease);
      }
      await client.grpc("DeleteRange", EVERYTHING);
      const { revision } = (await client.grpc("Put", { key: EVERYTHING.key })).body.header;
      await client.grpc("Compact", { revision });
      return Number(revision);
    }),
  );
  if (!isNew) revisions.compacted = revisions.first;
  return revisions;
}
