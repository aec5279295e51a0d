/** Runs three nodes under all kinds of load at a fixed pace, and samples what they use. */

import { openFilesOf, usageOf } from "../../../bench/usage.ts";
import { parseMetrics } from "../../../bench/metrics.ts";
import { limits } from "../../../src/base/mod.ts";
import { KevaError } from "../../../src/client/mod.ts";
import { pause, until } from "../../support/wait.ts";
import { type Cluster, type Node, withCluster } from "../support/cluster.ts";
import { KEYED, keysFor } from "../support/keys.ts";
import { textOf } from "../support/kv.ts";
import {
  type Access,
  Caller,
  connectionsFor,
  ROUND_MS_MAX,
  Unavailable,
  type Version,
} from "./caller.ts";
import { type Load, LOADS } from "./loads.ts";

export type EnduranceOptions = {
  readonly durationMs: number;
  /** Without TLS and without keys. */
  readonly isPlain?: boolean;
  /** Multiplies the rates. */
  readonly pace?: number;
  readonly loads?: readonly Load[];
  readonly say?: (line: string) => void;
};

export type Sample = {
  readonly memoryBytes: number;
  readonly descriptors: number;
  readonly diskBytes: number;
};

export type Tally = { done: number; unavailable: number; wrong: number; firstError?: string };

export type Endurance = {
  /** For each node, of the second half. */
  readonly samples: ReadonlyMap<string, readonly Sample[]>;
  /** For each kind of load, of the second half. Wrong answers count in both. */
  readonly tallies: ReadonlyMap<string, Tally>;
  /** What was still filling up at half time. */
  readonly unsteady: readonly string[];
  /** Of nodes and load together, in the second half. */
  readonly cores: number;
};

/** The values of the loads are short, and short values get only this share of the cache. */
const CACHE = { bytes: 4 * 2 ** 20, shortShare: 3 / 4 };
/** Small, so that every store that has a bound is full within minutes. */
const SETTINGS = `[access]
clients = "authenticated"
[storage]
segment_bytes = 524288
snapshot_entries = 2000
history_bytes = 4194304
cache_bytes = ${CACHE.bytes}
[backup]
to = "backups"
every = "1m"
keep = "3m"
`;
export const SECURE_SETTINGS =
  `${SETTINGS}${KEYED}[tls]\nauthority = "cluster"\ncertificate_lifetime = "10m"\n`;
/** Each kind of load has so many keys. A write that is late must not meet the next round on its key. */
const KEYS = 100;
const SAMPLES = 720;
const SAMPLE_MS_MIN = 250;
const SNAPSHOTS_MIN = 3;
const FILL = { batch: 100, share: 0.2, durationMsMin: 240_000 };

export async function runEndurance(options: EnduranceOptions): Promise<Endurance> {
  const settings = options.isPlain ? SETTINGS : SECURE_SETTINGS;
  let result: Endurance | undefined;
  await withCluster({ settings, waitTime: 3 }, async ({ cluster }) => {
    using run = new Run(cluster, await startWithToken(cluster, options.isPlain), options);
    result = await run.run();
  });
  return result as Endurance;
}

export async function startWithToken(cluster: Cluster, isPlain = false): Promise<Access> {
  Deno.mkdirSync(`${cluster.directory}/backups`);
  if (!isPlain) await keysFor(cluster);
  for (const node of cluster.nodes) node.start();
  const { data, endpoint } = cluster.node("n1");
  const flags = ["--token-file", `${data}/operator.token`, "--endpoints", endpoint]
    .concat(isPlain ? [] : ["--cacert", `${data}/ca.pem`]);
  let attempts = 0;
  const token = await until("a token", async () => {
    assertRunning(cluster);
    const name = `load${attempts++}`; // an attempt that fails may have taken its name
    const { code, stdout } = await cluster.keva(
      ["token", "create", name, "--role", "admin", ...flags],
    );
    return code === 0 && textOf(stdout).trim();
  });
  for (const action of ["admin", "consume", "write"]) {
    await until(`the rule for ${action}`, async () => {
      const rule = `p, role:admin, *, ${action}`;
      const { code, stderr } = await cluster.keva(["policy", "add", rule, ...flags]);
      return code === 0 || stderr.includes("already");
    });
  }
  return { token, authority: isPlain ? undefined : Deno.readTextFileSync(`${data}/ca.pem`) };
}

