/** Measures the memory of a node that is told that it has 1 GiB, while callers take all they can. */

import { utf8 } from "../../src/base/mod.ts";
import { HttpClient } from "../../tests/e2e/support/http.ts";
import { textOf } from "../../tests/e2e/support/kv.ts";
import type { Series } from "../comparison.ts";
import { GREEDY, ITEMS, LONG, LONG_VALUE, PREFIX } from "../floods/greedy.ts";
import { SECURED } from "../keva/guarded.ts";
import { parseMetrics } from "../metrics.ts";
import type { Target } from "../target.ts";
import { peakBytesOf, resetPeak } from "../usage.ts";
import { type Experiment, pause, type Stage } from "./experiment.ts";

const CLIENT = new URL("../floods/greedy.ts", import.meta.url).pathname;
const MIB = 2 ** 20;
const MEMORY_MIB = 1_024;
/** The second is the default, which other experiments lower. */
const SETTINGS = `storage.memory_bytes = ${MEMORY_MIB * MIB}\n` +
  `limits.connections_per_address_max = 2048\n${SECURED}`;
const DATA = { items: 10_000, value: utf8("x".repeat(10_000)), writers: 20 };
/** The time of a case after its connections are open and its pool has stopped filling. */
const CASE_MS = 10_000;
const VISIT_MS = 100;
const TIMEOUT_MS = 10_000;

export const floodMemory: Experiment = {
  name: "memory under floods",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const shape = { alone: true, settings: SETTINGS } as const;
    return await stage.with("keva", (target) => measureAll(target, stage), shape);
  },
};

async function measureAll(target: Target, stage: Stage): Promise<Series[]> {
  const { operator, ports: [port], nodes: [node], directory } = target as Required<Target>;
  const CA = await Deno.readTextFile(`${directory}/ca.pem`);
  const tokenOf = async (name: string, prefix: string): Promise<string> => {
    const body = utf8(JSON.stringify({ name, prefixes: [prefix] }));
    return JSON.parse(await ask(operator, "POST /v1/tokens", body)).token;
  };
  await fill(operator, DATA.items * stage.scale);
  const modest = new HttpClient(port!, "127.0.0.1", { caCerts: [CA] });
  modest.token = await tokenOf("modest", "modest/");
  const rows: Series[] = [];
  for (const [at, [name, [pool]]] of Object.entries(GREEDY).entries()) {
    const env = { CA, TOKEN: await tokenOf(`greedy-${at}`, PREFIX) };
    resetPeak(node!.pid);
    const args = ["run", "-A", "--no-check", CLIENT, name, String(port), String(stage.scale)];
    const greedy = new Deno.Command(Deno.execPath(), { args, env, stdin: "piped", stdout: "piped" })
      .spawn();
    let [openAt, grewAt] = [Infinity, 0];
    void greedy.stdout.getReader().read().then(() => openAt = performance.now());
    // The use of the pool shows that the flood is not simply refused for a mistake in its requests.
    let used = 0;
    const look = (text: string): void => {
      const percent = percentUsed(text, pool);
      if (percent > used + 1 && used < 100 * stage.scale) grewAt = performance.now();
      if (percent > used + 1) used = percent;
    };
    const faults: string[] = [];
    const visitsMs = [0];
    while (performance.now() < Math.max(openAt, grewAt) + CASE_MS * stage.scale) {
      await Promise.all([
        visit(modest).then((ms) => visitsMs.push(ms), (error) => faults.push(error.message)),
        ask(operator, "GET /metrics").then(look, () => {}),
        pause(VISIT_MS),
      ]);
    }
    await greedy.stdin.close();
    if (!(await greedy.status).success) throw new Error(`${name}: the greedy caller has failed`);
    await ask(operator, "GET /readyz").catch((error) => {
      throw new Error(`after ${name}, the node does not serve: ${error.message}`);
    });
    const peakMib = peakBytesOf(node!.pid) / MIB;
    const figures = `${Math.round(peakMib)} MiB, ${Math.round(used)} % of the pool ${pool}, ` +
      `slowest visit ${Math.round(Math.max(...visitsMs))} ms`;
    stage.say([`${name}: ${figures}`, ...new Set(faults)].join("\n  "));
    rows.push(
      atMost(`${name}: peak RSS MiB`, MEMORY_MIB, peakMib),
      atMost(`${name}: failures of a modest caller`, 0, faults.length),
    );
  }
  return rows;
}

async function fill(operator: HttpClient, items: number): Promise<void> {
  await ask(operator, `PUT /v1/storage/key/${LONG}`, utf8(LONG_VALUE));
  let at = 0;
  await Promise.all(Array.from({ length: DATA.writers }, async () => {
    while (at < items) await ask(operator, `PUT /v1/storage/key/${ITEMS}${at++}`, DATA.value);
  }));
  operator.close();
}

/** Writes and reads on a new connection, and returns the milliseconds that this took. */
async function visit(client: HttpClient): Promise<number> {
  const startedAt = performance.now();
  const value = crypto.randomUUID();
  try {
    await ask(client, "PUT /v1/storage/key/modest/a", utf8(value));
    if (await ask(client, "GET /v1/storage/key/modest/a") !== value) throw new Error("wrong value");
    return performance.now() - startedAt;
  } finally {
    client.close();
  }
}

/** Rejects unless the request succeeds. */
async function ask(client: HttpClient, line: string, body?: Uint8Array): Promise<string> {
  const [method, path] = line.split(" ");
  const answer = await client.request(method!, path!, {
    timeoutMs: TIMEOUT_MS,
    ...body && { body },
  });
  if (answer.status >= 300) throw new Error(`${line}: ${answer.status} ${textOf(answer.body)}`);
  return textOf(answer.body);
}

function percentUsed(text: string, pool: string): number {
  const metrics = parseMetrics(text);
  const of = (what: string) => metrics.get(`keva_pool_${what}{pool="${pool}"}`) ?? NaN;
  return 100 * of("used") / of("limit");
}

function atMost(name: string, bound: number, value: number): Series {
  return { name, goal: { of: "keva", relation: "≤", bound }, values: { keva: [value] } };
}
