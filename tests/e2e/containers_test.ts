/** What containers and systemd do differently: file modes, mounts, process 1, and restarts. */

import assert from "node:assert/strict";
import { isSingleBinary } from "../../tools/build.ts";
import { ROOT } from "../../tools/paths.ts";
import { machineNeed, program, succeeds } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { BINARY, type Cluster, clusterTest } from "./support/cluster.ts";
import { KEYED, keygen, keysFor } from "./support/keys.ts";
import { addNode, member } from "./support/members.ts";
import { output, printed, RunningProcess } from "./support/process.ts";
import { newCertificates } from "./support/tls.ts";
import { makeReadOnly, MOUNTS, withTmpfs } from "./support/tmpfs.ts";

const SQUASHFS = [
  program("mksquashfs (Debian: squashfs-tools)", "mksquashfs", "-version"),
  machineNeed(
    "squashfs on loop devices",
    () => succeeds("sh", "-c", "grep -q squashfs /proc/filesystems && losetup --find"),
  ),
];
const PID_NAMESPACES = machineNeed(
  "this user to create PID namespaces",
  () => succeeds("unshare", "--pid", "--fork", "true"),
);
const POD_USER = 100_123;

function shell({ directory: cwd }: Cluster, script: string): Promise<string> {
  return printed("sh", { args: ["-ec", script], cwd });
}

clusterTest("containers: a node starts with the modes that Kubernetes gives secrets and volumes", {
  needs: [MOUNTS],
  nodes: 1,
  user: POD_USER,
  settings: `${KEYED}[tls]\ncertificate = "secret/tls.crt"\nprivate_key = "secret/tls.key"\n`,
}, async ({ cluster }) => {
  const node = cluster.node("n1");
  const { server } = await newCertificates("ca");
  await keysFor(cluster);
  await shell(cluster, "mkdir -p secret/..2030; ln -s ..2030 secret/..data");
  Deno.writeTextFileSync(`${cluster.directory}/secret/..data/tls.crt`, server.certificate);
  Deno.writeTextFileSync(`${cluster.directory}/secret/..data/tls.key`, server.privateKey);
  // The test's user may not be able to reach the binary in its place.
  Deno.copyFileSync(BINARY, node.binary = `${cluster.directory}/keva`);
  if (!isSingleBinary(BINARY)) {
    await printed("cp", { args: ["-R", `${BINARY}.lib`, cluster.directory] });
  }
  await shell(
    cluster,
    `chmod 755 .; ln -s ..data/tls.crt ..data/tls.key secret/
     chgrp -R ${POD_USER} secret; chmod 440 secret/..data/*
     chown -R ${POD_USER}:${POD_USER} n1; chown 0 n1; chmod -R g+rwX n1; chmod g+s n1`,
  );
  await node.start().line(/serves https/);
  assert.doesNotMatch(node.running.text, /has mode/);
  await node.stop();

  await shell(cluster, "chmod -R g+rwX n1; chown 0:0 secret/..data/*; chmod 644 secret/..data/*");
  await node.start().line(/serves https/);
  await node.running.line(/WARN.*tls.key has mode 0644, so all users can read it/);
  await node.stop();

  await shell(cluster, "chmod g-s n1");
  assert.equal((await node.start().end()).code, 1);
  assert.match(node.running.text, /node.key has mode 0660/);
});

clusterTest("containers: root may use a key with mode 0644 only on a read-only mount", {
  needs: [MOUNTS],
  nodes: 1,
}, ({ cluster }) =>
  withTmpfs("size=1m", async (path) => {
    await keygen(cluster, path, "n1");
    Deno.chmodSync(`${path}/node.key`, 0o644);
    const check = () => cluster.keva(["keygen", "--check", "--out", path]);
    assert.equal((await check()).code, 1);
    await makeReadOnly(path);
    const { code, stderr } = await check();
    assert.equal(code, 0, stderr);
    assert.match(stderr, /warning: .*all users can read it/);
  }));

