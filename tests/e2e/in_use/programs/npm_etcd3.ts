/** Writes, watches, and keeps a lease and a lock with npm's etcd3. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import process from "node:process";
import { Etcd3, EtcdLockFailedError } from "etcd3";
import { pause } from "../../../support/wait.ts";
import {
  CALL_MS,
  Deliveries,
  ENDPOINTS,
  INSTANCE,
  ok,
  QUIET_MS,
  repeat,
  report,
  ROUND_MS,
} from "./report.ts";

const TTL_SECONDS = 15;
const password = readFileSync("token", "utf8").trim();
const client = new Etcd3({
  hosts: ENDPOINTS,
  credentials: { rootCertificate: readFileSync("ca.pem") },
  ...password !== "" && { auth: { username: "token", password } },
  grpcOptions: { "grpc.keepalive_time_ms": 10_000, "grpc.keepalive_timeout_ms": CALL_MS },
  defaultCallOptions: ({ isStream }) => isStream ? {} : { deadline: Date.now() + CALL_MS },
}).namespace("etcd3/");

for (const everyMs of [ROUND_MS, QUIET_MS]) {
  const [key, deliveries] = [`${INSTANCE}/${everyMs}`, new Deliveries()];
  repeat(everyMs, async () => {
    deliveries.written(Number((await client.put(key).value(Date.now())).header.revision));
    ok("write");
  });
  repeat(ROUND_MS, async () => {
    deliveries.restart();
    const watcher = client.watch().key(key).watcher().on("data", ({ events }) => {
      for (const { kv } of events) deliveries.delivered(Number(kv.mod_revision));
      if (everyMs === ROUND_MS && events.length > 0) ok("watch");
    });
    await once(watcher, "end");
    throw new Error("the watch has ended");
  });
}

repeat(ROUND_MS, async () => {
  const lease = client.lease(TTL_SECONDS);
  const lost = once(lease, "lost");
  await lease.put(`${INSTANCE}/alive`).value("yes");
  report("lost", `the lease: ${await lost}`);
});

// This lock has no queue, and does not tell its holder when it is lost.
repeat(1_000, async () => {
  const lock = await client.lock("lock").ttl(TTL_SECONDS).acquire().catch((error) => {
    if (!(error instanceof EtcdLockFailedError)) throw error;
  });
  if (lock === undefined) return;
  process.once("SIGTERM", () => lock.release().finally(() => process.exit()));
  while (true) {
    const found = await client.get("lock").exec().catch((error) => report("error", error));
    if (found && found.kvs[0]?.lease !== await lock.leaseId()) return report("lost", "the lock");
    if (found) ok("lead");
    await pause(ROUND_MS);
  }
});
