/** A node in this process, with real certificates and real TLS. */

import assert from "node:assert/strict";
import { ok } from "../../../src/base/mod.ts";
import { type Context, run } from "../../../src/apps/cli/mod.ts";
import { KevaClient, KevaNode } from "../../../src/mod.ts";
import { realPorts } from "../../../src/server/platform/mod.ts";
import { denoTlsOptions } from "../../../src/server/platform/tls/tls_fetch.ts";
import { configFromText, silentLog } from "../../../src/server/embedded_options.ts";
import { Authority, type Pair } from "../../support/certificates.ts";
import { freePorts } from "../../support/ports.ts";
import { valueOf } from "../../support/value_of.ts";
import { type Transcript, world } from "./fake_context.ts";

const ACTIONS = ["admin", "consume", "write"];
const ports = realPorts();
export const theirs = await Authority.make("CN=theirs");

export type Site = {
  readonly directory: string;
  readonly node: KevaNode;
  readonly endpoint: string;
  /** What a command needs to reach the node. */
  readonly overrides: Partial<Context>;
  /** Stops the node, runs `meanwhile`, and starts it again. `node` remains the first one. */
  restart(meanwhile?: () => Promise<unknown>): Promise<void>;
  /** As the operator, in a directory with the node's `keva.toml`. */
  keva(...args: string[]): Promise<Transcript>;
  /** As a user with the profiles in `directory`, and with these variables. */
  user(env: Context["env"], ...args: string[]): Promise<Transcript>;
  read(name: string): string;
  /** Lets these names do everything. */
  allow(...names: string[]): Promise<void>;
  /** Issues a certificate into `NAME.pem`. */
  issue(name: string): Promise<Pair>;
  /** On a connection of its own. By default it trusts what the node has in `ca.pem` now. */
  client(own?: Pair, authorities?: string): KevaClient;
  /** Unlike that of the client, this watch does not connect again. */
  watch(own: Pair): Promise<{ receives(value: string): Promise<void>; close(): Promise<void> }>;
};

export async function withSite(
  test: (site: Site) => Promise<void>,
  hasClientCa = false,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "keva-ca-" });
  const [peer, user] = freePorts(2);
  const text = `[tls]\nauthority = "cluster"\n${hasClientCa ? 'client_ca = "theirs.pem"' : ""}\n` +
    `[access]\nclients = "authenticated"\n[[node]]\nidentity = "a"\naddress = "127.0.0.1"\n` +
    `keva_port = ${peer}\nuser_port = ${user}\nwait_time = 0.2\n`;
  await Deno.writeTextFile(`${directory}/keva.toml`, text);
  const config = configFromText(text, { identity: "a", workingDirectory: directory });
  const credentials = { clientAuthorities: theirs.certificate };
  const tls = hasClientCa ? { credentials, source: () => ok(credentials) } : undefined;
  const start = async () => valueOf(await KevaNode.start({ config, ports, log: silentLog, tls }));
  let node = await start();
  const restart: Site["restart"] = async (meanwhile) => {
    await node.stop();
    await meanwhile?.();
    node = await start();
  };
  const connections: Deno.HttpClient[] = [];
  const tlsFetch: Context["tlsFetch"] = (trust) => {
    const client = Deno.createHttpClient(valueOf(denoTlsOptions(trust)));
    connections.push(client);
    return ok((input, init) => fetch(input, { ...init, client }));
  };
  const read = (name: string) => Deno.readTextFileSync(`${directory}/${name}`);
  const command = async (args: string[], overrides: Partial<Context>) => {
    const given = world({
      args: [...args, "--timeout", "60"],
      overrides: { ports, tlsFetch, ...overrides },
    });
    return { exit: await run(given.context), stdout: given.stdout(), stderr: given.stderr() };
  };
  const env = {
    KEVA_CONFIG_FILE: `${directory}/keva.toml`,
    KEVA_TOKEN_FILE: `${directory}/operator.token`,
  };
  const keva = (...args: string[]) => command(args, { env });
  const asUser: Site["user"] = (env, ...args) =>
    command(args, { env, configDirectory: `${directory}/user` });
  const issue = async (name: string) => {
    const { exit, stderr } = await keva("ca", "issue", name, "--out", `${directory}/${name}.pem`);
    assert.equal(exit, 0, stderr);
    return { certificate: read(`${name}.pem`), privateKey: read(`${name}.pem`) };
  };
  const allow = async (...names: string[]) => {
    for (const rule of names.flatMap((name) => ACTIONS.map((one) => `p, ${name}, *, ${one}`))) {
      assert.equal((await keva("policy", "add", rule)).exit, 0);
    }
  };
  const client = (own?: Pair, authorities = read("ca.pem")) =>
    new KevaClient({
      endpoints: [`https://127.0.0.1:${user}`],
      discover: false,
      timeoutMs: 60_000,
      fetch: valueOf(tlsFetch({ authorities, own })),
    });
  const watch = async (own: Pair) => {
    const send = valueOf(tlsFetch({ authorities: read("ca.pem"), own }));
    const { status, body } = await send(`https://127.0.0.1:${user}/v1/storage/watch`);
    assert.ok(status === 200 && body !== null);
    const reader = body.getReader();
    const receives = async (value: string) => {
      for (let text = ""; !text.includes(value);) {
        const next = await reader.read();
        assert.ok(!next.done, "the watch has ended");
        text += new TextDecoder().decode(next.value);
      }
    };
    return { receives, close: () => reader.cancel() };
  };
  try {
    await node.client().authority({ timeoutMs: 60_000 });
    const own = {
      node,
      restart,
      endpoint: `https://127.0.0.1:${user}`,
      overrides: { ports, tlsFetch },
    };
    await test({ ...own, directory, keva, user: asUser, read, allow, issue, client, watch });
  } finally {
    for (const one of connections) one.close();
    await node.stop();
    await Deno.remove(directory, { recursive: true });
  }
}
