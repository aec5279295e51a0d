/** Host names with several addresses, of which only some lead to the node. */

import assert from "node:assert/strict";
import { type Address, NetworkError } from "../../../../src/base/mod.ts";
import {
  dialFirstReachableAddress,
  resolveHost,
} from "../../../../src/server/platform/net/addresses.ts";

const refused = ({ host }: Address) =>
  Promise.reject(new NetworkError("refused", `${host}: nothing listens there`));

/** Each test uses its own name, because the next dial of a name starts at another address. */
function dialing(
  name: string,
  addresses: readonly string[],
  dialOne: (address: Address, timeoutMs: number) => Promise<string>,
  timeoutMs = 10_000,
): Promise<string> {
  return dialFirstReachableAddress(
    { host: name, port: 1 },
    timeoutMs,
    dialOne,
    () => Promise.resolve(addresses),
  );
}

for (
  const addresses of [["::1", "127.0.0.1"], ["127.0.0.1", "::1"], ["::1", "fe80::1", "10.0.0.1"]]
) {
  Deno.test(`dialFirstReachableAddress() finds the one of ${addresses} that answers`, async () => {
    const name = `first-${addresses[0]?.length}-of-${addresses.length}`;
    for (const [at, good] of addresses.entries()) {
      const connect = (one: Address) => one.host === good ? Promise.resolve(good) : refused(one);
      assert.equal(await dialing(`${name}-${at}`, addresses, connect), good);
    }
  });
}

Deno.test("dialFirstReachableAddress() leaves time for other addresses when one does not answer", async () => {
  const connect = ({ host }: Address, timeoutMs: number) =>
    host === "::1"
      ? new Promise<string>((_, reject) => {
        setTimeout(() => reject(new NetworkError("timeout", "no answer")), timeoutMs);
      })
      : Promise.resolve(host);
  assert.equal(await dialing("hangs", ["::1", "127.0.0.1"], connect, 2_000), "127.0.0.1");
});

Deno.test("dialFirstReachableAddress() starts after the address that accepted last, which may be another program", async () => {
  const connect = ({ host }: Address) => Promise.resolve(host);
  const seen = [];
  for (let i = 0; i < 3; i++) seen.push(await dialing("accepts", ["::1", "127.0.0.1"], connect));
  assert.deepEqual(seen, ["::1", "127.0.0.1", "::1"]);
});

Deno.test("dialFirstReachableAddress() reports why each address failed", async () => {
  await assert.rejects(
    dialing("dead", ["::1", "127.0.0.1"], refused),
    new NetworkError(
      "refused",
      "::1: nothing listens there; 127.0.0.1: nothing listens there",
    ),
  );
});

Deno.test("dialFirstReachableAddress() reports an unknown name, and keeps its time limit", async () => {
  const at = { host: "no.such.name.invalid", port: 1 };
  const unknown = new NetworkError("unreachable", "no address is known for it");
  await assert.rejects(
    dialFirstReachableAddress(at, 10_000, refused, () => Promise.reject(unknown)),
    unknown,
  );
  const silent = () => new Promise<never>(() => {});
  await assert.rejects(dialFirstReachableAddress(at, 20, refused, silent), { code: "timeout" });
});

Deno.test("resolveHost() shares a running lookup, and keeps no result", async () => {
  const first = resolveHost("localhost");
  assert.equal(resolveHost("localhost"), first);
  const found = await first;
  const again = await resolveHost("localhost");
  assert.notEqual(again, found);
  assert.deepEqual(again, found);
});