clusterTest("containers: a data directory is created on a volume below a squashfs", {
  needs: [MOUNTS, ...SQUASHFS],
  nodes: 1,
}, async ({ cluster }) => {
  await shell(cluster, "mkdir -p image/var/lib root; mksquashfs image image.sq -quiet");
  const node = cluster.node("n1");
  const mounts = "mount -o loop,ro image.sq root; mount -t tmpfs tmpfs root/var/lib";
  node.launcher = ["unshare", "--mount", "sh", "-ec", `${mounts}; exec "$0" "$@"`];
  node.startElsewhere(`${cluster.directory}/root/var/lib/keva/n1`);
  await node.ready();
});

clusterTest("containers: signals end a command that is process 1, whatever it waits for", {
  needs: [PID_NAMESPACES],
  nodes: 1,
}, async ({ cluster }) => {
  const unshare = ["--pid", "--kill-child", BINARY];
  const signal = async (process: RunningProcess, name: Deno.Signal): Promise<number> => {
    const childOf = (pid: number) =>
      Number(Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`)) || undefined;
    const first = await until("process 1", () => childOf(process.pid));
    // The shell of a launcher has children too, before it is replaced by the runtime.
    const isShell = () => Deno.readTextFileSync(`/proc/${first}/cmdline`).startsWith("/bin/sh");
    await until("the command", () => !isShell() && childOf(first));
    Deno.kill(first, name);
    return (await process.end()).code;
  };
  await shell(cluster, "mkfifo pipe");
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const nobody = ["-e", `127.0.0.1:${silent.addr.port}`, "--timeout", "600"];
  const cases = [
    [["get", "a", ...nobody], "SIGTERM", 143],
    [["get", "a", ...nobody], "SIGINT", 130],
    [["put", "a", "--file", "pipe", ...nobody], "SIGTERM", 143],
    [["serve", "-c", "pipe"], "SIGTERM", 143],
  ] as const;
  for (const [args, name, code] of cases) {
    const options = { args: [...unshare, ...args], cwd: cluster.directory };
    const process = new RunningProcess("unshare", options);
    assert.equal(await signal(process, name).finally(() => process.kill()), code, args.join(" "));
  }

  const node = cluster.node("n1");
  node.launcher = ["unshare", ...unshare.slice(0, -1)];
  await cluster.start();
  const run = (args: string[], stdin = new Uint8Array(0)) =>
    output("unshare", { args: [...unshare, ...args], cwd: cluster.directory, stdin });
  assert.equal((await run(["put", "a"], Uint8Array.of(1, 2))).code, 0);
  assert.deepEqual((await run(["get", "a"])).stdout, Uint8Array.of(1, 2));
  assert.equal((await run(["nonsense"])).code, 2);
  assert.equal(await signal(node.running, "SIGTERM"), 0);
  assert.match(node.running.text, /stopping/);
});

clusterTest("keva.service starts and drains a joined node, and does not restart a removed one", {
  settings: KEYED,
}, async ({ cluster }) => {
  await keysFor(cluster);
  await cluster.start();
  const node = await addNode(cluster, "n4");
  await node.stop();
  const unit = Deno.readTextFileSync(`${ROOT}/deploy/keva.service`)
    .replaceAll("/etc/keva/keva.toml", cluster.configFile).replaceAll("/var/lib/keva", node.data);
  const words = (name: string) =>
    new RegExp(`^${name}=(.*)$`, "m").exec(unit)?.[1]?.split(" ") ?? assert.fail(name);
  const start = () => node.run(words("ExecStart").slice(1));
  start();
  await node.ready();

  const env = Object.fromEntries(words("Environment").map((word) => word.split("=")));
  const drain = words("ExecStop").slice(1, 4);
  // Without the file of the founders, only the node's own file can say where it is.
  await printed(BINARY, { args: drain, env: { ...env, KEVA_CONFIG_FILE: `${node.data}/none` } });

  await member(cluster, cluster.node("n1"), "remove", "n4");
  const prevented = Number(words("RestartPreventExitStatus"));
  assert.equal((await node.running.end()).code, prevented);
  assert.equal((await start().end()).code, prevented);
  assert.equal((await node.start().end()).code, 1);
});
