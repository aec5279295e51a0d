/**
 * Lets `visitor.ts` loose on all ports of a secure cluster, of `keva replica` and of `keva ui`. No
 * process may end, and each must give its memory and descriptors back.
 */

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { openFilesOf, usageOf } from "../../../bench/usage.ts";
import { ByteWriter } from "../../../src/base/mod.ts";
import { privateKeyPem } from "../../../src/model/keys/mod.ts";
import { clusterId } from "../../../src/node/core/options.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { freePorts } from "../../support/ports.ts";
import { PATIENCE_MS, pause, until } from "../../support/wait.ts";
import { type Access, Caller, connectionsFor, Unavailable } from "../endurance/caller.ts";
import { SECURE_SETTINGS, startWithToken } from "../endurance/run.ts";
import { type Cluster, type Node, withCluster } from "../support/cluster.ts";
import { RunningProcess } from "../support/process.ts";
import { type HttpPort, type KeyedPort, LONG_PATH } from "./scripts.ts";
import type { Plan, Visits } from "./visitor.ts";

export type AbuseOptions = {
  readonly durationMs: number;
  /** How many other programs keep a processor busy. */
  readonly busy: number;
  readonly say: (line: string) => void;
};

type Use = { readonly memoryMib: number; readonly descriptors: number };

const NAME = "abuse";
const HOST = "127.0.0.1";
const SECRET = "the-secret-of-a-cluster-that-is-only-a-test";
const VISITOR = fileURLToPath(new URL("visitor.ts", import.meta.url));
/** It ends with its parent, also if that is killed. */
const BUSY_LOOP = 'while kill -0 "$PPID"; do :; done';
/** The first part of the time fills the caches and the allocator. The second must add little. */
const FIRST_SHARE = 1 / 3;
const KEPT_MAX: Use = { memoryMib: 40, descriptors: 6 };
/** More than in use at the start, at any time. */
const PEAK_MIB_MAX = 512;
const SAY_EVERY_MS = 30_000;

/** Rejects with what has gone wrong. */
export async function runAbuse(options: AbuseOptions): Promise<void> {
  const settings = `[cluster]\nname = "${NAME}"\n${SECURE_SETTINGS}`;
  await withCluster({ nodes: 4, settings, waitTime: 3 }, async ({ cluster, random }) => {
    await using run = new Run(cluster, await startWithToken(cluster), options);
    await run.run(random.below(2 ** 31));
  });
}

class Run {
  readonly #cluster: Cluster;
  readonly #access: Access;
  readonly #options: AbuseOptions;
  readonly #connections: Deno.HttpClient;
  /** The processes that must not end. */
  readonly #targets = new Map<string, RunningProcess>();
  readonly #helpers: RunningProcess[] = [];
  #rounds = 0;