class Run {
  readonly #cluster: Cluster;
  readonly #access: Access;
  readonly #options: EnduranceOptions;
  readonly #connections: Readonly<Record<Version, Deno.HttpClient>>;
  readonly #tallies = new Map<string, Tally>();
  #isOver = false;
  #remembered = 0;

  constructor(cluster: Cluster, access: Access, options: EnduranceOptions) {
    this.#cluster = cluster;
    this.#access = access;
    this.#options = options;
    this.#connections = { "1.1": connectionsFor(access, "1.1"), 2: connectionsFor(access, "2") };
  }

  [Symbol.dispose](): void {
    for (const connections of Object.values(this.#connections)) connections.close();
  }

  async run(): Promise<Endurance> {
    for (const node of this.#cluster.nodes) await this.#ask(node, (one) => one.text("/readyz"));
    const loads = (this.#options.loads ?? LOADS).map((load) => this.#repeat(load));
    const working = Promise.all([...loads, this.#fillRequests()]);
    try {
      return await this.#measure();
    } finally {
      this.#isOver = true;
      await working;
    }
  }

  async #measure(): Promise<Endurance> {
    await this.#sampleHalf();
    const unsteady = await this.#unsteady();
    for (const tally of this.#tallies.values()) tally.done = tally.unavailable = 0;
    const cpuSeconds = (): number =>
      [Deno.pid, ...this.#cluster.pids].reduce((sum, pid) => sum + usageOf(pid).cpuSeconds, 0);
    const [cpuBefore, startedAt] = [cpuSeconds(), performance.now()];
    const samples = await this.#sampleHalf();
    const cores = (cpuSeconds() - cpuBefore) * 1000 / (performance.now() - startedAt);
    await until(
      "a round of every load",
      () => [...this.#tallies.values()].every(({ done, wrong }) => done + wrong > 0),
    ).catch(() => {}); // the report names it
    return { samples, tallies: this.#tallies, unsteady, cores };
  }

  async #sampleHalf(): Promise<Map<string, Sample[]>> {
    const { durationMs, say } = this.#options;
    const samples = new Map(this.#cluster.nodes.map(({ name }) => [name, [] as Sample[]]));
    const endsAt = performance.now() + durationMs / 2;
    for (let count = 1; performance.now() < endsAt; count++) {
      await pause(Math.max(durationMs / SAMPLES, SAMPLE_MS_MIN));
      assertRunning(this.#cluster);
      for (const node of this.#cluster.nodes) samples.get(node.name)?.push(sampleOf(node));
      if (count % (SAMPLES / 30) === 0) say?.(progressLine(samples));
    }
    return samples;
  }

  /** A slow round delays the next one, so a busy machine gets less load. */
  async #repeat({ name, everyMs, version, run }: Load): Promise<void> {
    const tally: Tally = { done: 0, unavailable: 0, wrong: 0 };
    this.#tallies.set(name, tally);
    const [cluster, prefix] = [this.#cluster, `k${this.#tallies.size}`];
    for (let number = 0; !this.#isOver; number++) {
      const nextAt = performance.now() + everyMs / (this.#options.pace ?? 1);
      try {
        const node = cluster.nodes[number % cluster.nodes.length] as Node;
        await using caller = this.#caller(node, version ?? (number % 4 < 2 ? "1.1" : "2"));
        const [key, value] = [`${prefix}-${number % KEYS}-`, `${prefix}-value-${number}`];
        await unlessStuck(run({ cluster, caller, number, key, value }));
        tally.done++;
      } catch (error) {
        if (isUnavailable(error)) tally.unavailable++;
        else if (tally.wrong++ === 0) tally.firstError = (error as Error).stack ?? String(error);
        if (tally.wrong + tally.unavailable <= 3) this.#options.say?.(`${name}: ${error}`.trim());
      }
      while (!this.#isOver && performance.now() < nextAt) {
        await pause(Math.max(0, Math.min(nextAt - performance.now(), 500)));
      }
    }
  }

  /** At the usual pace, the remembered idempotency keys would reach their limit only after hours. */
  async #fillRequests(): Promise<void> {
    const { durationMs } = this.#options;
    if (durationMs < FILL.durationMsMin) return;
    const startedAt = performance.now();
    for (let batch = 0; this.#remembered < limits.requestsMax && !this.#isOver; batch++) {
      await using caller = this.#caller(this.#cluster.nodes[batch % 3] as Node, "2");
      const writes = Array.from(
        { length: FILL.batch },
        (_, at) =>
          caller.text("/v1/storage/key/filler", {
            method: "PUT",
            body: "",
            headers: { "idempotency-key": `filler-${batch}-${at}`.padEnd(32, "-") },
          }).then(() => this.#remembered++),
      );
      await Promise.allSettled(writes);
      const dueMs = (batch + 1) * FILL.batch / limits.requestsMax * FILL.share * durationMs;
      await pause(Math.max(0, startedAt + dueMs - performance.now()));
    }
  }

  async #unsteady(): Promise<string[]> {
    const found = this.#remembered < limits.requestsMax ? ["the idempotency keys"] : [];
    for (const node of this.#cluster.nodes) {
      const metrics = parseMetrics(await this.#ask(node, (one) => one.text("/metrics")));
      const valueOf = (name: string): number => metrics.get(name) ?? 0;
      const isTrimmed = valueOf("keva_snapshot_duration_seconds_count") >= SNAPSHOTS_MIN &&
        valueOf("keva_wal_size_bytes") < valueOf("keva_wal_written_bytes_total") / 2;
      if (!isTrimmed) found.push(`the log of ${node.name}`);
      const cachedBytes = valueOf('keva_memory_bytes{part="cache"}');
      if (cachedBytes < CACHE.shortShare * CACHE.bytes) found.push(`the cache of ${node.name}`);
      const first = await this.#ask(
        node,
        ({ keva }) =>
          keva.get("filler", { revision: 1 }).then(() => "kept", (error) => {
            if (error.code !== "revisionCompacted") throw error;
            return "forgotten";
          }),
      );
      if (first === "kept") found.push(`the history of ${node.name}`);
    }
    return found;
  }

  /** Repeats the question while the node is unavailable. */
  #ask(node: Node, question: (caller: Caller) => Promise<string>): Promise<string> {
    return until(`an answer of ${node.name}`, async () => {
      await using caller = this.#caller(node, "1.1");
      return await question(caller).catch((error) => {
        if (!isUnavailable(error)) throw error;
        return undefined;
      });
    });
  }

  #caller(node: Node, version: Version): Caller {
    return new Caller(node, this.#access, this.#connections[version]);
  }
}

/** A round that goes on long after its signal has aborted would otherwise stop its load unnoticed. */
function unlessStuck(round: Promise<void>): Promise<void> {
  const stuck = Promise.withResolvers<never>();
  const timer = setTimeout(() => stuck.reject(new Error("a round hangs")), 2 * ROUND_MS_MAX);
  return Promise.race([round, stuck.promise]).finally(() => clearTimeout(timer));
}

function isUnavailable(error: unknown): boolean {
  if (!(error instanceof KevaError)) return error instanceof Unavailable;
  return [503, 504].includes(error.status ?? 0) ||
    ["unreachable", "connectionLost", "timeout", "aborted", "leaseLost"].includes(error.code);
}

function assertRunning({ nodes }: Cluster): void {
  const ended = nodes.find(({ isRunning }) => !isRunning);
  if (ended !== undefined) throw new Error(`${ended.name} has ended`);
}

function sampleOf({ running: { pid }, data }: Node): Sample {
  // Not the whole RSS: the system drops pages of files as it likes, which could hide a leak.
  const memoryBytes = usageOf(pid).anonymousBytes;
  return { memoryBytes, descriptors: openFilesOf(pid), diskBytes: bytesAt(data) };
}

function bytesAt(path: string): number {
  try {
    const { isDirectory, size } = Deno.lstatSync(path);
    if (!isDirectory) return size;
    return [...Deno.readDirSync(path)].reduce(
      (sum, { name }) => sum + bytesAt(`${path}/${name}`),
      0,
    );
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0; // the node has just deleted it
    throw error;
  }
}

function progressLine(samples: ReadonlyMap<string, readonly Sample[]>): string {
  const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(1);
  const parts = [...samples].map(([name, all]) => {
    const { memoryBytes, descriptors, diskBytes } = all.at(-1) as Sample;
    return `${name} ${mib(memoryBytes)} MiB, ${descriptors} fds, disk ${mib(diskBytes)} MiB`;
  });
  return [new Date().toISOString().slice(11, 19), ...parts].join("   ");
}
