/** A cluster that encrypts its backups does so for every command, and after a restore. */

import assert from "node:assert/strict";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { latin1Text } from "../../../../src/base/mod.ts";
import type { Context } from "../../../../src/apps/cli/mod.ts";
import { until } from "../../../support/wait.ts";
import { keva } from "../fake_context.ts";
import { machine, type Running, Site, writeFile } from "../machines.ts";

const key = await generateX25519Identity();
const recipient = await identityToRecipient(key);
const ENCRYPTED = /^age-encryption/;

Deno.test("backup and recover encrypt like the cluster, also after a restore without settings", async () => {
  await using site = new Site();
  const host = machine(1);
  const { disk } = host;
  writeFile(disk, "/key", key);
  const started = async (...flags: string[]) => {
    const command = site.start(host, "init", "--nodes", "1", ...flags);
    await command.line(/keva token invite|keva login/);
    return command;
  };
  const backup = (node: Running, directory: string, ...args: string[]) => {
    const fetch: Context["fetch"] = (input, init) => node.node.fetch(input, init);
    const token = latin1Text(disk.read(`${directory}/operator.token`, 1e3)).trim();
    return keva(["backup", ...args], { disk, cluster: { fetch }, env: { KEVA_TOKEN: token } });
  };
  const assertEncrypted = async (path: string) => {
    assert.match(latin1Text(disk.read(`${path}.age`, 1e7)), ENCRYPTED);
    const print = ["backup", "print", `${path}.age`, "--age-identity", "/key"];
    assert.deepEqual(
      [disk.exists(path), /secret/.test((await keva(print, { disk })).stdout)],
      [false, true],
    );
  };

  const old = await started("-w", "/old", "--set", `backup.age_recipients=${recipient}`);
  await old.client.put("password", "secret");
  assert.equal((await backup(old, "/old", "/a.snap")).stderr, "");
  await assertEncrypted("/a.snap");
  disk.makeDirectory("/own");
  await backup(old, "/old", "/own/a.snap");
  const verify = () => keva(["backup", "verify", "/own"], { disk });
  assert.equal((await verify()).stdout, "a.snap.age matches its checksum file.\n");
  const start = disk.read("/own/a.snap.age", 1e7).slice(0, 500);
  disk.remove("/own/a.snap.age");
  writeFile(disk, "/own/a.snap.age", start);
  assert.match((await verify()).stderr, /a.snap.age is damaged/);
  assert.match((await backup(old, "/old", "-")).stdout, ENCRYPTED);
  assert.match((await backup(old, "/old", "-", "--clear-text")).stdout, /^KEVA/);
  const authorization = `Bearer ${latin1Text(disk.read("/old/operator.token", 1e3)).trim()}`;
  const unasked = await old.node.fetch("http://localhost/v1/backup", {
    headers: { authorization },
  });
  assert.match(await unasked.text(), /^\{.*encrypts/);
  await old.stop();
  await site.run(host, ["recover", "/old", "--to", "/r.snap", "--cluster-name", "keva"]);
  await assertEncrypted("/r.snap");

  disk.makeDirectory("/place");
  const from = ["--from", "/a.snap.age", "--age-identity", "/key", "--set", "backup.to=/place"];
  const restored = await started("-w", "/new", ...from);
  await backup(restored, "/new", "/b.snap");
  await assertEncrypted("/b.snap");
  const isBackup = (name: string) => /\.snap(\.age)?$/.test(name);
  assert.match(await until("a backup", () => disk.list("/place").find(isBackup)), /\.age$/);
});
