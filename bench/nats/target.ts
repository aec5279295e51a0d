/** Three nodes of NATS with a key-value bucket. `bench/README.md` says what it guarantees. */

import { freePorts } from "../../tests/support/ports.ts";
import { ROOT } from "../../tools/paths.ts";
import { findOrFetch, printedVersion } from "../debian.ts";
import { NAMES, type RowsOnly, RowsOnlyTarget } from "../rows_only.ts";
import type { TargetKind } from "../target.ts";
import { NatsConnection } from "./connection.ts";
import { type Answer, KEY_PREFIX, publication, STREAM } from "./wire.ts";

/** A bucket without history and without direct gets. */
const BUCKET = {
  name: STREAM,
  subjects: [`${KEY_PREFIX}>`],
  storage: "file",
  num_replicas: NAMES.length,
  max_msgs_per_subject: 1,
  discard: "new",
  allow_rollup_hdrs: true,
  deny_delete: true,
  allow_direct: false,
};

/** Requests get no answer until there is a leader, so they are soon repeated. */
const ANSWER_MS_MAX = 1_000;

/** Rejects with the reason if NATS can neither be found nor downloaded. */
export async function natsKind(): Promise<TargetKind> {
  const { path, version } = await findOrFetch({
    installed: "nats-server",
    packages: ["nats-server"],
    directory: `${ROOT}/dist/nats`,
    packaged: "/usr/sbin/nats-server",
    versionOf,
  });
  return { name: "nats", version, make: (directory) => new RowsOnlyTarget(nats(path), directory) };
}

async function versionOf(binary: string): Promise<string> {
  const version = await printedVersion([binary, "--version"], /^nats-server: v(\S+)$/m);
  if (version.localeCompare("2.10", "en", { numeric: true }) >= 0) return version;
  throw new Error(`${binary} is version ${version}; sync_interval needs 2.10`);
}

function nats(binary: string): RowsOnly {
  const peerPorts = freePorts(2 * NAMES.length);
  const ports = peerPorts.splice(0, NAMES.length);
  const routes = peerPorts.map((port) => `nats://127.0.0.1:${port}`);
  return {
    name: "nats",
    generator: new URL("./load.ts", import.meta.url).href,
    ports,
    prepare(number, directory) {
      const settings = {
        server_name: NAMES[number],
        listen: `127.0.0.1:${ports[number]}`,
        jetstream: { store_dir: directory, sync_interval: "always" },
        cluster: { name: "bench", listen: `127.0.0.1:${peerPorts[number]}`, routes },
      };
      Deno.writeTextFileSync(`${directory}/nats.conf`, JSON.stringify(settings, null, 2));
      return [binary, "--config", `${directory}/nats.conf`];
    },
    async isReady(port) {
      const { error, cluster } = await ask(port, "INFO");
      if (error?.code === 404) await ask(port, "CREATE");
      return cluster?.replicas?.filter(({ current }) => current).length === NAMES.length - 1;
    },
    leader: async () => (await ask(ports[0] as number, "INFO")).cluster?.leader,
  };
}

async function ask(port: number, action: "CREATE" | "INFO"): Promise<Answer> {
  const connection = await NatsConnection.connect(port);
  const timer = setTimeout(() => connection.close("no answer"), ANSWER_MS_MAX);
  try {
    const replyTo = connection.replySubject();
    const body = new TextEncoder().encode(action === "CREATE" ? JSON.stringify(BUCKET) : "");
    const request = publication(`$JS.API.STREAM.${action}.${STREAM}`, { replyTo, body });
    return JSON.parse(await connection.call(request, replyTo));
  } finally {
    clearTimeout(timer);
    connection.close();
  }
}
