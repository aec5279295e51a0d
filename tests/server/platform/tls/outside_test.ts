/** Stores for backups by HTTPS, with the authorities of the user or the public ones. */

import assert from "node:assert/strict";
import { type BackupStore, openStore } from "../../../../src/storage/backup/mod.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { nativeHash, s3FetchAndEnvironment } from "../../../../src/server/platform/mod.ts";
import { content, MIB } from "../../../storage/backup/places.ts";
import { Authority, LOCAL_NAMES, type Pair } from "../../../support/certificates.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

type Given = {
  /** Absent: the store does not use TLS. */
  readonly pair?: Pair;
  /** The content of `AWS_CA_BUNDLE`. Null: its file is missing. */
  readonly bundle?: string | null;
};

/** Its clock stands still, so a request that is to be repeated never ends. */
async function withStore({ pair, bundle }: Given, run: (store: BackupStore) => Promise<unknown>) {
  const objects = new ObjectStore("shop");
  const tls = pair && { cert: pair.certificate, key: pair.privateKey };
  const address = { hostname: "127.0.0.1", port: 0, onListen: () => {} };
  const server = Deno.serve({ ...address, ...tls }, (request) => objects.handle(request));
  const clock = new VirtualClock();
  const disk = new MemoryDisk(clock);
  if (bundle) disk.open("/ca.pem", "create").writeAt(0, utf8(bundle));
  const variables = {
    ...objects.variables(`https://127.0.0.1:${server.addr.port}`),
    ...bundle !== undefined && { AWS_CA_BUNDLE: "/ca.pem" },
  };
  try {
    await run(
      openStore(
        { kind: "s3", bucket: "shop", key: "a" },
        {
          ports: { clock, disk, hash: nativeHash() },
          settings: {},
          outside: {
            ...s3FetchAndEnvironment(),
            variables,
            home: undefined,
            fetchRoleKeys: () => assert.fail("there is no role"),
          },
        },
      ),
    );
  } finally {
    await server.shutdown();
  }
}

const authority = await Authority.make("CN=store authority");
const wish = { subject: "CN=store", names: LOCAL_NAMES };
const pair = await authority.issue(wish);
/** HTTP clients stay open, because a program uses them until it ends. */
const OPTIONS = { sanitizeResources: false };

Deno.test("a store is trusted by AWS_CA_BUNDLE, also as Windows saves it", OPTIONS, async () => {
  const bundle = `\ufeff${authority.certificate.replaceAll("\n", "\r\n")}`;
  await withStore({ pair, bundle }, async (store) => {
    await store.write("f", content(6 * MIB));
    assert.deepEqual(await store.list(), ["f"]);
  });
});

Deno.test("what is wrong with TLS is said at once, with its cure", OPTIONS, async () => {
  const bundle = authority.certificate;
  const namesake = await Authority.make("CN=store authority");
  const marked = await authority.issue({ ...wish, isAuthority: true });
  const elsewhere = await authority.issue({ ...wish, names: [{ type: "dns", value: "a.test" }] });
  const cases: [Given, RegExp][] = [
    [{ pair }, /is not from a trusted CA: set AWS_CA_BUNDLE/],
    [{ pair, bundle: namesake.certificate }, /is not from a trusted CA/],
    [
      { pair: marked, bundle: marked.certificate },
      /is marked as a certificate authority .*CA:FALSE/,
    ],
    [{ pair: elsewhere, bundle }, /does not have this host in its subjectAltName/],
    [{ pair: await authority.issue({ ...wish, days: -1 }), bundle }, /is not valid at this time/],
    [{ pair, bundle: null }, /the certificates in \/ca\.pem \(AWS_CA_BUNDLE\) cannot be used/],
    [{ pair, bundle: pair.privateKey }, /contains no certificate in PEM format, but a PRIVATE KEY/],
    [{}, /does not use TLS: check whether the endpoint needs http:/],
  ];
  for (const [given, says] of cases) {
    await withStore(given, (store) => assert.rejects(store.list(), says));
  }
});
