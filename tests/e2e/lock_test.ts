/** keva lock and keva elect with real programs, while they or the nodes are killed and frozen. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/mod.ts";
import { ETCDCTL, program, ROOT_USER } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { BINARY, type Cluster, clusterTest, type Node, PATIENT } from "./support/cluster.ts";
import { ETCDCTL_TIMEOUTS } from "./support/etcd.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { RunningProcess } from "./support/process.ts";

const SETPRIV = program("setpriv (Debian: util-linux)", "setpriv", "--version");
/** Root without the right to signal other users stands in for a user who may run `sudo`. */
const UNPRIVILEGED = ["--bounding-set=-kill", "--inh-caps=-kill"];
/** No lease expires and no request fails on a busy machine. */
const LONG_TIMES = ["--ttl", "600", "--timeout", "120"];

/** The processes of one test, and a log that their scripts write. */
class Scene implements AsyncDisposable {
  readonly client: KevaClient;
  readonly #cluster: Cluster;
  readonly #endpoints: string;
  readonly #processes: RunningProcess[] = [];

  constructor(cluster: Cluster, nodes: readonly Node[] = cluster.nodes) {
    const endpoints = nodes.map(({ endpoint }) => endpoint);
    this.#cluster = cluster;
    this.#endpoints = endpoints.join(",");
    this.client = new KevaClient({ endpoints, discover: false, timeoutMs: 120_000 });
  }

