/**
 * Real nodes in memory for the tests of commands. `withCluster` and `on` run a client command against a
 * ready cluster. A `Site` has machines on which commands run nodes, and clusters for a `Laptop`.
 */

import assert from "node:assert/strict";
import {
  type Address,
  type Disk,
  type Network,
  NetworkError,
  ok,
  pemText,
  utf8,
} from "../../../src/base/mod.ts";
import type { KevaClient } from "../../../src/client/mod.ts";
import { MemoryDisk, MemoryNetwork } from "../../../src/server/memory/mod.ts";
import { createTestCluster, type TestCluster } from "../../../src/mod.ts";
import {
  ed25519,
  nativeHash,
  systemClock,
  systemProcess,
  tlsNetwork,
} from "../../../src/server/platform/mod.ts";
import { configText } from "../../../src/server/embedded_options.ts";
import { KevaNode } from "../../../src/server/mod.ts";
import { type Context, run } from "../../../src/apps/cli/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { simEndpoint } from "../../support/sim_secure_network.ts";
import { until } from "../../support/wait.ts";
import { keva, type Transcript, world, type WorldOptions } from "./fake_context.ts";

const hash = nativeHash();
const MEMORY_BYTES = 4 * 1024 ** 3;
/** These tests start hundreds of nodes, and each would examine the limits of this process. */
const PROCESS: Context["ports"]["process"] = {
  ...systemProcess,
  memoryLimitBytes: () => MEMORY_BYTES,
  spareFiles: (enough) => enough,
  returnMemory: () => {},
  privateBytes: () => undefined,
};

export type Machine = {
  readonly hostname: string;
  /** By the names of their devices. The last one leads to the other machines. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly disk: Disk;
  readonly clockAheadMs?: number;
  readonly env?: Record<string, string>;
};

export type Files = Readonly<Record<string, Uint8Array>>;

export const FOLDER = "/home/ann/.config/keva";

export function diskWith(files: Files = {}): Disk {
  const disk = new MemoryDisk(systemClock());
  for (const [path, bytes] of Object.entries({ "/dev/null": utf8(""), ...files })) {
    disk.makeDirectory(path.slice(0, path.lastIndexOf("/")));
    disk.open(path, "create").writeAt(0, bytes);
  }
  return disk;
}

export function filesOf(disk: Disk, directory = ""): Files {
  return Object.fromEntries(
    disk.list(directory || "/").flatMap((name) => {
      const path = `${directory}/${name}`;
      const isDirectory = disk.permissions(path).mode === 0o700;
      return isDirectory
        ? Object.entries(filesOf(disk, path))
        : [[path, disk.read(path, Infinity)]];
    }),
  );
}

export function machine(number: number, given: Partial<Machine> = {}): Machine {
  const usual = { hostname: `host${number}`, addresses: { eth0: `10.0.0.${number}` } };
  return { ...usual, disk: diskWith(), ...given };
}

export type Running = {
  /** Standard output and standard error so far. */
  readonly text: string;
  readonly exit: Promise<number>;
  /** The node that the command has started last. */
  readonly node: KevaNode;
  readonly client: KevaClient;
  /** Waits for the output, and returns its first group. */
  line(pattern: RegExp): Promise<string>;
  stop(): Promise<number>;
};

/** Machines in one network, which encrypts nothing. */
export class Site {
  /** The name server. Several addresses are separated by ", ". */
  readonly names = new Map<string, string>();
  /** Called before a node opens its port for clients. */
  onClientPort = (_: Machine): void => {};
  /** All requests of laptops that have reached a host. */
  readonly arrived: { readonly url: string; readonly authorization: string | null }[] = [];
  readonly #network = new MemoryNetwork(systemClock());
  readonly #commands: Running[] = [];
  readonly #clusters: RemoteCluster[] = [];

