/** `keva ca` with a node in this process, real certificates and real TLS. */

import assert from "node:assert/strict";
import type { KevaClient } from "../../../../src/mod.ts";
import { realPorts } from "../../../../src/server/platform/mod.ts";
import { decodeTrustStore, signCertificate } from "../../../../src/api/service/mod.ts";
import { readSideFile } from "../../../../src/storage/mod.ts";
import { issuedBy } from "../../../support/certificates.ts";
import { valueOf } from "../../../support/value_of.ts";
import { until } from "../../../support/wait.ts";
import type { Transcript } from "../fake_context.ts";
import { theirs, withSite } from "../secure_site.ts";

const ports = realPorts();

/** The client does not repeat this request, so it fails at once. */
async function assertCutOff(client: KevaClient): Promise<void> {
  await assert.rejects(
    client.finishUpgrade(),
    ({ code }) => code === "connectionLost" || code === "tlsFailed",
  );
}

Deno.test("keva ca shows the authority, and issues, lists and revokes certificates", () =>
  withSite(async ({ directory, keva, read, allow, issue, client }) => {
    await allow("web");
    assert.deepEqual(await keva("ca", "show"), { exit: 0, stdout: read("ca.pem"), stderr: "" });
    assert.equal((await keva("ca", "list")).stdout, "There are no client certificates.\n");
    await assert.rejects(client().get("k"), { code: "unauthenticated" });

    const web = await issue("web");
    assert.equal(Deno.statSync(`${directory}/web.pem`).mode! & 0o777, 0o600);
    await client(web).put("k", "v");
    const odd = '#Doe, "Zoë" \\';
    await assert.rejects(client(await issue(odd)).get("k"), /give #Doe%2C %22Zoë%22 \\ the/);
    assert.match(
      (await keva("ca", "list")).stdout,
      /^NAME +ID +AUTHORITY +EXPIRES\nweb +[0-9a-f]{16} +current +\d{4}-\d\d-\d\d\n#Doe/,
    );

    for (const wrong of [["role:web"], ["web", "--days", "0"], ["web", "--token", "wrong"]]) {
      assert.notEqual(
        (await keva("ca", "issue", ...wrong, "--out", `${directory}/web.pem`)).exit,
        0,
      );
    }
    assert.equal((await keva("ca", "issue", "lost", "--out", `${directory}/no/lost.pem`)).exit, 1);
    assert.equal(read("web.pem"), web.certificate);
    assert.match((await keva("ca", "revoke", "lost")).stderr, /No certificate has this name or id/);

    assert.match((await keva("ca", "revoke", "web")).stdout, /^revoked web \([0-9a-f]{16}\)\n$/);
    await assertCutOff(client(web));
  }));

Deno.test("a rotation keeps old and new clients, and its finish ends only the old ones", () =>
  withSite(async ({ keva, read, allow, issue, client, watch, node }) => {
    await allow("web");
    const [before, oldWeb] = [read("ca.pem"), await issue("web")];
    assert.match((await keva("ca", "rotate")).stdout, /^The new CA is [0-9a-f]{16}\./);
    assert.match((await keva("ca", "rotate")).stdout, /^A rotation is under way already/);
    const both = (await keva("ca", "show")).stdout;
    assert.ok(both.endsWith(before) && both !== before);
    await until("the new ca.pem", () => read("ca.pem") === both);
    const refused = await keva("ca", "rotate", "--finish");
    assert.match(`${refused.exit} ${refused.stderr}`, /^1 .*would be cut off: web\. .*--force/);

    const [after, newWeb] = [both.slice(0, -before.length), await issue("web")];
    await until(
      "the new certificate",
      () => client(newWeb, after).put("k", "v").catch(() => false),
    );
    for (const trusted of [before, after, both]) {
      for (const own of [oldWeb, newWeb]) await client(own, trusted).put("k", "v");
    }
    assert.match((await keva("ca", "list")).stdout, /web .* former .*\nweb .* current .*\nA rota/);

    const open = await watch(newWeb);
    assert.match(
      (await keva("ca", "rotate", "--finish")).stdout,
      /^revoked web \(\w+\)\nThe rotation is finished/,
    );
    await node.client().put("k", "after the finish");
    await open.receives("after the finish");
    await open.close();
    await client(newWeb, after).put("k", "v");
    await assertCutOff(client(oldWeb, after));
    await assert.rejects(client(newWeb, before).get("k"), /not signed by a trusted CA/);
    assert.match((await keva("ca", "rotate", "--finish")).stdout, /^No rotation is under way/);
    await until("ca.pem without the former authority", () => read("ca.pem") === after);
  }));

Deno.test("a profile follows a rotation, also beside the keva.toml of its cluster", () =>
  withSite(async ({ directory, keva, user, read, allow }) => {
    await allow("ann");
    const here = { KEVA_CONFIG_FILE: `${directory}/keva.toml` };
    const succeeds = async (running: Promise<Transcript>) => {
      const { exit, stdout, stderr } = await running;
      assert.equal(exit, 0, stderr);
      return stdout;
    };
    await succeeds(user({}, "login", await succeeds(keva("token", "invite", "ann"))));
    await succeeds(user(here, "ca", "rotate"));
    const both = await succeeds(user(here, "ca", "show"));
    await until("the new ca.pem", () => read("ca.pem") === both);
    await succeeds(user(here, "put", "k", "v"));
    await until("an updated profile", async () => {
      await succeeds(user({}, "get", "k"));
      return read("user/profiles/keva.pem") === both;
    });
    await succeeds(user({}, "ca", "rotate", "--finish"));
    for (const env of [{}, here]) await succeeds(user(env, "get", "k"));
  }));

Deno.test("a revocation ends the watch of that certificate, and of no other", () =>
  withSite(async ({ keva, allow, issue, watch, node }) => {
    await allow("web", "ci", "other");
    const other = await theirs.issue({ subject: "CN=other" });
    const [web, ...kept] = await Promise.all(
      [await issue("web"), await issue("ci"), other].map(watch),
    );
    await keva("ca", "revoke", "web");
    await node.client().put("k", "secret");
    await assert.rejects(web?.receives("secret") as Promise<void>);
    for (const one of kept) {
      await one.receives("secret");
      await one.close();
    }
  }, true));

for (const hasClientCa of [false, true]) {
  const setting = hasClientCa ? "with" : "without";
  Deno.test(`what the key signs outside of the cluster is refused, ${setting} client_ca`, () =>
    withSite(async ({ directory, allow, client }) => {
      await allow("web");
      const copy = valueOf(readSideFile({ ...ports, path: directory }, "authority"));
      const { authority } = valueOf(decodeTrustStore(copy as Uint8Array));
      const signed = async (purpose: "server" | "client" | "authority") => {
        const { publicKey, privateKey } = await ports.certificateSigner.newKey();
        const wanted = { purpose, name: "theirs", publicKey, hosts: ["localhost"], ttlMs: 1e9 };
        return { ...valueOf(await signCertificate(ports, authority, wanted)), privateKey };
      };
      await assertCutOff(client(await signed("server")));
      await assertCutOff(client(await signed("client")));
      const between = await signed("authority");
      const below = await issuedBy(between, "CN=theirs", { subject: "CN=web" });
      await assertCutOff(
        client({ ...below, certificate: below.certificate + between.certificate }),
      );

      const delegate = await theirs.delegate("CN=delegate");
      const web = await delegate.issue({ subject: "CN=web" });
      const foreign = client({ ...web, certificate: web.certificate + delegate.certificate });
      await (hasClientCa ? foreign.put("k", "v") : assertCutOff(foreign));
    }, hasClientCa));
}

Deno.test("--out says that it has replaced a link, and not its target", () =>
  withSite(async ({ directory, keva, read }) => {
    const save = async () => (await keva("ca", "show", "--out", `${directory}/link`)).stderr;
    Deno.writeTextFileSync(`${directory}/target`, "old");
    Deno.symlinkSync("target", `${directory}/link`);
    assert.match(await save(), /was a link to .*target, which is unchanged/);
    assert.deepEqual([await save(), read("target")], ["", "old"]);
  }));

Deno.test("keva doctor reminds of a rotation until it is finished", () =>
  withSite(async ({ keva }) => {
    assert.match((await keva("ca", "rotate")).stdout, /load balancers too, and reload them/);
    assert.match((await keva("doctor")).stdout, /rotation of the CA is not finished/);
    await keva("ca", "rotate", "--finish");
    assert.doesNotMatch((await keva("doctor")).stdout, /rotation/);
  }));
