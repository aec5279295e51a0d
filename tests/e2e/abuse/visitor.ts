/**
 * Follows the scripts up to a random byte, and then breaks the connection off in a random way. It also
 * listens in place of a stopped node, and does the same to the connections of the others.
 *
 * It runs as a process of its own, whose end closes what is left: deno run -A visitor.ts PLAN
 */

import { createServer } from "node:net";
import { type Address, limits } from "../../../src/base/mod.ts";
import { ed25519, secureNetwork } from "../../../src/server/platform/mod.ts";
import { Authority } from "../../support/certificates.ts";
import { Ended, RawSocket } from "../../support/raw_socket.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { pause } from "../../support/wait.ts";
import {
  type HttpPort,
  httpScripts,
  type KeyedPort,
  keyedScripts,
  type Script,
} from "./scripts.ts";

export type Plan = {
  readonly seed: number;
  readonly durationMs: number;
  readonly clients: readonly HttpPort[];
  readonly nodes: readonly KeyedPort[];
  readonly autopilot: KeyedPort;
  readonly ui: HttpPort;
  /** The port of the stopped node, whose key the others trust. */
  readonly vacant: Address;
};

/** What it prints at its end. */
export type Visits = {
  /** By the way in which they were broken off. */
  readonly counts: Record<string, number>;
  /** The stages that no connection has reached, although it did all that comes before. */
  readonly unreached: readonly string[];
};

/** Where a connection is broken off. */
type Cut = {
  readonly socket: RawSocket;
  /** Resolves when the other side is about to give up, or has just done so. */
  readonly deadline: () => Promise<void>;
  /** Sends all that the script has left. */
  readonly goOn: () => Promise<void>;
};

const VISIT_EVERY_MS = 40;
/** A deadline is hard to hit, so several connections try at once. */
const AT_DEADLINE = { connections: 6, earlyMs: 8, lateMs: 8 };
const OPEN_MAX = 600;
const NOISE = crypto.getRandomValues(new Uint8Array(65_536));
const NOISE_PIECES = 64;
/** The handshake of a listening node and its number have fewer bytes. */
const ANSWER_BYTES_MAX = 1_200;
const OUTGOING = "connections that nodes make";

const plan: Plan = JSON.parse(Deno.args[0] as string);
const random = new SeededRandom(plan.seed);
const counts: Visits["counts"] = {};
const reached = new Set<string>();
let open = 0;

const ENDINGS: Readonly<Record<string, (cut: Cut) => unknown>> = {
  "close": () => {},
  "reset": ({ socket }) => reset(socket),
  "half close": ({ socket, deadline }) => (socket.tcp.end(), deadline()),
  "stall": ({ deadline }) => deadline().then(() => pause(1_000)),
  "noise": ({ socket }) => sendNoise(socket),
  "end of TLS, then noise": async ({ socket }) => {
    await socket.send(await orTimeout(socket.closeNotify(), 200) ?? NOISE);
    await sendNoise(socket);
  },
  "close at the deadline": ({ deadline }) => deadline(),
  "reset at the deadline": ({ socket, deadline }) => deadline().then(() => reset(socket)),
  "go on at the deadline": ({ deadline, goOn }) => deadline().then(goOn).then(() => pause(100)),
  "go on at the deadline, then reset": async ({ socket, deadline, goOn }) => {
    await deadline().then(goOn);
    reset(socket);
  },
};

function reset({ tcp }: RawSocket): void {
  if (!tcp.destroyed) tcp.resetAndDestroy();
}

async function sendNoise(socket: RawSocket): Promise<void> {
  for (let left = NOISE_PIECES; left > 0 && !socket.isEnded; left--) {
    await orTimeout(socket.send(NOISE), 50);
  }
}

function orTimeout<T>(promise: Promise<T>, ms: number): Promise<T | void> {
  return Promise.race([promise, pause(ms)]);
}

function pick<T>(all: readonly T[]): T {
  return all[random.below(all.length)] as T;
}

function near(atMs: number, slackMs = 0): Promise<void> {
  const { earlyMs, lateMs } = AT_DEADLINE;
  const offMs = random.below(earlyMs + lateMs + slackMs) - earlyMs;
  return pause(Math.max(0, atMs + offMs - performance.now()));
}

/** Breaks off in the stage with the index `last`. Without an ending, it follows the whole script. */
async function visit({ name, to, stages }: Script, last: number, ending?: string): Promise<void> {
  // A node takes only a few unfinished handshakes from one address.
  const socket = await RawSocket.dial(to, `127.0.${1 + random.below(200)}.1`);
  const startedAt = performance.now();
  const follow = async (from: number, end: number): Promise<void> => {
    for (const stage of stages.slice(from, end)) {
      await socket.send(await stage.bytes(socket));
      reached.add(`${name}: ${stage.name}`);
    }
  };
  try {
    await follow(0, last);
    const stage = stages[last];
    if (stage === undefined || ending === undefined) return;
    const deadlineAt = (stage.isFromStart ? startedAt : performance.now()) + stage.deadlineMs;
    const bytes = await stage.bytes(socket);
    const sent = pick([0, random.below(bytes.length), bytes.length - 1, bytes.length]);
    await socket.send(bytes.subarray(0, sent));
    await breakOff(ending, {
      socket,
      deadline: () => near(deadlineAt, stage.slackMs),
      goOn: () => socket.send(bytes.subarray(sent)).then(() => follow(last + 1, stages.length)),
    });
  } finally {
    socket.tcp.destroy();
  }
}

