/** Runs the commands, variables and probes of the recipes in `deploy`, as docs/containers.md says. */

import assert from "node:assert/strict";
import type { MemberList } from "../../src/model/wire/mod.ts";
import { CURL, testWith } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { CLIENT, type Container, ENGINE, Engine } from "./deploy/engine.ts";
import { IMAGE } from "./deploy/image.ts";
import { Pod, RESOLVER } from "./deploy/pods.ts";
import { documentsOf, type Json, objectsOf, podOf } from "./deploy/recipes.ts";
import { BINARY } from "./support/cluster.ts";
import { IPV6 } from "./support/hosts.ts";
import type { RunningProcess } from "./support/process.ts";
import { ROOT } from "../../tools/paths.ts";

const SERVICE = "https://keva:3801";
const TOKEN_FILE = "secrets/keva/admin-token";
const [SET] = objectsOf("kubernetes.yaml", "StatefulSet");

function writeSecret(engine: Engine, name: string): void {
  engine.write(`secrets/keva/${name}`, `${crypto.getRandomValues(new Uint8Array(32)).toHex()}\n`);
}

/** Repeats a command of the administrator until it succeeds, and returns its lines. */
async function keva(
  engine: Engine,
  line: string,
  { host = CLIENT, endpoint = SERVICE } = {},
): Promise<string[]> {
  const flags = ["-e", endpoint, "--cacert", "ca.pem", "--token-file", TOKEN_FILE];
  let command: RunningProcess | undefined;
  return await until(`keva ${line}`, async () => {
    command = engine.hosts.start(host, BINARY, ...line.split(" "), ...flags);
    return (await command.end()).code === 0 && command.lines;
  }).catch((cause) => Promise.reject(new Error(command?.text, { cause })));
}

/** As through `kubectl port-forward`. */
function forwardedTo(pod: string): { host: string; endpoint: string } {
  return { host: pod, endpoint: "https://localhost:3801" };
}

class StatefulSet {
  readonly #engine: Engine;
  readonly #pods = new Map<number, Pod>();
  readonly #manifest: Json;

  constructor(engine: Engine, manifest: Json = SET) {
    this.#manifest = manifest;
    this.#engine = engine;
  }

  pod(ordinal: number): Pod {
    return this.#pods.get(ordinal) ?? assert.fail(`there is no pod ${ordinal}`);
  }

  async start(...ordinals: number[]): Promise<void> {
    for (const at of ordinals) {
      this.#pods.set(at, await Pod.start(this.#engine, podOf(this.#manifest, at)));
    }
  }

  /** All at once, as with `podManagementPolicy: Parallel`. */
  async end(how: "delete" | "kill", ...ordinals: number[]): Promise<void> {
    await Promise.all(ordinals.map((at) => this.pod(at)[how]()));
    for (const at of ordinals) this.#pods.delete(at);
  }

  async loseVolumes(...ordinals: number[]): Promise<void> {
    for (const at of ordinals) await this.#engine.shell(`rm -r volumes/data-keva-${at}`);
  }

  async logs(ordinal: number, pattern: RegExp): Promise<void> {
    await this.pod(ordinal).container.process.line(pattern);
  }

