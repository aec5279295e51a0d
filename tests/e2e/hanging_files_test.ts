/** Files outside of the data directory on a share that hangs: a FUSE server that is frozen. */

import assert from "node:assert/strict";
import { machineNeed, program, succeeds } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { keygen } from "./support/keys.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { printed, RunningProcess } from "./support/process.ts";
import { newCertificates, replaceFile } from "./support/tls.ts";
import { MOUNTS } from "./support/tmpfs.ts";

const needs = [
  MOUNTS,
  program("bindfs", "bindfs", "--version"),
  machineNeed("FUSE", () => succeeds("sh", "-c", "test -c /dev/fuse && : < /dev/fuse")),
];

/** Shows the directory `real` as `share`. Tests write into `real`, which never hangs. */
async function withShare(
  { directory: cwd }: Cluster,
  run: (share: { freeze(): void; thaw(): void }) => Promise<void>,
): Promise<void> {
  for (const name of ["real", "share"]) Deno.mkdirSync(`${cwd}/${name}`, { recursive: true });
  const args = ["-f", "-o", "attr_timeout=0,entry_timeout=0", "real", "share"];
  const server = new RunningProcess("bindfs", { args, cwd });
  try {
    await until("the share", () => Deno.statSync(`${cwd}/share`).dev !== Deno.statSync(cwd).dev);
    await run({ freeze: () => server.signal("SIGSTOP"), thaw: () => server.signal("SIGCONT") });
  } finally {
    await server.kill();
    await printed("umount", { args: ["--lazy", "share"], cwd });
  }
}

async function put(node: Node): Promise<number> {
  return (await node.client.request("PUT", "/v1/storage/key/a", { body: bytesOf("1") })).status;
}

clusterTest("hanging files: a node starts, serves and stops while its backup place hangs", {
  needs,
  nodes: 1,
  settings: '[backup]\nto = "share"\nevery = "1m"\n',
}, ({ cluster }) =>
  withShare(cluster, async (share) => {
    const node = cluster.node("n1");
    share.freeze();
    await cluster.start();
    await until("the problem in the status", async () => {
      assert.equal(await put(node), 200);
      return (await node.status())?.backup?.problem;
    });
    assert.match(textOf((await cluster.keva(["status"])).stdout), /file system does not answer/);
    await node.running.line(/backup failed.*file system does not answer/);
    assert.deepEqual(await node.stop(), { code: 0, signal: null });
  }));

clusterTest("hanging files: keys and policy stay in force, and are reloaded after the hang", {
  needs,
  nodes: 1,
  settings: '[keys]\nauthorized_keys = "share/keys"\nprivate_key = "share/node.key"\n' +
    '[access]\nclients = "authenticated"\npolicy = "share/policy.csv"\n',
}, ({ cluster }) =>
  withShare(cluster, async (share) => {
    const node = cluster.node("n1");
    const real = `${cluster.directory}/real`;
    const own = await keygen(cluster, real, "n1");
    replaceFile(`${real}/keys`, own);
    replaceFile(`${real}/policy.csv`, "");
    Deno.copyFileSync(cluster.configFile, `${real}/keva.toml`);
    node.run(["serve", "-c", "share/keva.toml", "-i", "n1", "-w", node.data]);
    await node.ready();
    node.client.token = Deno.readTextFileSync(`${node.data}/operator.token`).trim();
    const threads = () => [...Deno.readDirSync(`/proc/${node.running.pid}/task`)].length;
    const threadsBefore = threads();

    share.freeze();
    await node.running.line(/a file does not answer.*keva.toml/);
    await node.running.line(/a file does not answer.*policy.csv/);
    // More reloads than the runtime has threads for the syncs of the log.
    for (let i = 0; i < 100; i++) {
      node.running.signal("SIGHUP");
      const answer = await node.client.request("POST", "/v1/cluster/keys/reload");
      assert.equal(answer.status, 409);
      assert.match(textOf(answer.body), /file system does not answer/);
      assert.equal(await put(node), 200);
    }
    await node.running.line(/policy not reloaded.*file system does not answer/);
    assert.ok(threads() < threadsBefore + 20);

    replaceFile(`${real}/keys`, `${own}\n${await keygen(cluster, "next", "n1")}`);
    replaceFile(`${real}/policy.csv`, "p, ann, *, read\n");
    share.thaw();
    await node.running.line(/key authorised/);
    await node.running.line(/policy reloaded/);

    const from = node.running.lines.length;
    share.freeze();
    await node.running.line(/a file does not answer/, { from });
    node.running.signal("SIGTERM");
    await node.running.line(/stopping/, { from });
    share.thaw(); // the system keeps a process until a request that the server has begun is answered
    assert.deepEqual(await node.running.end(), { code: 0, signal: null });
  }));

clusterTest(
  "hanging files: a certificate that hangs does not keep the policy from being reloaded",
  {
    needs,
    nodes: 1,
    settings: '[tls]\ncertificate = "share/server.pem"\nprivate_key = "share/server.key"\n' +
      '[access]\nclients = "authenticated"\npolicy = "policy.csv"\n',
  },
  ({ cluster }) =>
    withShare(cluster, async (share) => {
      const install = async (): Promise<void> => {
        const { server } = await newCertificates("ca");
        replaceFile(`${cluster.directory}/real/server.pem`, server.certificate);
        replaceFile(`${cluster.directory}/real/server.key`, server.privateKey);
      };
      await install();
      replaceFile(`${cluster.directory}/policy.csv`, "");
      const node = cluster.node("n1");
      share.freeze();
      await node.start().line(/a file does not answer.*server.pem/);
      assert.equal((await node.stop()).signal, "SIGTERM");
      await node.start().line(/a file does not answer/);
      share.thaw();
      await node.running.line(/serves https/);

      const from = node.running.lines.length;
      share.freeze();
      await node.running.line(/a file does not answer/, { from });
      replaceFile(`${cluster.directory}/policy.csv`, "p, ann, *, read\n");
      await node.running.line(/policy reloaded/, { from });
      await node.running.line(/certificate not reloaded.*does not answer/, { from });
      await install();
      share.thaw();
      await node.running.line(/certificate in use/, { from });
    }),
);

clusterTest("hanging files: a policy that is replaced by a pipe is an error until it is a file", {
  nodes: 1,
  settings: '[access]\nclients = "authenticated"\npolicy = "policy.csv"\n',
}, async ({ cluster }) => {
  const path = `${cluster.directory}/policy.csv`;
  replaceFile(path, "");
  await cluster.start();
  const { running } = cluster.node("n1");
  await printed("mkfifo", { args: [`${path}.pipe`] });
  // A look that has begun could otherwise find the file, and then open the pipe.
  Deno.removeSync(path);
  await running.line(/policy not reloaded.*does not exist/);
  Deno.renameSync(`${path}.pipe`, path);
  running.signal("SIGHUP");
  await running.line(/policy not reloaded.*replaced by a pipe/);
  replaceFile(path, "p, ann, *, read\n");
  await running.line(/policy reloaded/);
});
