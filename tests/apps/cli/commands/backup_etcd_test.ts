/** keva backup-etcd without an etcd: its arguments, endpoints that fail, and the limits of leases. */

import assert from "node:assert/strict";
import type { EtcdItem } from "../../../../src/api/mod.ts";
import { encodeImportAsBackup } from "../../../../src/storage/backup/mod.ts";
import { type Connection, limits, NetworkError, ok, utf8 } from "../../../../src/base/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import { EtcdReader, type EtcdReaderOptions } from "../../../../src/apps/backups/etcd_data.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { loadBackup } from "../../../support/load_backup.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { keva, world } from "../fake_context.ts";

const hash = nativeHash();
const header = { cluster_id: 1n, member_id: 1n, revision: 50, raft_term: 1 };

function item(key: string, more: Partial<EtcdItem> = {}): EtcdItem {
  const counts = { create_revision: 7, mod_revision: 7, version: 1 };
  return { key: utf8(key), value: utf8("v"), lease: 0n, ...counts, ...more };
}

/** Reads `items`, and leases with these remaining seconds. */
async function read(items: readonly EtcdItem[], leases: ReadonlyMap<bigint, number>) {
  let sent = 0;
  const etcd: EtcdReaderOptions["etcd"] = {
    range: ({ limit = 0 }) => {
      const kvs = items.slice(sent, sent += limit);
      return Promise.resolve(ok({ header, kvs, more: sent < items.length, count: items.length }));
    },
    leases: () => Promise.resolve(ok({ header, leases: [...leases.keys()].map((ID) => ({ ID })) })),
    timeToLive: (ID) =>
      Promise.resolve(ok({ header, ID, TTL: leases.get(ID) ?? -1, grantedTTL: 60, keys: [] })),
  };
  const { signal } = new AbortController();
  const reader = new EtcdReader({ etcd, clock: new VirtualClock(), counter: { add() {} }, signal });
  const chunks: Uint8Array[] = [];
  for await (const chunk of encodeImportAsBackup(hash, await reader.open())) {
    chunks.push(chunk.slice());
  }
  const source = { path: "a.snap", chunks: ReadableStream.from(chunks) };
  return { reader, ...valueOf(await loadBackup(source, { hash, pause: () => Promise.resolve() })) };
}

Deno.test("backup-etcd keeps the counts of items, and ends the leases that etcd has ended", async () => {
  const items = [
    item("a", { mod_revision: 9, version: 3, lease: 1n }),
    ...Array.from({ length: 40 }, (_, at) => item(`b${at}`, { lease: 2n })),
    item("c", { lease: 3n }),
  ];
  const { reader, state, head } = await read(items, new Map([[1n, 20], [2n, -1]]));
  assert.deepEqual([head.level, state.level, state.applied, state.compacted], [4, 4, 50, 50]);
  const a = state.find(utf8("a"));
  assert.deepEqual([a?.created, a?.revision, a?.version, a?.lease], [7, 9, 3, 1n]);
  assert.deepEqual(state.leases.get(1n), {
    id: 1n,
    ttlMs: 60_000,
    expiresMs: state.timeMs + 21_000,
  });
  assert.deepEqual([...state.leases.due(state.timeMs)].map(({ id }) => id), [2n, 3n]);
  assert.deepEqual([state.size, state.leases.itemCount(2n), reader.endedLeases], [42, 40, 2]);
});

Deno.test("backup-etcd refuses more leases, or keys of a lease, than Keva allows", async () => {
  const leased = (length: number) =>
    Array.from({ length }, (_, at) => item(`${at}`, { lease: 26n }));
  const one = new Map([[26n, 20]]);
  assert.equal((await read(leased(limits.leaseItemsMax), one)).state.size, limits.leaseItemsMax);
  await assert.rejects(
    read(leased(limits.leaseItemsMax + 2), one),
    /try again\n10000: its lease 000000000000001a has more than 10000 keys$/,
  );
  const many = Array.from(
    { length: limits.leasesMax + 1 },
    (_, at) => [BigInt(at + 1), 9] as const,
  );
  await assert.rejects(read([], new Map(many)), /etcd has 100001 leases, and Keva allows 100000/);
});

Deno.test("backup-etcd refuses wrong arguments before it connects", async () => {
  const cases: [string[], RegExp][] = [
    [["--user", "root:secret"], /can see a password in --user/],
    [["--user", "root"], /the user root needs a password/],
    [["--password-file", "a.txt"], /--password-file needs --user/],
    [["-e", "https://host1"], /https:\/\/host1:2379 needs --cacert/],
    [["-e", "unix://a.sock"], /is not an endpoint/],
  ];
  for (const [args, complaint] of cases) {
    const { exit, stderr } = await keva(["backup-etcd", "a.snap", ...args]);
    assert.equal(exit, 2, stderr);
    assert.match(stderr, complaint);
    assert.doesNotMatch(stderr, /secret/);
  }
});

Deno.test("backup-etcd says what is wrong with each endpoint", async () => {
  const args = ["backup-etcd", "/a.snap", "-e", "off,web:80,[::1]", "--timeout", "0.05"];
  const { context, stderr } = world({ args });
  const connection = (answer: string): Connection => ({
    remote: { host: "", port: 0 },
    read: (buffer) =>
      answer === ""
        ? new Promise(() => {})
        : Promise.resolve(new TextEncoder().encodeInto(answer, buffer).written),
    write: () => Promise.resolve(),
    closeWrite: () => Promise.resolve(),
    close: () => {},
  });
  const dial: typeof context.ports.network.dial = ({ host }) =>
    host === "off"
      ? Promise.reject(new NetworkError("refused", "off:2379: nothing listens there"))
      : Promise.resolve(connection(host === "::1" ? "" : "HTTP/1.1 400 Bad Request\r\n\r\n"));
  const network = { ...context.ports.network, dial };
  const ports = { ...context.ports, network, disk: new MemoryDisk(context.ports.clock) };
  assert.equal(await run({ ...context, ports }), 1);
  assert.deepEqual(stderr().split("\n").slice(1), [
    "keva: http://off:2379: nothing listens there",
    "keva: http://web:80: it does not speak gRPC",
    "keva: http://[::1]:2379: no answer within 0.05 s",
    "",
  ]);
});

Deno.test("a password goes to another machine without TLS only for an endpoint with http://", async () => {
  for (const [endpoint, isDialed] of [["far:2379", false], ["http://far:2379", true]] as const) {
    const disk = new MemoryDisk(new VirtualClock());
    disk.makeDirectory("/b");
    const args = ["backup-etcd", "/b/a.snap", "-e", endpoint, "--user", "root", "--timeout", "0.1"];
    const given = world({ args, disk, env: { ETCDCTL_PASSWORD: "secret" } });
    const { ports } = given.context;
    let dials = 0;
    const dial = () => (dials++, Promise.reject(new NetworkError("refused", "refused")));
    await run({ ...given.context, ports: { ...ports, network: { ...ports.network, dial } } });
    assert.deepEqual(
      [dials > 0, /the password would go to far:2379 without TLS/.test(given.stderr())],
      [isDialed, !isDialed],
      given.stderr(),
    );
  }
});
