/**
 * Three nodes in control groups, filled to the quota, under all loads at once. One of them returns
 * meanwhile, and needs a snapshot.
 */

import { parseMetrics } from "../../../bench/metrics.ts";
import { usageOf } from "../../../bench/usage.ts";
import { utf8 } from "../../../src/base/mod.ts";
import { KevaClient, KevaError } from "../../../src/client/mod.ts";
import { Ledger } from "../../support/ledger.ts";
import { pause, until } from "../../support/wait.ts";
import { type Access, Caller, connectionsFor } from "../endurance/caller.ts";
import { startWithToken } from "../endurance/run.ts";
import { type Cluster, type Node, withCluster } from "../support/cluster.ts";
import { KEYED } from "../support/keys.ts";
import { ControlGroup } from "./control_group.ts";
import { isRefusal, type Load, LOADS, prepare } from "./loads.ts";

export type OverloadOptions = {
  readonly memoryBytes: number;
  /** The loads go on for half of it before the third node returns, and after it has its snapshot. */
  readonly durationMs: number;
  readonly keyBytes?: number | undefined;
  readonly loads?: readonly Load[];
  readonly say?: (line: string) => void;
};

type Tally = { served: number; refused: number };

export type Overload = {
  readonly keys: number;
  /** The most anonymous memory of each node. The kernel can take back all other pages. */
  readonly peakBytes: ReadonlyMap<string, number>;
  readonly tallies: ReadonlyMap<string, Tally>;
  readonly small: { readonly calls: number; readonly longestMs: number };
  readonly faults: readonly string[];
};

/** Nodes and loads share the processors, which must cause no election. */
const WAIT_TIME_SECONDS = 10;
const SETTINGS = `[access]
clients = "authenticated"
[limits]
connections_per_address_max = 4096
[backup]
to = "backups"
${KEYED}[tls]
authority = "cluster"
`;
const SAMPLE_MS = 20;
const AFTER_REFUSAL_MS = 1_000;
const SMALL = { keys: 20, pauseMs: 100, timeoutMs: 60_000 };
const OUTRUN = { writes: 20, valueBytes: 500_000 };
const SNAPSHOT_MS_MAX = 600_000;
const FILL_KEYS_AT_ONCE = 500;

export async function runOverload(options: OverloadOptions): Promise<Overload> {
  await using groups = new AsyncDisposableStack();
  let result: Overload | undefined;
  await withCluster({ settings: SETTINGS, waitTime: WAIT_TIME_SECONDS }, async ({ cluster }) => {
    for (const node of cluster.nodes) {
      node.launcher = groups.use(new ControlGroup(options.memoryBytes)).launcher;
    }
    result = await new Run(cluster, await startWithToken(cluster), options).run();
  });
  return result as Overload;
}

class Run {
  readonly #cluster: Cluster;
  readonly #access: Access;
  readonly #options: OverloadOptions;
  readonly #peakBytes = new Map<string, number>();
  readonly #tallies = new Map<string, Tally>();
  readonly #faults = new Set<string>();
  readonly #small = { calls: 0, longestMs: 0 };
  readonly #callers = new Set<Caller>();
  #stopped: Node | undefined;
  #isOver = false;

  constructor(cluster: Cluster, access: Access, options: OverloadOptions) {
    this.#cluster = cluster;
    this.#access = access;
    this.#options = options;
  }

