/** Measures HTTP/2 next to HTTP/1.1, and Deno KV next to Deno's local database. */

import { printed } from "../../tests/e2e/support/process.ts";
import { ROOT } from "../../tools/paths.ts";
import type { Goal, Series } from "../comparison.ts";
import { VALUE_BYTES } from "../workload.ts";
import type { Experiment } from "./experiment.ts";

const ROUNDS = 7;
const REQUESTS_AT_ONCE = 60;
const STREAMS = 10;

/** `h2load` sends both versions, so that the clients cost about the same. */
export const http2: Experiment = {
  name: "HTTP/2",
  run: (stage) =>
    stage.with("keva", async ({ directory, ports }) => {
      const urls = Array.from({ length: 1_000 }, (_, at) =>
        `http://127.0.0.1:${ports[0]}/v1/storage/key/key-${at}`);
      await Deno.writeTextFile(`${directory}/urls`, urls.join("\n"));
      await Deno.writeFile(`${directory}/value`, new Uint8Array(VALUE_BYTES));
      const rate = async (...args: string[]) => {
        const report = await printed("h2load", {
          args: ["-i", "urls", "-D1", ...args],
          cwd: directory,
        });
        if (!/ 0 failed.* 0 3xx, 0 4xx, 0 5xx/s.test(report)) {
          throw new Error(report);
        }
        return Number(/([\d.]+) req\/s/.exec(report)?.[1]);
      };
      const series: Series[] = [];
      for (const [what, args] of Object.entries({ writes: ["-d", "value"], reads: [] })) {
        series.push(
          ...await sideBySide(what, { of: "keva", relation: "≥", bound: 0.8 }, {
            "HTTP/2": () =>
              rate(`-c${REQUESTS_AT_ONCE / STREAMS}`, `-m${STREAMS}`, ...args),
            "HTTP/1.1": () => rate(`-c${REQUESTS_AT_ONCE}`, "--h1", ...args),
          }),
        );
      }
      return series;
    }, { alone: true }),
};

export const denoKv: Experiment = {
  name: "Deno KV",
  run: (stage) =>
    stage.with("keva", async ({ directory, ports }) => {
      const series: Series[] = [];
      for (
        const [what, clients] of [["set", "32"], ["set", "1"], ["get", "32"], ["get", "1"]] as const
      ) {
        const rate = async (database: string) =>
          Number(
            await printed(Deno.execPath(), {
              args: [
                "run",
                "-A",
                "--unstable-kv",
                `${ROOT}/bench/keva/deno_kv.ts`,
                database,
                what,
                clients,
              ],
              env: { DENO_KV_ACCESS_TOKEN: "none" },
            }),
          );
        series.push(
          ...await sideBySide(`kv.${what}, ${clients} at once`, null, {
            "three nodes": () => rate(`http://127.0.0.1:${ports[0]}/deno/bench`),
            "a file": () => rate(`${directory}/local.db`),
          }),
        );
      }
      return series;
    }),
};

/** Measures two rates in turn. The first round only warms up. */
async function sideBySide(
  what: string,
  goal: Goal | null,
  two: Readonly<Record<string, () => Promise<number>>>,
): Promise<Series[]> {
  const sides = Object.entries(two).map(([name, measure]) => ({
    name,
    measure,
    rates: [] as number[],
  }));
  for (let round = 0; round <= ROUNDS; round++) {
    for (const { measure, rates } of sides) rates.push(await measure());
  }
  const [first = [], second = []] = sides.map(({ rates }) => rates.slice(1));
  return [
    ...sides.map(({ name, rates }) => ({
      name: `${what}, ${name}: per s`,
      goal: null,
      values: { keva: rates.slice(1) },
    })),
    {
      name: `${what}: ${Object.keys(two).join(" to ")}`,
      goal,
      values: { keva: first.map((rate, at) => rate / (second[at] as number)) },
    },
  ];
}