  start(machine: Machine, ...args: string[]): Running {
    const given = world({ args, env: machine.env ?? {} });
    let [node, hasEnded] = [undefined as KevaNode | undefined, false];
    const exit = run({
      ...given.context,
      hostname: () => machine.hostname,
      ports: { ...given.context.ports, ...this.#portsOf(machine) },
      startNode: async (options) => {
        const started = await KevaNode.start(options);
        if (started.ok) node = started.value;
        return started;
      },
    }).finally(() => hasEnded = true);
    const command: Running = {
      exit,
      get text() {
        return given.stdout() + given.stderr();
      },
      get node() {
        return node ?? assert.fail(command.text);
      },
      get client() {
        return command.node.client();
      },
      line: (pattern) =>
        until(`a line like ${pattern}`, () => {
          const match = pattern.exec(command.text);
          assert.ok(match !== null || !hasEnded, `ended without ${pattern}:\n${command.text}`);
          return match?.[1] ?? match?.[0];
        }),
      stop: async () => {
        await until("a node that serves", () => hasEnded || / serves /.test(given.stdout()));
        if (!hasEnded) given.raise("SIGTERM");
        return await exit;
      },
    };
    this.#commands.push(command);
    return command;
  }

  /** The output of a command that must end with `code`. */
  async run(machine: Machine, args: readonly string[], code = 0): Promise<string> {
    const command = this.start(machine, ...args);
    assert.equal(await command.exit, code, command.text);
    return command.text;
  }

  /** Starts a cluster of one node, which laptops reach as `host`. */
  async addCluster(host: string, signer = authorityNamed(host)): Promise<RemoteCluster> {
    const number = this.#clusters.length + 1;
    const place = { identity: "n1", address: `10.0.0.${number}`, peerPort: 1, userPort: 2 };
    const text = configText([place], 'insecure = true\n[access]\nclients = "authenticated"\n');
    const disk = diskWith({ "/keva.toml": utf8(text) });
    const command = this.start(machine(number, { hostname: "n1", disk }), "serve");
    await command.line(/ serves /);
    const { token: adminToken } = await command.client.createToken("root", ["admin"], PATIENT);
    for (const action of ["admin", "consume", "write"]) {
      await command.client.addPolicy(`p, role:admin, *, ${action}`, PATIENT);
    }
    const hosts = { hosts: [host], members: [host] };
    const cluster = { node: command.node, adminToken, ...hosts, signer, builtIn: signer || null };
    this.#clusters.push(cluster);
    return cluster;
  }

  /** TLS is simulated: a request arrives if `authorities` has the signer of its host. */
  fetchTrusting(authorities: string): Context["fetch"] {
    return async (input, init) => {
      const url = String(input);
      const { hostname, pathname, protocol } = new URL(url);
      const cluster = this.#clusters.find(({ hosts }) => hosts.includes(hostname));
      if (cluster === undefined) throw new TypeError("client error (Connect): refused");
      if (
        protocol === "https:" && (cluster.signer === "" || !authorities.includes(cluster.signer))
      ) {
        const cause = new Error("invalid peer certificate: UnknownIssuer");
        throw new TypeError("fetch failed", { cause });
      }
      this.arrived.push({ url, authorization: new Headers(init?.headers).get("authorization") });
      if (protocol === "http:" && cluster.signer !== "") {
        throw new TypeError("invalid HTTP version parsed");
      }
      if (pathname === "/v1/authority" && cluster.builtIn !== null) {
        const { origin } = (await cluster.node.client().status(PATIENT)).members[0]?.status ?? {};
        return Response.json({ certificates: cluster.builtIn, origin });
      }
      const response = await cluster.node.fetch(input, init);
      if (pathname !== "/v1/members/endpoints" || !response.ok) {
        return cluster.intercept?.(url, response) ?? response;
      }
      const endpoints = cluster.members.map((host) => `${host}:380`);
      return Response.json({ ...await response.json(), endpoints });
    };
  }

  /** The output of `keva token invite` at the first host of the cluster. */
  async invite(cluster: RemoteCluster, name: string): Promise<string> {
    const laptop = new Laptop(this);
    writeFile(laptop.disk, "ca.pem", cluster.signer);
    const trust = cluster.signer === "" ? [] : ["--cacert", "ca.pem"];
    const endpoint = `${cluster.signer === "" ? "http://" : ""}${cluster.hosts[0]}`;
    const flags = ["-e", endpoint, "--token", cluster.adminToken, ...trust];
    return await laptop.ok([
      "token",
      "invite",
      name,
      "--role",
      "admin",
      "--timeout",
      "60",
      ...flags,
    ]);
  }

  /** Listens as another program would. */
  async occupy(machine: Machine, address: Address): Promise<void> {
    await this.#networkOf(machine).listen(address, (connection) => connection.close());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#commands.map((command) => command.stop()));
  }

  #portsOf(machine: Machine): Partial<Context["ports"]> {
    const network = this.#networkOf(machine);
    const clock = systemClock();
    return {
      clock: {
        ...clock,
        wallTime: () => clock.wallTime() + (machine.clockAheadMs ?? 0),
        // The real one makes the runtime poll its sockets, which is costly, and there are none here.
        yield: () => new Promise((resolve) => clock.soon(resolve)),
      },
      disk: machine.disk,
      network,
      process: PROCESS,
      secureNetwork: { as: (pem) => simEndpoint(network, ed25519.publicKey(pem)) },
      tlsNetwork: {
        ...tlsNetwork,
        listen: async (address, { accept }) => {
          this.onClientPort(machine);
          return { ...await network.listen(address, accept), use: () => {} };
        },
      },
    };
  }

  #networkOf({ addresses }: Machine): Network {
    const own = Object.entries({ lo: "127.0.0.1", ...addresses })
      .map(([device, host]) => ({ device, host }));
    const outer = own.at(-1)?.host as string;
    const inner = this.#network.at(outer);
    const ip = (host: string) => this.names.get(host) ?? host;
    return {
      ownAddresses: () => own,
      resolve: (name) => Promise.resolve(/^[\d., ]+$/.test(ip(name)) ? ip(name).split(", ") : []),
      listen: ({ host, port }, accept) =>
        own.some((one) => one.host === ip(host))
          ? inner.listen({ host: ip(host), port }, accept)
          : Promise.reject(new NetworkError("unreachable", `${host}: no address of this machine`)),
      dial: async ({ host, port }, timeoutMs) =>
        Object.assign(await inner.dial({ host: ip(host), port }, timeoutMs), {
          local: { host: outer, port: 1 },
        }),
    };
  }
}