  async run(): Promise<Overload> {
    const sampling = setInterval(() => this.#sample(), SAMPLE_MS);
    try {
      const keys = await this.#run();
      const faults = [...this.#faults];
      return {
        keys,
        peakBytes: this.#peakBytes,
        tallies: this.#tallies,
        small: this.#small,
        faults,
      };
    } finally {
      clearInterval(sampling);
    }
  }

  async #run(): Promise<number> {
    const { nodes } = this.#cluster;
    using connections = connectionsFor(this.#access, "1.1");
    const clientOf = (token: string, some = nodes) =>
      new KevaClient({
        endpoints: some.map(({ endpoint }) => `https://${endpoint}`),
        token,
        discover: false,
        timeoutMs: SMALL.timeoutMs,
        fetch: (input, init) => fetch(input, { ...init, client: connections }),
      });
    await using admin = clientOf(this.#access.token);
    await using small = clientOf(
      (await admin.createToken("small", [], { prefixes: ["small/"] })).token,
    );
    for (let at = 0; at < SMALL.keys; at++) await small.put(`small/${at}`, "");
    {
      await using caller = new Caller(nodes[0] as Node, this.#access, connections);
      await prepare(caller);
    }
    const keys = await this.#fill(admin);
    this.#options.say?.(`${keys} keys fill the quota: ${this.#peaks()}`);
    const ledger = await this.#underLoad(admin, small);
    for (const node of nodes.filter(({ isRunning }) => isRunning)) {
      if (this.#faults.size > 0) break;
      await using own = clientOf(this.#access.token, [node]);
      const wrong = await ledger.contradictions(async (key) => (await own.get(key))?.value ?? null);
      let found = 0;
      for await (const _ of own.list({ prefix: "fill/" })) found++;
      if (found !== keys) wrong.push(`${found} of ${keys} keys`);
      for (const text of wrong) this.#faults.add(`${node.name} has ${text}`);
    }
    return keys;
  }

  /** Returns the number of keys. The quota is known to the cluster only once it has some data. */
  async #fill(admin: KevaClient): Promise<number> {
    const { keyBytes = 1_000 } = this.#options;
    let [next, stored] = [0, 0];
    const write = async (): Promise<void> => {
      while (true) {
        const then = Array.from({ length: FILL_KEYS_AT_ONCE }, () => {
          return { op: "put", key: `fill/${next++}-`.padEnd(keyBytes, "k"), value: "v" } as const;
        });
        await admin.txn({ then });
        stored += then.length;
      }
    };
    await Promise.all([write(), write()].map((writing) =>
      writing.catch((error) => {
        if (!(error instanceof KevaError && error.code === "quotaExceeded")) throw error;
      })
    ));
    return stored;
  }

  async #underLoad(admin: KevaClient, small: KevaClient): Promise<Ledger> {
    const { loads = LOADS, durationMs, say } = this.#options;
    const leader = (await admin.status()).members.find(({ status }) => status?.role === "leader")
      ?.id;
    const returning = this.#stopped = this.#cluster.nodes.findLast(({ name }) => name !== leader)!;
    const { token } = await admin.createToken("chores", ["admin"]);
    const operator = { ...this.#access, token };
    const applied = await admin.revision();
    await returning.kill();
    await this.#outrun(small, applied);
    const serving = this.#serveSmall(small);
    const loading = loads.flatMap((load) =>
      this.#cluster.nodes.map((node) =>
        this.#apply(load, node, load.isOfOperator ? operator : this.#access)
      )
    );
    try {
      await this.#goOnFor(durationMs / 2);
      this.#stopped = undefined;
      const process = returning.start();
      say?.(`${returning.name} returns: ${this.#peaks()}`);
      await until(
        "a snapshot",
        () => this.#faults.size > 0 || process.lines.some((one) => /snapshot received/.test(one)),
        SNAPSHOT_MS_MAX,
      );
      say?.(`${returning.name} has a snapshot: ${this.#peaks()}`);
      await this.#goOnFor(durationMs / 2);
    } finally {
      this.#isOver = true;
      await Promise.all([...this.#callers].map((caller) => caller[Symbol.asyncDispose]()));
      await Promise.all([serving, ...loading]);
    }
    return await serving;
  }

  async #goOnFor(ms: number): Promise<void> {
    const endAt = performance.now() + ms;
    await until("the end", () => this.#faults.size > 0 || performance.now() >= endAt, Infinity);
  }

  /** Writes until the log of the leader no longer has the entries after `index`. */
  async #outrun(small: KevaClient, index: number): Promise<void> {
    const value = new Uint8Array(OUTRUN.valueBytes);
    using connections = connectionsFor(this.#access, "1.1");
    while (this.#faults.size === 0) {
      const firsts = await Promise.all(this.#cluster.running.map(async (node) => {
        await using caller = new Caller(node, this.#access, connections);
        const text = await caller.text("/metrics").catch(() => "");
        return parseMetrics(text).get("keva_raft_first_index") ?? 0;
      }));
      if (firsts.every((first) => first > index + 1)) return;
      for (let left = OUTRUN.writes; left > 0; left--) await small.put("small/0", value);
    }
  }

  async #serveSmall(client: KevaClient): Promise<Ledger> {
    const ledger = new Ledger();
    for (let number = 0; !this.#isOver; number++) {
      const [key, value] = [utf8(`small/${1 + number % (SMALL.keys - 1)}`), utf8(`${number}`)];
      const startedAt = performance.now();
      try {
        await client.put(key, value);
        ledger.record(key, value, { effect: "done", why: "" });
        const wrong = await client.get(key).then((item) => item?.value.join() !== value.join());
        if (wrong) this.#faults.add("the small client has not read what it had written");
      } catch (error) {
        this.#faults.add(`the small client was not served: ${error}`);
      }
      this.#small.calls += 2;
      this.#small.longestMs = Math.max(this.#small.longestMs, performance.now() - startedAt);
      await pause(SMALL.pauseMs);
    }
    return ledger;
  }

  async #apply(load: Load, node: Node, access: Access): Promise<void> {
    const { name, count, version, connections = 1, run } = load;
    const tally = this.#tallies.getOrInsert(name, { served: 0, refused: 0 });
    using open = new DisposableStack();
    const clients = Array.from(
      { length: connections },
      () => open.use(connectionsFor(access, version)),
    );
    let number = 0;
    await Promise.all(Array.from({ length: count }, async (_, at) => {
      while (!this.#isOver) {
        if (node === this.#stopped) {
          await pause(AFTER_REFUSAL_MS);
          continue;
        }
        await using caller = new Caller(node, access, clients[at % connections]!);
        this.#callers.add(caller);
        try {
          await run({ caller, number: number++ });
          tally.served++;
        } catch (error) {
          if (!isRefusal(error)) this.#faults.add(`${name}: ${error}`.slice(0, 300));
          if (!this.#isOver) tally.refused++;
          await pause(AFTER_REFUSAL_MS);
        }
        this.#callers.delete(caller);
      }
    }));
  }

  #sample(): void {
    for (const node of this.#cluster.nodes) {
      if (node === this.#stopped) continue;
      if (!node.isRunning) this.#faults.add(`${node.name} has ended`);
      try {
        const { anonymousBytes } = usageOf(node.running.pid);
        this.#peakBytes.set(
          node.name,
          Math.max(this.#peakBytes.get(node.name) ?? 0, anonymousBytes || 0),
        );
      } catch {
        // It has ended, which the next sample reports.
      }
    }
  }

  #peaks(): string {
    return peaksText(this.#peakBytes);
  }
}

function peaksText(peakBytes: Overload["peakBytes"]): string {
  return [...peakBytes].map(([name, bytes]) => `${name} ${Math.ceil(bytes / 2 ** 20)} MiB`).join(
    ", ",
  );
}

export function reportText({ keys, peakBytes, tallies, small, faults }: Overload): string {
  return [
    ...[...tallies].map(([name, { served, refused }]) =>
      `${name.padEnd(32)}${`${served}`.padStart(8)} served${`${refused}`.padStart(8)} refused`
    ),
    `${keys} keys; peaks of anonymous memory: ${peaksText(peakBytes)}`,
    `the small client made ${small.calls} calls; a write and a read took at most ${
      Math.ceil(small.longestMs)
    } ms`,
    ...faults.map((fault) => `FAULT: ${fault}`),
  ].join("\n");
}