  async ready(): Promise<void> {
    for (const pod of this.#pods.values()) await pod.ready();
  }

  /** Waits until the members are exactly the pods, and all vote. */
  async settled(): Promise<void> {
    await this.ready();
    const expected = [...this.#pods.keys()].sort().map((at) => `keva-${at} voter`).join();
    await until(`the members ${expected}`, async () => {
      const lines = await keva(this.#engine, "member list --json");
      const { members }: MemberList = JSON.parse(lines.join("\n"));
      return members.map(({ id, role }) => `${id} ${role}`).sort().join() === expected;
    });
  }
}

async function assertStored(engine: Engine, keys: readonly string[]): Promise<void> {
  const stored = new Set(await keva(engine, "list load-"));
  assert.deepEqual(keys.filter((key) => !stored.has(key)), []);
}

async function startInAnyOrder(engine: Engine, set: StatefulSet): Promise<void> {
  assert.equal(SET.spec.podManagementPolicy, "Parallel");
  // The founder comes last. The simulator tries the other orders.
  await set.start(2, 1);
  await set.logs(2, /this replica waits/);
  await set.start(0);
  await set.ready();
  engine.write("ca.pem", await set.pod(0).container.exec(["cat", "/var/lib/keva/data/ca.pem"]));
  await keva(engine, "put greeting hello", forwardedTo("keva-1"));
}

/** Returns the keys of the acknowledged writes. */
async function changeUnderLoad(engine: Engine, set: StatefulSet): Promise<string[]> {
  const writer = engine.hosts.start(
    CLIENT,
    ...["env", "-i", Deno.execPath(), "run", "-A", "-c", `${ROOT}/deno.json`, "--no-check"],
    ...[`${import.meta.dirname}/deploy/writer.ts`, SERVICE, "ca.pem", TOKEN_FILE],
  );
  const settled = async () => {
    await set.settled();
    await writer.line(/^load-/, { from: writer.lines.length + 20 });
  };
  const scaleDown = async () => {
    const logs = [3, 4].map((at) => set.pod(at).container.process);
    await set.end("delete", 3, 4);
    for (const { text } of logs) assert.match(text, /this replica has left the cluster/);
    await settled();
  };
  await settled();
  await set.start(4, 3);
  await settled();
  await scaleDown();
  await set.start(3, 4); // on their old volumes
  await settled();

  await set.end("kill", 0);
  await set.loseVolumes(0);
  await set.start(0);
  await settled();

  await set.end("kill", 0, 1, 2, 3, 4);
  await set.start(3, 1, 4, 0, 2); // with new addresses
  await settled();
  await scaleDown();

  // A member needs no other replica with its secret, so the secret can be rotated.
  writeSecret(engine, "secret");
  assert.match(await set.pod(1).delete(), /keva-1 is safe to stop/);
  await set.start(1);
  await settled();
  await writer.kill();
  return writer.lines;
}

/** An update deletes the last pod, whatever the state of the others. */
async function updateWhileOneIsDown(engine: Engine, set: StatefulSet): Promise<void> {
  await set.end("kill", 0);
  const { container } = set.pod(2);
  const deleted = set.pod(2).delete();
  let last = "";
  const nextPause = async () => {
    last = await until("the hook to pause after a refused drain", async () => {
      assert.ok(container.process.isRunning, "keva-2 has stopped");
      const pid = await container.exec(["pgrep", "-x", "sleep"]).catch(() => last);
      return pid !== last && pid;
    });
  };
  await nextPause();
  // While a lost volume is replaced, there are only two voters.
  await keva(engine, "member remove keva-0");
  await set.loseVolumes(0);
  await nextPause();
  await nextPause();
  await keva(engine, "put greeting again");
  await set.start(0);
  assert.match(await deleted, /keva-2 is safe to stop/);
  await set.start(2);
  await set.settled();
}

async function loseMajority(engine: Engine, set: StatefulSet): Promise<void> {
  // After this read, the replica whose volume is left has all writes.
  await keva(engine, "get greeting", forwardedTo("keva-2"));
  await set.end("kill", 0, 1, 2);
  await set.loseVolumes(0, 1);
  const assertWaiting = async (reason: RegExp) => {
    for (const at of [0, 1]) await set.logs(at, reason);
    for (const at of [0, 1]) assert.equal(await set.pod(at).passes("startupProbe"), false);
  };
  await set.start(0, 1);
  await assertWaiting(/but keva-2 cannot be found.*keva recover/);
  await set.start(2);
  await assertWaiting(/no quorum, and data is left on keva-2.*keva recover/);
  await until("keva-2", () => set.pod(2).passes("livenessProbe"));
  assert.equal(await set.pod(2).passes("readinessProbe"), false);
}

async function recover(engine: Engine, set: StatefulSet): Promise<void> {
  await set.end("delete", 0, 1, 2);
  const [manifest] = objectsOf("kubernetes-recover.yaml", "Pod");
  manifest.spec.volumes[0].persistentVolumeClaim.claimName = "data-keva-2";
  const { container } = await Pod.start(engine, manifest);
  assert.equal((await container.process.end()).code, 0);
  await set.loseVolumes(0, 1, 3, 4);
  await set.start(0, 1, 2);
  await set.settled();
}

/** Runs `body` on an engine that has the secret of the manifest. */
function inKubernetes(
  family: "IPv4" | "IPv6",
  body: (engine: Engine) => Promise<void>,
): Promise<void> {
  return Engine.run({ resolver: RESOLVER, family }, (engine) => {
    for (const name of ["secret", "admin-token"]) writeSecret(engine, name);
    return body(engine);
  });
}

testWith("kubernetes.yaml: replicas form a cluster, scale, move, and survive lost volumes", [
  ...ENGINE,
  CURL,
], () =>
  inKubernetes("IPv4", async (engine) => {
    const set = new StatefulSet(engine);
    await startInAnyOrder(engine, set);
    const acknowledged = await changeUnderLoad(engine, set);
    await assertStored(engine, acknowledged);
    await loseMajority(engine, set);
    await recover(engine, set);
    await assertStored(engine, acknowledged);
  }));

testWith("kubernetes.yaml: a deleted pod stays while others need it, unless all stop", [
  ...ENGINE,
  CURL,
], () =>
  inKubernetes("IPv4", async (engine) => {
    const set = new StatefulSet(engine);
    await startInAnyOrder(engine, set);
    await set.settled();
    await updateWhileOneIsDown(engine, set);
    await set.end("delete", 0, 1, 2);
  }));

testWith("kubernetes.yaml: a cluster of two does not wait for a third pod", [
  ...ENGINE,
  CURL,
], () =>
  inKubernetes("IPv4", async (engine) => {
    const set = new StatefulSet(
      engine,
      JSON.parse(JSON.stringify(SET).replaceAll("size=3", "size=1")),
    );
    await set.start(0, 1);
    await set.ready();
    engine.write("ca.pem", await set.pod(0).container.exec(["cat", "data/ca.pem"]));
    await set.settled();
    await set.end("delete", 1);
    await set.settled();
  }));

testWith(
  "kubernetes.yaml: replicas form a cluster with IPv6 alone",
  [...ENGINE, CURL, IPV6],
  () =>
    inKubernetes("IPv6", async (engine) => {
      const set = new StatefulSet(engine);
      await startInAnyOrder(engine, set);
      await set.settled();
      assert.match(await set.pod(1).delete(), /keva-1 is safe to stop/);
      await set.start(1); // with a new address
      await set.settled();
    }),
);

testWith(
  "compose.yaml: three replicas from the image of a release form a cluster",
  [...ENGINE, ...IMAGE],
  () => Engine.run({ resolver: "options ndots:0", family: "IPv4", isImageReal: true }, composeUp),
);

testWith(
  "compose.yaml: three replicas form a cluster with IPv6 alone",
  [...ENGINE, IPV6],
  () => Engine.run({ resolver: "options ndots:0", family: "IPv6" }, composeUp),
);

async function composeUp(engine: Engine): Promise<void> {
  const { services, secrets } = documentsOf("compose.yaml")[0]?.value;
  for (const name of Object.keys(secrets)) writeSecret(engine, name);
  // Compose mounts the files as they are, so they belong to whoever has made them.
  await engine.shell("chown 1000:1000 secrets/keva/*; chmod 444 secrets/keva/*");
  const containers: Container[] = [];
  for (const service of Object.values<Json>(services)) {
    const [volume, target] = service.volumes[0].split(":");
    await engine.shell(`cp -a image${target} ${volume}`);
    const container = await engine.start({
      hostname: service.hostname,
      args: service.command,
      env: service.environment ?? {},
      isReadOnly: service.read_only,
      mounts: [
        { source: volume, target },
        ...service.secrets.map((name: string) => ({
          source: `secrets/keva/${name}`,
          target: `/run/secrets/${name}`,
          isReadOnly: true,
        })),
      ],
    });
    engine.publish(container, service.networks.default.aliases);
    containers.push(container);
  }
  for (const { process } of containers) await process.line(/serves https/);
  const authority = () => containers[0]?.exec(["cat", "data/ca.pem"]).catch(() => undefined);
  engine.write("ca.pem", await until("the authority", authority));
  await keva(engine, "put greeting hello");
  assert.deepEqual(await keva(engine, "get greeting"), ["hello"]);
  assert.deepEqual(await Promise.all(containers.map((one) => one.stop())), [0, 0, 0]);
}