async function breakOff(ending: string, cut: Cut): Promise<void> {
  counts[ending] = (counts[ending] ?? 0) + 1;
  await ENDINGS[ending]?.(cut);
}

function start(work: Promise<void>): void {
  open++;
  void work.catch((error) => {
    if (!(error instanceof Ended)) throw error;
  }).finally(() => open--);
}

/** Passes on what a listener with the right key says, up to a random byte. */
async function receive(socket: RawSocket, listener: Address): Promise<void> {
  const deadlineAt = performance.now() + pick([limits.dialTimeoutMs, limits.handshakeTimeoutMs]);
  const behind = await RawSocket.dial(listener);
  const { promise: cut, resolve } = Promise.withResolvers<void>();
  let allowed = pick([0, random.below(ANSWER_BYTES_MAX), ANSWER_BYTES_MAX]);
  const held: Uint8Array[] = [];
  behind.tcp.on("data", (bytes: Uint8Array) => {
    void socket.send(bytes.subarray(0, allowed));
    held.push(bytes.subarray(allowed));
    allowed = Math.max(0, allowed - bytes.length);
    if (allowed === 0) resolve();
  });
  socket.tcp.on("data", (bytes: Uint8Array) => void behind.send(bytes)).resume();
  try {
    await orTimeout(cut, 500);
    reached.add(OUTGOING);
    const goOn = async () => {
      allowed = Infinity;
      await Promise.all(held.splice(0).map((bytes) => socket.send(bytes)));
    };
    await breakOff(pick(Object.keys(ENDINGS)), { socket, deadline: () => near(deadlineAt), goOn });
  } finally {
    for (const { tcp } of [socket, behind]) tcp.destroy();
  }
}

async function listenAsNode({ nodes, vacant }: Plan): Promise<void> {
  const { address } = await secureNetwork.as((nodes[0] as KeyedPort).trustedKey).listen(
    { host: vacant.host, port: 0 },
    {
      trusted: nodes.map(({ key }) => ed25519.publicKey(key)),
      accept: (connection) => void pause(10_000).then(() => connection.close()),
      refused: () => {},
    },
  );
  createServer({ allowHalfOpen: true }, (tcp) => {
    start(receive(new RawSocket(tcp), address));
    tcp.pause();
  }).listen(vacant);
}

const stranger = await (await Authority.make("CN=stranger")).issue({ subject: "CN=admin" });
const [forClients, forNodes, forAutopilots, forUi] = [
  plan.clients.flatMap((port) => httpScripts("clients", port, stranger)),
  plan.nodes.flatMap((port) => keyedScripts("nodes", port)),
  keyedScripts("autopilot", plan.autopilot),
  httpScripts("ui", plan.ui, stranger),
];
const scripts = [forClients, forNodes, forAutopilots, forUi].flat();
const shares = [
  forClients,
  forClients,
  forClients,
  forNodes,
  forNodes,
  forNodes,
  forAutopilots,
  forUi,
];
const unreached = (): string[] =>
  [...new Set(scripts.flatMap(({ name, stages }) => stages.map((one) => `${name}: ${one.name}`)))]
    .concat(OUTGOING).filter((stage) => !reached.has(stage));

await listenAsNode(plan);
const endsAt = performance.now() + plan.durationMs;
while (performance.now() < endsAt) {
  await pause(VISIT_EVERY_MS);
  if (open >= OPEN_MAX) continue;
  const script = pick(pick(shares));
  const [last, ending] = [random.below(script.stages.length), pick(Object.keys(ENDINGS))];
  const deadlineMs = script.stages[last]?.deadlineMs as number;
  const isShort = deadlineMs < limits.headerTimeoutMs ||
    deadlineMs === limits.clientHandshakeTimeoutMs;
  const count = isShort && ending.includes("deadline") ? AT_DEADLINE.connections : 1;
  for (let i = 0; i < count; i++) start(visit(script, last, ending));
}
// On a busy machine, chance may have left a stage out. A script that no longer fits stays out.
for (let round = 0; round < 30 && unreached().length > 0; round++) {
  for (const script of scripts) {
    if (unreached().some((stage) => stage.startsWith(script.name))) start(visit(script, Infinity));
  }
  await pause(1_000);
}
console.log(JSON.stringify({ counts, unreached: unreached() } satisfies Visits));
Deno.exit(0);
