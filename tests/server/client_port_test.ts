/** Renewing the certificate of the port for clients. */

import assert from "node:assert/strict";
import {
  type Address,
  err,
  type Network,
  ok,
  type Result,
  type TlsCredentials,
  type TlsNetwork,
} from "../../src/base/mod.ts";
import { ServerCertificate } from "../../src/server/server_certificate.ts";
import { ClientPort } from "../../src/server/client_port.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const ADDRESS: Address = { host: "127.0.0.1", port: 1 };
const DAY_MS = 86_400_000;
const FAULTY = "77";

/** A certificate that expires in so many days. */
function credentials(days: number, privateKey = "key"): TlsCredentials {
  return { certificate: String(days), privateKey };
}

async function opened(first: TlsCredentials) {
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const used: TlsCredentials[] = [];
  const tlsNetwork: TlsNetwork = {
    check: ({ certificate }) => {
      const atMs = clock.wallTime() + Number(certificate) * DAY_MS;
      return ok({ atMs, text: `in ${certificate} days` });
    },
    faults: (certificate, { hosts }) =>
      Promise.resolve(certificate === FAULTY ? [`not for ${hosts}`, "an authority"] : []),
    listen: (address, options) => {
      used.push(options.credentials);
      options.refused({ host: "stranger", port: 2 }, "no reason");
      return Promise.resolve({ address, use: (next) => used.push(next), close: () => {} });
    },
  };
  const files: { now: Result<TlsCredentials, string> } = { now: ok(first) };
  const port = new ClientPort({
    ports: {
      clock: new VirtualClock(),
      tlsNetwork,
      network: { listen: () => assert.fail() } as unknown as Network,
    },
    log,
    connectionsMax: 10,
    tls: { credentials: first, clientsCertified: false },
  });
  const counters = { open: 0, handshakesFailed: 0, certificateEndsAtMs: null as number | null };
  await port.listen(ADDRESS, () => {}, counters);
  const tls = { credentials: first, source: () => files.now };
  const certificate = await ServerCertificate.open({
    hosts: ["host1"],
    ports: { clock, tlsNetwork },
    log,
    tls,
    counters,
    listener: port,
  });
  const said = () => log.lines.splice(0).map(({ level, event }) => `${level} ${event}`);
  return { certificate, files, used, counters, clock, said };
}

Deno.test("ClientPort counts refused connections, and logs them at debug level only", async () => {
  const { counters, said } = await opened(credentials(90));
  assert.equal(counters.handshakesFailed, 1);
  assert.deepEqual(said(), ["debug client refused", "info certificate in use"]);
});

Deno.test("ServerCertificate uses a changed certificate, once", async () => {
  const { certificate, files, used, counters, clock, said } = await opened(credentials(90));
  said();
  await certificate.reload();
  assert.equal(used.length, 1);
  files.now = ok(credentials(90, "another key"));
  await certificate.reload();
  await certificate.reload();
  files.now = ok(credentials(120));
  await certificate.reload();
  assert.deepEqual(used.slice(1), [credentials(90, "another key"), credentials(120)]);
  assert.equal(counters.certificateEndsAtMs, clock.wallTime() + 120 * DAY_MS);
  assert.deepEqual(said(), ["info certificate in use", "info certificate in use"]);
});

Deno.test("ServerCertificate keeps its certificate if the new files are not valid, and logs the reason", async () => {
  const { certificate, files, used, said } = await opened(credentials(90));
  said();
  files.now = err("the private key does not match the certificate");
  await certificate.reload();
  assert.equal(used.length, 1);
  assert.deepEqual(said(), ["error certificate not reloaded"]);
});

Deno.test("ServerCertificate warns of a certificate that expires soon or has expired", async () => {
  const { certificate, files, said } = await opened(credentials(13));
  assert.deepEqual(said().slice(1), ["warn the certificate for clients expires soon"]);
  files.now = ok(credentials(-1));
  await certificate.reload();
  assert.deepEqual(said(), ["warn the certificate for clients has expired"]);
});

Deno.test("ServerCertificate warns of each fault at the start and after a change, and goes on", async () => {
  const faulty = credentials(Number(FAULTY));
  const { certificate, files, used, said } = await opened(faulty);
  const warned = [
    "info certificate in use",
    ...Array(2).fill("warn clients may refuse the certificate"),
  ];
  assert.deepEqual(said().slice(1), warned);
  files.now = ok({ ...faulty, privateKey: "another key" });
  await certificate.reload();
  await certificate.reload();
  assert.deepEqual([said(), used.length], [warned, 2]);
});
