/**
 * `node tools/release/smoke.ts BINARY` shows that a binary works on this machine. It makes a secure
 * cluster of three nodes on loopback, writes, kills and restarts all nodes, and restores a backup.
 *
 * It imports only modules of Node, so that the release workflow need install nothing on any platform.
 */

import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

const NODES = ["n1", "n2", "n3"];
const TIMEOUT_MS = 120_000;
const POLL_MS = 200;

const [given, ...givenPorts] = process.argv.slice(2);
if (given === undefined) {
  console.error("Usage: node tools/release/smoke.ts BINARY [six ports; by default, free ones]");
  process.exit(2);
}
const binary = resolve(given);
using directory = mkdtempDisposableSync(join(tmpdir(), "keva-smoke-"));
// Neither the variables nor the profiles of the user may lead a command to another cluster.
const inherited = Object.entries(process.env).filter(([name]) => !/^(KEVA|XDG)_/.test(name));
const env = { ...Object.fromEntries(inherited), HOME: directory.path, APPDATA: directory.path };
const options = { cwd: directory.path, env };
const running: ChildProcess[] = [];

async function keva(line: string): Promise<string> {
  console.log(`keva ${line.replace(/keva1_\S+/, "INVITATION")}`);
  const run = promisify(execFile)(binary, line.split(" "), { ...options, timeout: TIMEOUT_MS });
  run.child.stdin?.end();
  return (await run).stdout;
}

/** Repeats a command until it succeeds, with an output that `isDone` accepts. */
async function until(line: string, isDone = (_: string) => true): Promise<void> {
  for (const deadline = performance.now() + TIMEOUT_MS;; await setTimeout(POLL_MS)) {
    const hasEnded = running.some(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null);
    assert.ok(!hasEnded, "a node has ended");
    try {
      const text = await keva(line);
      return assert.ok(isDone(text), text);
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}

function serve(node: string): void {
  const stdio = ["ignore", "inherit", "inherit"] as const;
  running.push(spawn(binary, ["serve", "-w", node], { ...options, stdio: [...stdio] }));
}

async function killAll(): Promise<void> {
  for (const node of running.splice(0)) {
    if (node.kill("SIGKILL")) await once(node, "exit");
  }
}

async function sixPorts(): Promise<number[]> {
  if (givenPorts.length > 0) return givenPorts.map(Number);
  const servers = [...NODES, ...NODES].map(() => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

async function makeCluster(): Promise<void> {
  const ports = await sixPorts();
  const flags = (node: string) =>
    `-i ${node} -w ${node} --no-serve ` +
    `--listen 127.0.0.1:${ports.pop()},127.0.0.1:${ports.pop()}`;
  const invitation = /keva join (keva1_\S+)/.exec(await keva(`init ${flags("n1")}`))?.[1];
  assert.ok(invitation !== undefined, "keva init has printed no invitation");
  serve("n1");
  for (const node of NODES.slice(1)) {
    await until("status -w n1");
    await keva(`join ${invitation} ${flags(node)}`);
    serve(node);
  }
  await until("status -w n1", (text) => text.includes("3 voters"));
}

try {
  await makeCluster();
  for (const node of NODES) await until(`put ${node} written -w ${node}`);
  await killAll();
  NODES.forEach(serve);
  for (const node of NODES) {
    await until(`export -w ${node}`, (text) => text.match(/written/g)?.length === NODES.length);
  }
  await until("status -w n1");
  await keva("backup smoke.snap -w n2");
  await killAll();
  const restore = "init --from smoke.snap -i n1 -w restored --no-serve";
  const [peer, client] = await sixPorts();
  await keva(`${restore} --listen 127.0.0.1:${peer},127.0.0.1:${client}`);
  serve("restored");
  await until("get n3 -w restored", (text) => text.trim() === "written");
  console.log(`${given} works.`);
} finally {
  await killAll();
}