  start(binary: string, args: readonly string[], stdin?: string): RunningProcess {
    const process = new RunningProcess(binary, {
      args: ["--endpoints", this.#endpoints, ...binary === BINARY ? [] : ETCDCTL_TIMEOUTS, ...args],
      cwd: this.#cluster.directory,
      env: { NO_PROXY: "127.0.0.1", NODE_OPTIONS: "--a --b", KEVA: BINARY, NODES: this.#endpoints },
      ...stdin !== undefined && { stdin: bytesOf(stdin) },
    });
    this.#processes.push(process);
    return process;
  }

  lock(name: string, script: string, options = LONG_TIMES): RunningProcess {
    return this.start(BINARY, ["lock", name, ...options, "--", "sh", "-c", script]);
  }

  /** In `script`, `job` runs a loop as another user until the file `done` exists, and prints its pid. */
  lockAsUser(name: string, script: string, options = LONG_TIMES): RunningProcess {
    const body = `echo job $$; ${loop(":", "done")}`;
    const job = `job() { exec setpriv --reuid 100124 sh -c '${body}'; }; `;
    const args = [BINARY, "lock", name, "-e", this.#endpoints, ...options];
    Deno.chmodSync(this.#cluster.directory, 0o755);
    const process = new RunningProcess("setpriv", {
      args: [...UNPRIVILEGED, ...args, "--", "sh", "-c", job + script],
      cwd: this.#cluster.directory,
    });
    this.#processes.push(process);
    return process;
  }

  async untilQueued(name: string, length: number): Promise<void> {
    const keys = () => Array.fromAsync(this.client.list({ prefix: `${name}/` }));
    await until(`${length} keys of ${name}`, async () => (await keys()).length === length);
  }

  async untilRenewed(name: string): Promise<void> {
    const lease = textOf((await this.client.holder(name))!.key).slice(name.length + 1);
    const expiry = async () => (await this.client.lease(lease))?.expiresMs;
    const before = await expiry();
    await until(`a renewal of ${name}`, async () => await expiry() !== before);
  }

  touch(file: string): void {
    Deno.writeTextFileSync(`${this.#cluster.directory}/${file}`, "");
  }

  lines(file: string): string[] {
    return Deno.readTextFileSync(`${this.#cluster.directory}/${file}`).trim().split("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.touch("over");
    await Promise.all(this.#processes.map((process) => process.kill()));
  }
}

/** Every loop also ends with the test, even if keva fails to stop it. */
function loop(body: string, endFile = "over"): string {
  return `until [ -e ${endFile} ] || [ -e over ]; do ${body}; sleep 0.05; done`;
}

clusterTest(
  "keva lock passes on streams, signals and the exit code",
  { nodes: 1 },
  async (test) => {
    await test.cluster.start();
    await using scene = new Scene(test.cluster);
    const script =
      'cat; echo "$KEVA_LOCK_KEY $KEVA_LOCK_LEASE $KEVA_FENCING_TOKEN $NO_PROXY $NODE_OPTIONS $1"; ' +
      '"$KEVA" get -e "$NODES" --json "$KEVA_LOCK_KEY"; exit 7';
    const args = ["elect", "a", "ann", ...LONG_TIMES, "--", "sh", "-c", script, "sh", "--ttl"];
    const first = scene.start(BINARY, args, "input\n");
    assert.equal((await first.end()).code, 7, first.text);
    const { keyText, lease, revision, valueText } = JSON.parse(first.lines[2] as string);
    assert.deepEqual(first.lines.slice(0, 2), [
      "input",
      `a/${lease} ${lease} ${revision} 127.0.0.1 --a --b --ttl`,
    ]);
    assert.deepEqual([keyText, valueText], [`a/${lease}`, "ann"]);

    const second = scene.lock("a", `trap "echo got" USR1; echo ready; ${loop(":")}`);
    await second.line(/^ready$/);
    second.signal("SIGUSR1");
    await second.line(/^got$/);
    second.signal("SIGTERM");
    assert.deepEqual(await second.end(), { code: 143, signal: null });

    // Its output stays open until the process in the background has been stopped.
    assert.equal(
      (await scene.lock("a", `${loop(":")} &`, [...LONG_TIMES, "--grace", "1"]).end()).code,
      0,
    );
    for (const [name, code] of [["no-such-program", 127], ["./keva.toml", 126]] as const) {
      const failed = scene.start(BINARY, ["lock", "a", ...LONG_TIMES, "--", name]);
      assert.equal((await failed.end()).code, code, failed.text);
      assert.match(failed.text, /^keva: cannot run \S+: .+$/);
    }
    assert.deepEqual(await scene.client.leases(), []);
  },
);

clusterTest("keva lock stops a stubborn command before the next holder begins", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  await using scene = new Scene(cluster);
  const stubborn = async (name: string): Promise<RunningProcess> => {
    const work = `trap "echo term" TERM; echo ready; ${loop(`echo old >> ${name}`)}`;
    // `timeout` moves the work to another process group.
    const script = `trap : TERM; timeout 600 sh -c '${work}' & wait; wait`;
    const holder = scene.lock(name, script, ["--ttl", "16", "--grace", "5", "--timeout", "120"]);
    await holder.line(/^ready$/);
    await scene.untilRenewed(name); // by then keva has told its guard of the command
    return holder;
  };
  const replaced = async (signal: "SIGKILL" | "SIGSTOP"): Promise<void> => {
    const holder = await stubborn(signal);
    const next = scene.lock(signal, `echo new >> ${signal}; sleep 0.3`);
    holder.signal(signal);
    assert.equal((await next.end()).code, 0, next.text);
    holder.signal("SIGCONT");
    assert.equal((await holder.end()).code, signal === "SIGKILL" ? 137 : 76, holder.text);
    assert.ok(holder.lines.includes("term"), holder.text);
    assert.equal(scene.lines(signal).at(-1), "new");
  };
  const deleted = async (): Promise<void> => {
    const holder = await stubborn("deleted");
    await scene.client.txn({ then: [{ op: "delete-range", prefix: "deleted/" }] });
    assert.equal((await holder.end()).code, 76, holder.text);
    assert.ok(holder.lines.includes("term"), holder.text);
  };
  await Promise.all([replaced("SIGKILL"), replaced("SIGSTOP"), deleted()]);

  const holder = await stubborn("outage");
  await cluster.node("n1").kill();
  assert.equal((await holder.end()).code, 76, holder.text);
  assert.match(holder.text, /^keva: the lease \w+ was not renewed in time.*command was stopped$/m);
});

clusterTest(
  "keva lock keeps holder and order while the leader is killed",
  {},
  async ({ cluster }) => {
    await cluster.start();
    const leader = await cluster.leader();
    await using scene = new Scene(cluster, [leader, ...await cluster.followers()]);
    const contender = (name: string) =>
      scene.lock(
        "job",
        `echo "begin ${name} $KEVA_FENCING_TOKEN" >> log; ${loop(":", `end-${name}`)}; ` +
          `echo "end ${name}" >> log`,
        ["--ttl", "60", "--grace", "30", "--timeout", "120"],
      );
    const contenders: RunningProcess[] = [];
    for (const name of "abc") await scene.untilQueued("job", contenders.push(contender(name)));
    const holder = await scene.client.holder("job");

    await leader.kill();
    await scene.untilQueued("job", contenders.push(contender("d")));
    await scene.untilRenewed("job");
    assert.deepEqual(await scene.client.holder("job"), holder);

    await cluster.start();
    const second = await cluster.leader();
    for (const name of "abcd") scene.touch(`end-${name}`);
    await second.kill();
    for (const each of contenders) assert.equal((await each.end()).code, 0, each.text);
    const lines = scene.lines("log").map((line) => line.split(" "));
    assert.deepEqual(
      lines.map(([what, name]) => `${what} ${name}`),
      [..."abcd"].flatMap((name) => [`begin ${name}`, `end ${name}`]),
    );
    const tokens = lines.flatMap(([, , token]) => token === undefined ? [] : Number(token));
    assert.deepEqual(tokens, [...new Set(tokens)].sort((a, b) => a - b));
  },
);

clusterTest("the locks and elections of keva and etcdctl exclude each other", {
  ...PATIENT,
  nodes: 1,
  needs: [ETCDCTL],
}, async ({ cluster }) => {
  await cluster.start();
  await using scene = new Scene(cluster);
  const script = (name: string) =>
    `echo begin ${name} >> log; ${loop(":", "go")}; sleep 0.2; echo end ${name} >> log`;
  const contenders: RunningProcess[] = [];
  const names = ["keva1", "etcd1", "keva2", "etcd2"];
  for (const name of names) {
    const contender = name.startsWith("keva")
      ? scene.lock("job", script(name))
      : scene.start("etcdctl", ["lock", "job", "--ttl", "600", "--", "sh", "-c", script(name)]);
    await scene.untilQueued("job", contenders.push(contender));
  }
  scene.touch("go");
  for (const each of contenders) assert.equal((await each.end()).code, 0, each.text);
  assert.deepEqual(scene.lines("log"), names.flatMap((name) => [`begin ${name}`, `end ${name}`]));

  const ann = scene.start("etcdctl", ["elect", "e", "ann"]);
  await ann.line(/^ann$/);
  const bob = scene.start(BINARY, ["elect", "e", "bob", ...LONG_TIMES]);
  await scene.untilQueued("e", 2);
  const listeners = ["etcdctl", BINARY].map((binary) => scene.start(binary, ["elect", "-l", "e"]));
  for (const listener of listeners) await listener.line(/^ann$/);
  assert.equal(bob.text, "");
  ann.signal("SIGINT");
  await bob.line(/^e\//);
  for (const listener of listeners) await listener.line(/^bob$/);
});

clusterTest("keva lock keeps the lock for a command that it may not signal, and says so", {
  nodes: 1,
  needs: [ROOT_USER, SETPRIV],
}, async ({ cluster }) => {
  await cluster.start();
  await using scene = new Scene(cluster);
  const times = ["--ttl", "600", "--timeout", "120", "--grace", "0"];

  // The command ends, and leaves a process behind.
  const parent = scene.lockAsUser("a", `(job) & ${loop(":", "started")}; exit 3`, times);
  const pid = (await parent.line(/^job /)).slice("job ".length);
  scene.touch("started");
  await parent.line(new RegExp(`cannot stop .* another user \\(pid .*${pid}`));
  const next = scene.lock("a", "test -e done");
  await scene.untilQueued("a", 2);

  // A signal does not reach the command. Somebody revokes the lease, and the lock is taken again.
  const revoked = scene.lockAsUser("b", "job", times);
  await revoked.line(/^job /);
  revoked.signal("SIGTERM");
  await revoked.line(/SIGTERM has not reached/);
  const first = (await scene.client.holder("b"))!;
  await scene.client.revokeLease(textOf(first.key).slice("b/".length));
  await revoked.line(/cannot stop .* another holder may run beside it/);
  await scene.untilQueued("b", 1);

  // Whoever interrupts the wait is told that the command runs, and the key stays.
  const left = scene.lockAsUser("c", `(job) & ${loop(":", "again")}`, times);
  await left.line(/^job /);
  scene.touch("again");
  await left.line(/cannot stop/);
  left.signal("SIGINT");
  await left.line(/the command still runs/);
  await scene.untilQueued("c", 1);

  scene.touch("done");
  assert.deepEqual([(await parent.end()).code, (await next.end()).code], [3, 0]);
  assert.deepEqual([(await revoked.end()).code, (await left.end()).code], [76, 130]);
  assert.match(revoked.text, /the command could not be stopped/);
  assert.equal(await scene.client.holder("b"), null);
});
