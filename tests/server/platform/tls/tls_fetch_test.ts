/** KevaClient with TLS and real listeners. Each error is one clear sentence. */

import assert from "node:assert/strict";
import { type HttpServer, serveHttp } from "../../../../src/api/mod.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { KevaClient, KevaError } from "../../../../src/client/mod.ts";
import { tlsFailure } from "../../../../src/client/transport/tls_failure.ts";
import { network, systemClock, tlsFetch, tlsNetwork } from "../../../../src/server/platform/mod.ts";
import { Service } from "../../../../src/api/service/mod.ts";
import { Authority, LOCAL_NAMES, type Pair } from "../../../support/certificates.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";

const [ours, theirs] = [await Authority.make("CN=ours"), await Authority.make("CN=theirs")];
const named = { subject: "CN=server", names: LOCAL_NAMES };
const server = await ours.issue(named);
const web = await ours.issue({ subject: "CN=web" });

type Trust = { readonly authority?: Authority; readonly own?: Pair };

function fetchOf({ authority, own }: Trust): typeof fetch {
  const made = tlsFetch({ authorities: authority?.certificate, own });
  assert.ok(made.ok, JSON.stringify(made));
  return made.value;
}

/** A server with these credentials, or without TLS. */
async function serving(
  pair: Pair | null,
  clientsCertified: boolean,
  run: (server: HttpServer) => Promise<void>,
): Promise<void> {
  const clock = systemClock();
  const credentials = { ...pair ?? server, clientAuthorities: ours.certificate };
  const http = await serveHttp({
    hosts: [],
    network: pair === null ? network : {
      listen: (address, accept) =>
        tlsNetwork.listen(address, { credentials, clientsCertified, accept, refused: () => {} }),
    },
    clock,
    log: new MemoryLog(),
    service: new Service({ replica: new FakeReplica(), clock }),
    address: { host: "127.0.0.1", port: 0 },
  });
  try {
    await run(http);
  } finally {
    http.close();
  }
}

/** The HTTP client of `fetch` stays open, because a program uses it until it ends. */
function test(name: string, fn: () => Promise<void>): void {
  Deno.test({ name: `KevaClient by TLS ${name}`, fn, sanitizeResources: false });
}

test("reads and writes, with a certificate and without", async () => {
  for (const clientsCertified of [false, true]) {
    await serving(server, clientsCertified, async ({ address: { port } }) => {
      const endpoints = [`https://localhost:${port}`];
      const trust = { authority: ours, ...clientsCertified && { own: web } };
      const keva = new KevaClient({ endpoints, fetch: fetchOf(trust) });
      const value = new Uint8Array(300_000).fill(7);
      await keva.put("key", value);
      assert.deepEqual((await keva.get("key"))?.value, value);
      await keva.close();
    });
  }
});

type Case = {
  readonly says: string;
  readonly next: RegExp;
  readonly pair?: Pair | null;
  readonly clientsCertified?: boolean;
  readonly trust?: Trust;
  readonly scheme?: string;
};

const CASES: Record<string, Case> = {
  "an authority that is not trusted": {
    says: "the certificate of HERE is not signed by a trusted CA",
    next: /--cacert.*still joining/,
    trust: { authority: theirs },
  },
  "no trusted authority at all": {
    says: "the certificate of HERE is not signed by a trusted CA",
    next: /--cacert/,
    trust: {},
  },
  "another name": {
    says: "the certificate of HERE is not valid for this name",
    next: /a name or address.*http\.hosts/,
    pair: await ours.issue({ ...named, names: [{ type: "dns", value: "kv.example.com" }] }),
  },
  "no name at all": {
    says: "the certificate of HERE is not valid for this name",
    next: /a name or address/,
    pair: await ours.issue({ subject: "CN=localhost" }),
  },
  "a certificate that has ended": {
    says: "the certificate of HERE has expired",
    next: /Renew it/,
    pair: await ours.issue({ ...named, days: -1 }),
  },
  "the certificate of an authority": {
    says: "the certificate of HERE is not a server certificate",
    next: /with its name/,
    pair: ours,
  },
  "a missing certificate of the client": {
    says: "HERE requires a client certificate",
    next: /--cert and --key/,
    clientsCertified: true,
  },
  "a port without TLS": {
    says: "HERE does not speak TLS",
    next: /Write http:\/\/localhost:\d+/,
    pair: null,
  },
  "a port with TLS, asked without": {
    says: "HERE does not speak plain HTTP",
    next: /Write https:\/\/localhost:\d+/,
    scheme: "http",
  },
};

for (const [name, one] of Object.entries(CASES)) {
  test(`tells ${name}, and that nothing has happened`, async () => {
    const { pair = server, clientsCertified = false, trust = { authority: ours } } = one;
    await serving(pair, clientsCertified, async ({ address: { port } }) => {
      const keva = new KevaClient({
        endpoints: [`${one.scheme ?? "https"}://localhost:${port}`],
        fetch: fetchOf(trust),
        discover: false,
      });
      const error = await keva.put("key", utf8("value")).then(() => null, (reason) => reason);
      assert.ok(error instanceof KevaError, String(error));
      assert.equal(error.message, one.says.replace("HERE", `localhost:${port}`));
      assert.deepEqual([error.code, error.effect], ["tlsFailed", "none"]);
      assert.match(error.next, one.next);
    });
  });
}

test("does not claim to know what became of a request with a certificate that is bad", async () => {
  await serving(server, true, async ({ address: { port } }) => {
    const keva = new KevaClient({
      endpoints: [`https://localhost:${port}`],
      fetch: fetchOf({ authority: ours, own: theirs }),
      discover: false,
      timeoutMs: 2_000,
    });
    const error = await keva.put("key", "value").then(() => null, (reason) => reason);
    assert.ok(error instanceof KevaError, String(error));
    assert.deepEqual([error.code, error.effect], ["connectionLost", "unknown"]);
    assert.match(
      error.message,
      /perhaps the node does not accept the client certificate, .* revocation$/,
    );
  });
});

Deno.test("tlsFetch() reports which certificate or key is wrong", () => {
  const complaint = (trust: Parameters<typeof tlsFetch>[0]) => {
    const made = tlsFetch(trust);
    return made.ok ? null : made.error;
  };
  assert.equal(
    complaint({ authorities: "junk" }),
    "the CA: it contains no certificate in PEM format",
  );
  assert.equal(
    complaint({ own: { certificate: web.certificate, privateKey: server.privateKey } }),
    "the certificate of this client: the private key does not match the certificate",
  );
});

Deno.test("tlsFetch() starts no work that outlasts it", async () => {
  const script = `
    import { tlsFetch } from "${
      import.meta.resolve("../../../../src/server/platform/tls/tls_fetch.ts")
    }";
    crypto.subtle.generateKey = async () => console.log("makes a key");
    Object.defineProperty(navigator, "hardwareConcurrency", { value: 2 });
    console.log(String(tlsFetch({}).ok));`;
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", script] }).output();
  assert.equal(new TextDecoder().decode(stdout), "true\n");
});

Deno.test("if Node refuses a certificate for an IPv6 address, its version is a suspect", () => {
  const cause = { code: "ERR_TLS_CERT_ALTNAME_INVALID" };
  const advice = (host: string) =>
    tlsFailure({ scheme: "https", host, port: 380 }, new TypeError("fetch failed", { cause }))
      ?.next;
  assert.match(advice("::1") ?? "", /^Update Node.*http\.hosts/);
  assert.doesNotMatch(advice("127.0.0.1") ?? "", /Node/);
});