/** The files after each change of `disk`, as `kill -9` would leave them. */
export function recordStates(disk: Disk): Files[] {
  const states: Files[] = [];
  let last = "";
  const record = <T>(result: T): T => {
    const files = filesOf(disk);
    const shape = Object.entries(files).map(([path, bytes]) => `${path} ${hash.crc32(bytes)}`)
      .join();
    if (shape !== last) states.push(files);
    last = shape;
    return result;
  };
  const [open, rename, remove] = [
    disk.open.bind(disk),
    disk.rename.bind(disk),
    disk.remove.bind(disk),
  ];
  disk.rename = (from, to) => record(rename(from, to));
  disk.remove = (path) => record(remove(path));
  disk.open = (path, mode) => {
    const file = record(open(path, mode));
    const writeAt = file.writeAt.bind(file);
    // Nothing reads an unfinished file, so its content makes no other state.
    if (!/\.(new|tmp)$/.test(path)) file.writeAt = (at, bytes) => record(writeAt(at, bytes));
    return file;
  };
  return states;
}

export async function withCluster(
  test: (cluster: TestCluster) => Promise<void>,
  size = 1,
): Promise<void> {
  const cluster = await createTestCluster(size);
  try {
    await test(cluster);
  } finally {
    await cluster.close();
  }
}

/** Runs a command whose requests all go to the node n1. */
export function on(
  cluster: TestCluster,
  args: readonly string[],
  { stdin = "", ...options }: Pick<WorldOptions, "disk" | "env" | "overrides"> & {
    readonly stdin?: string | Uint8Array;
  } = {},
): Promise<Transcript> {
  const fetch: Context["fetch"] = (input, init) => cluster.node("n1").fetch(input, init);
  return keva(args, { ...options, cluster: { fetch }, stdin: bytesOf(stdin) });
}

export function writeFile(disk: Disk, path: string, content: string | Uint8Array): void {
  disk.remove(path);
  const file = disk.open(path, "create");
  file.writeAt(0, bytesOf(content));
  file.close();
}

function bytesOf(content: string | Uint8Array): Uint8Array {
  return typeof content === "string" ? utf8(content) : content;
}

export function authorityNamed(name: string): string {
  return pemText({ label: "CERTIFICATE", bytes: utf8(name), encrypted: false });
}

type RemoteCluster = {
  readonly node: KevaNode;
  readonly adminToken: string;
  /** The hosts that answer, each on port 380. */
  hosts: string[];
  /** The hosts that the cluster calls its members. */
  members: string[];
  /** Has signed the certificates of the hosts. Empty: they have no TLS. */
  signer: string;
  /** What the cluster calls its authority. Null: it has none. */
  builtIn: string | null;
  /** Changes what the client gets for an answer. */
  intercept?: ((url: string, response: Response) => Response) | undefined;
};

const PATIENT = { timeoutMs: 60_000 };

export function laptopTest(
  name: string,
  test: (parts: { site: Site; cluster: RemoteCluster; laptop: Laptop }) => Promise<void>,
): void {
  Deno.test(name, async () => {
    await using site = new Site();
    await test({ site, cluster: await site.addCluster("a1"), laptop: new Laptop(site) });
  });
}

/** A user's machine, with a disk that can fail. */
export class Laptop {
  readonly disk = new SimDisk();
  configDirectory: string | undefined = FOLDER;
  readonly #site: Site;

  constructor(site: Site) {
    this.#site = site;
  }

  keva(
    args: readonly string[],
    env: Record<string, string> = {},
    stdin = "",
  ): Promise<Transcript> {
    const overrides: Partial<Context> = {
      configDirectory: this.configDirectory,
      fetch: this.#site.fetchTrusting(""),
      tlsFetch: ({ authorities = "" }) => ok(this.#site.fetchTrusting(authorities)),
    };
    return keva(args, { env, stdin: utf8(stdin), disk: this.disk, overrides });
  }

  /** The output of a command that must succeed. */
  async ok(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const { exit, stdout, stderr } = await this.keva(args, env);
    assert.equal(exit, 0, `${args.join(" ")}: ${stderr}`);
    return stdout.trim();
  }

  /** The message of a command that must fail. */
  async fails(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const { exit, stderr } = await this.keva(args, env);
    assert.notEqual(exit, 0, args.join(" "));
    return stderr;
  }

  async logIn(cluster: RemoteCluster, name: string, ...flags: string[]): Promise<string> {
    return await this.ok(["login", await this.#site.invite(cluster, name), ...flags]);
  }

  read(path: string): string {
    return new TextDecoder().decode(this.disk.read(path, 1 << 20));
  }
}