  constructor(cluster: Cluster, access: Access, options: AbuseOptions) {
    this.#cluster = cluster;
    this.#access = access;
    this.#options = options;
    this.#connections = connectionsFor(access, "2");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#connections.close();
    await Promise.all([...this.#helpers, ...this.#targets.values()].map((one) => one.kill()));
  }

  async run(seed: number): Promise<void> {
    const { durationMs, busy, say } = this.#options;
    const ports = await this.#startTargets();
    for (let i = 0; i < busy; i++) this.#help("sh", ["-c", BUSY_LOOP]);
    const atStart = this.#use();
    say(`at the start: ${textOf(atStart)}`);
    await this.#abuse({ ...ports, seed, durationMs: durationMs * FIRST_SHARE }, atStart);
    const between = await this.#rest(atStart, Infinity);
    say(`at rest: ${textOf(between)}`);
    const rest = { ...ports, seed: seed + 1, durationMs: durationMs * (1 - FIRST_SHARE) };
    await this.#abuse(rest, atStart);
    say(`at the end: ${textOf(await this.#rest(between, KEPT_MAX.memoryMib))}`);
    for (const node of this.#cluster.running) await until("a write", () => this.#isServedBy(node));
    say(`no process has ended; a regular client wrote and read ${this.#rounds} times`);
  }

  async #startTargets(): Promise<Omit<Plan, "seed" | "durationMs">> {
    const { token } = this.#access;
    const keyOf = ({ data }: Node) => Deno.readTextFileSync(`${data}/node.key`);
    const stopped = this.#cluster.node("n4");
    const long = { method: "PUT", body: "x".repeat(1_000_000) };
    await until(
      "a long value",
      () => this.#tried(stopped, (one) => one.text(LONG_PATH, long)),
    );
    await stopped.stop();
    const nodes = this.#cluster.running;
    for (const { name, running } of nodes) this.#targets.set(name, running);
    const cluster = clusterId(nativeHash(), NAME).toHex();
    const common = { host: HOST, trustedKey: keyOf(stopped), cluster };
    return {
      clients: nodes.map(({ userPort: port }) => ({ host: HOST, port, isTls: true, token })),
      nodes: nodes.map((node) => ({ ...common, port: node.peerPort, key: keyOf(node) })),
      autopilot: await this.#startReplica(),
      ui: await this.#startUi(),
      vacant: { host: HOST, port: stopped.peerPort },
    };
  }

  async #startReplica(): Promise<KeyedPort> {
    const [port, forNodes, forClients] = freePorts(3) as [number, number, number];
    Deno.writeTextFileSync(`${this.#cluster.directory}/secret`, SECRET, { mode: 0o600 });
    await this.#startTarget("replica", [
      ...["--dns", `${HOST}:${port}`, "--size", "1", "-i", "keva-0", "--secret-file", "secret"],
      ...["--listen", `${HOST}:${forNodes},${HOST}:${forClients}`],
      ...["-w", "replica", "--set", `cluster.name=${NAME}`],
    ]).line(/ serves https/);
    // As in autopilot/channel.ts.
    const source = new ByteWriter().text("keva replicas").text(NAME).text(HOST).text(SECRET);
    const key = privateKeyPem(nativeHash().sha256(source.finish()));
    return { host: HOST, port, key, trustedKey: key, cluster: "00".repeat(16) };
  }

  async #startUi(): Promise<HttpPort> {
    const { data, endpoint } = this.#cluster.node("n1");
    const [, port, body] = await this.#startTarget("ui", [
      ...["--no-open", "--endpoints", endpoint, "--cacert", `${data}/ca.pem`],
      ...["--token", this.#access.token, "--timeout", "60"],
    ]).line(/^http:\/\/127\.0\.0\.1:(\d+)\/ui\/#code=(\w+)$/);
    using client = connectionsFor({ token: "", authority: undefined }, "1.1");
    const url = `http://${HOST}:${port}/ui/session`;
    const answer = await fetch(url, { method: "POST", body: body as string, client });
    return { host: HOST, port: Number(port), isTls: false, token: (await answer.json()).token };
  }

  #startTarget(command: string, args: readonly string[]): RunningProcess {
    const { binary, directory: cwd } = this.#cluster;
    const target = new RunningProcess(binary, { args: [command, ...args], cwd });
    this.#targets.set(command, target);
    return target;
  }

  #help(command: string, args: readonly string[]): RunningProcess {
    const helper = new RunningProcess(command, { args });
    this.#helpers.push(helper);
    return helper;
  }

  async #abuse(plan: Plan, atStart: ReadonlyMap<string, Use>): Promise<void> {
    const { say } = this.#options;
    const args = ["run", "-A", "--no-check", VISITOR, JSON.stringify(plan)];
    const visitor = this.#help(Deno.execPath(), args);
    const serving = this.#serveWhile(visitor);
    serving.catch(() => {}); // it is awaited below
    for (let sayAt = performance.now() + SAY_EVERY_MS; visitor.isRunning; await pause(250)) {
      const use = this.#use();
      const swollen = exceeding(use, atStart, { memoryMib: PEAK_MIB_MAX, descriptors: Infinity });
      assert.ok(swollen.size === 0, `too much memory: ${textOf(swollen)}`);
      if (performance.now() < sayAt) continue;
      sayAt += SAY_EVERY_MS;
      say(`under abuse: ${textOf(use)}`);
    }
    await serving;
    assert.equal((await visitor.ended).code, 0, visitor.text);
    const { counts, unreached }: Visits = JSON.parse(visitor.lines.at(-1) as string);
    say(`connections: ${Object.entries(counts).map(([how, n]) => `${n} ${how}`).join("; ")}`);
    assert.deepEqual(unreached, [], "no connection has reached these stages");
  }

  async #serveWhile(visitor: RunningProcess): Promise<void> {
    while (visitor.isRunning) {
      for (const node of this.#cluster.running) await this.#isServedBy(node);
      await pause(250);
    }
  }

  /** Rejects if the answer is wrong. Each round has its own key, so that a late write does no harm. */
  #isServedBy(node: Node): Promise<boolean> {
    return this.#tried(node, async (caller) => {
      const body = crypto.randomUUID();
      await caller.text(`/v1/storage/key/${body}`, { method: "PUT", body });
      assert.equal(await caller.text(`/v1/storage/key/${body}`), body);
      this.#rounds++;
    });
  }

  async #tried(node: Node, ask: (caller: Caller) => Promise<unknown>): Promise<boolean> {
    await using caller = new Caller(node, this.#access, this.#connections);
    return await ask(caller).then(() => true, (error) => {
      if (error instanceof Unavailable) return false;
      throw error;
    });
  }

  /** Waits until every process uses little more than `before`. */
  async #rest(before: ReadonlyMap<string, Use>, memoryMib: number): Promise<Map<string, Use>> {
    for (const endsAt = performance.now() + PATIENCE_MS;; await pause(250)) {
      const use = this.#use();
      const kept = exceeding(use, before, { ...KEPT_MAX, memoryMib });
      if (kept.size === 0) return use;
      const message = `not given back: ${textOf(kept)}; before: ${textOf(before)}`;
      assert.ok(performance.now() < endsAt, message);
    }
  }

  /** Throws if a process has ended. */
  #use(): Map<string, Use> {
    return new Map([...this.#targets].map(([name, { isRunning, lines, pid }]) => {
      const last = Math.max(lines.findIndex((line) => /panicked at/.test(line)), lines.length - 40);
      assert.ok(isRunning, `${name} has ended:\n${lines.slice(Math.max(0, last)).join("\n")}`);
      try {
        const memoryMib = Math.round(usageOf(pid).anonymousBytes / 2 ** 20);
        return [name, { memoryMib, descriptors: openFilesOf(pid) }];
      } catch {
        return [name, { memoryMib: NaN, descriptors: NaN }]; // it is ending; the next look says why
      }
    }));
  }
}

function exceeding(
  now: ReadonlyMap<string, Use>,
  before: ReadonlyMap<string, Use>,
  allowed: Use,
): Map<string, Use> {
  return new Map(
    [...now].filter(([name, use]) =>
      (["memoryMib", "descriptors"] as const).some((what) =>
        use[what] > (before.get(name) as Use)[what] + allowed[what]
      )
    ),
  );
}

function textOf(use: ReadonlyMap<string, Use>): string {
  return [...use].map(([name, one]) => `${name} ${one.memoryMib} MiB, ${one.descriptors} fds`)
    .join("; ");
}
