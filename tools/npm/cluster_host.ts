/**
 * Runs a test cluster for `cluster_process.ts`. Calls and answers are lines of JSON. The process ends
 * with its standard input, which the system closes however the parent ends.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import type { Log, LogFields } from "../../src/base/mod.ts";
import { createTestCluster, type TestCluster } from "../../src/mod.ts";

export type Calls = typeof CALLS;
export type LogLine = {
  level: Exclude<keyof Log, "with">;
  event: string;
  fields: LogFields;
};
export type Answer = { id: number; value?: unknown; error?: string };

let cluster: TestCluster;

const CALLS = {
  async create(count: number, isLogged: boolean) {
    cluster = await createTestCluster(count, { http: true, ...isLogged && { log: logWith({}) } });
    return { names: cluster.names, endpoints: cluster.endpoints };
  },
  leader: () => cluster.leader(),
  start: (name: string) => cluster.start(name),
  stop: (name: string) => cluster.stop(name),
};

function send(line: LogLine | Answer): void {
  console.log(JSON.stringify(line));
}

function logWith(common: LogFields): Log {
  const at = (level: LogLine["level"]) => (event: string, fields?: LogFields) =>
    send({ level, event, fields: { ...common, ...fields } });
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    with: (fields) => logWith({ ...common, ...fields }),
  };
}

createInterface({ input: process.stdin }).on("close", () => Deno.exit()).on(
  "line",
  async (line) => {
    const { id, name, args } = JSON.parse(line);
    try {
      send({ id, value: await Reflect.apply(CALLS[name as keyof Calls], undefined, args) });
    } catch (error) {
      send({ id, error: (error as Error).message });
    }
  },
);
