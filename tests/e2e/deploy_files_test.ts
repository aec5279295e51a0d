/** The files in `deploy` before the programs that read them. kubernetes_test.ts has the manifests. */

import assert from "node:assert/strict";
import { parse } from "yaml";
import manifest from "../../package.json" with { type: "json" };
import { filesUnder, ROOT } from "../../tools/paths.ts";
import { LINUX, program, testWith } from "../support/needs.ts";
import { documentsOf, type Json, objectsOf, recipe } from "./deploy/recipes.ts";
import { BINARY, clusterTest } from "./support/cluster.ts";
import { output, printed, RunningProcess } from "./support/process.ts";

const COMPOSE = program("docker-compose", "docker-compose", "--version");
const SYSTEMD = program("systemd-analyze (Debian: systemd)", "systemd-analyze", "--version");

const RECEIVE =
  `const socket = Deno.listenDatagram({ transport: "unixpacket", path: Deno.args[0] });
  console.log("listening");
  console.log(new TextDecoder().decode((await socket.receive())[0]))`;

Deno.test("replicas with a read-only root keep temporary files on their volume", () => {
  const text = (name: string) => Deno.readTextFileSync(`${ROOT}/deploy/${name}`);
  assert.equal(parse(text("compose.yaml"))["x-replica"].environment.TMPDIR, "/var/lib/keva");
  assert.match(text("kubernetes.yaml"), /name: TMPDIR\s+value: \/var\/lib\/keva\n/);
});

Deno.test("the recipes name the image of this version", () => {
  const paths = filesUnder("deploy", "docs/containers.md");
  const texts = paths.map((path) => Deno.readTextFileSync(`${ROOT}/${path}`)).join("\n");
  assert.deepEqual(new Set(texts.match(/(?<=\bkeva:)\d+\.\S+/g)), new Set([manifest.version]));
});

Deno.test("every container has a limit on memory, from which its quota follows", () => {
  const [set] = objectsOf("kubernetes.yaml", "StatefulSet");
  const [pod] = objectsOf("kubernetes-recover.yaml", "Pod");
  for (const { resources } of [...set.spec.template.spec.containers, ...pod.spec.containers]) {
    assert.match(resources.limits.memory, /^\d+Gi$/);
  }
  const { services } = documentsOf("compose.yaml")[0]?.value;
  for (const service of Object.values<Json>(services)) assert.match(service.mem_limit, /^\d+g$/);
});

testWith("docker-compose accepts compose.yaml", [COMPOSE], async () => {
  const args = ["--file", `${ROOT}/deploy/compose.yaml`, "config"];
  const { services } = parse(await printed("docker-compose", { args }));
  assert.deepEqual(Object.keys(services), ["keva-0", "keva-1", "keva-2"]);
});

testWith("systemd-analyze finds nothing wrong in keva.service", [SYSTEMD], async () => {
  const directory = await Deno.makeTempDir({ prefix: "keva-unit-" });
  try {
    const path = `${directory}/keva.service`;
    Deno.writeTextFileSync(path, recipe("keva.service").replaceAll("/usr/local/bin/keva", BINARY));
    // An unknown setting is only a warning. Other units of this machine may have their own.
    const { code, stderr } = await output("systemd-analyze", {
      args: ["verify", "--man=no", path],
    });
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /keva/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

testWith(
  "after a boot, keva.service waits for a clock that is being synchronised",
  [LINUX],
  async () => {
    const cwd = await Deno.makeTempDir({ prefix: "keva-clock-" });
    try {
      const line = /^ExecStartPre=-(timeout \d+ .*)$/m.exec(recipe("keva.service"))?.[1] ??
        assert.fail();
      const script = line.replaceAll("$$", "$").replaceAll("%%", "%").replace("/proc/", "");
      // Its clock is synchronised from the third question on.
      const timedatectl = `#!/bin/sh
      case "$*" in *NTPSynchronized*) echo >> asked ;; *) echo "$NTP"; exit ;; esac
      if [ "$(wc -l < asked)" -lt 3 ]; then echo no; else echo yes; fi`;
      Deno.writeTextFileSync(`${cwd}/timedatectl`, timedatectl, { mode: 0o700 });
      const questions = async (uptime: string, NTP: string) => {
        Deno.writeTextFileSync(`${cwd}/uptime`, `${uptime} 1.00\n`);
        Deno.writeTextFileSync(`${cwd}/asked`, "");
        const env = { NTP, PATH: `${cwd}:${Deno.env.get("PATH")}` };
        await output("sh", { args: ["-c", script], cwd, env });
        return Deno.readTextFileSync(`${cwd}/asked`).length;
      };
      assert.equal(await questions("20.51", "yes"), 3);
      assert.equal(await questions("20.51", "no"), 0);
      assert.equal(await questions("9000.51", "yes"), 0);
    } finally {
      await Deno.remove(cwd, { recursive: true });
    }
  },
);

clusterTest("a node tells systemd when it listens, without waiting for a quorum", {
  needs: [LINUX],
}, async ({ cluster }) => {
  assert.match(recipe("keva.service"), /^Type=notify$/m);
  const socket = `${cluster.directory}/notify`;
  const node = cluster.node("n1");
  const systemd = new RunningProcess(Deno.execPath(), {
    args: ["eval", "--unstable-net", RECEIVE, socket],
  });
  try {
    await systemd.line(/^listening$/);
    node.launcher = ["env", `NOTIFY_SOCKET=${socket}`];
    node.start();
    await systemd.line(/^READY=1$/);
    assert.equal((await node.client.request("GET", "/livez")).status, 200);
  } finally {
    await systemd.kill();
  }

  await node.stop();
  await node.start().line(/WARN.*cannot tell systemd/);
  assert.equal((await node.client.request("GET", "/livez")).status, 200);
});
