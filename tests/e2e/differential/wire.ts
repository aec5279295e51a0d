/** Takes one store through a scenario, and prints what its clients have seen. Runs in Node. */

import process from "node:process";
import { setTimeout } from "node:timers/promises";
import type { Method } from "./client.ts";
import type { Message } from "./message.ts";
import { type CallOptions, gateway, grpc, type Recording } from "./raw_calls.ts";

export type WireJob = {
  readonly scenario: keyof typeof SCENARIOS;
  readonly endpoint: string;
  /** The process that the scenario stops. */
  readonly pid?: number;
  /** For etcd: a member that never starts, with which it has no majority. */
  readonly absentPeer?: string;
};

/** What has arrived for each call. */
export type WireReport = Record<string, string[]>;

const SCENARIOS = { serving, leaderless };
const KEY = { key: btoa("key") };
const QUIET = { create_request: { key: btoa("quiet") } };
const POLL_MS = 50;

const job: WireJob = JSON.parse(process.argv[2] as string);
const transports = {
  JSON: gateway(job.endpoint),
  gRPC: grpc(job.endpoint),
  Go: grpc(job.endpoint, { "client-api-version": "3.5" }),
};
const report: WireReport = {};
await SCENARIOS[job.scenario]();
process.stdout.write(JSON.stringify(report), () => process.exit(0));

/** Makes a call over each transport. If it stays open, this waits only for the first message. */
async function compare(
  name: `${Method}${"" | ` ${string}`}`,
  message: Message,
  options: CallOptions = {},
): Promise<Recording[]> {
  const recordings = [];
  for (const [kind, transport] of Object.entries(transports)) {
    const recording = transport.call(name.split(" ")[0] as Method, message, options);
    await (options.staysOpen ? recording.answered : recording.ended);
    report[`${kind} ${name}`] = [...recording.seen];
    recordings.push(recording);
  }
  return recordings;
}

/** Waits for the end of open calls, and reports what they have got after their first message. */
async function compareEnds(name: string, recordings: readonly Recording[]): Promise<void> {
  for (const [at, kind] of Object.keys(transports).entries()) {
    const { ended, seen } = recordings[at] as Recording;
    await ended;
    report[`${kind} ${name}`] = seen.slice(2);
  }
}

async function ask(method: Method, message: Message): Promise<Message> {
  const { ended, messages } = transports.JSON.call(method, message);
  await ended;
  return messages[0] as Message;
}

async function serving(): Promise<void> {
  await ask("LeaseGrant", { ID: 1, TTL: 600 });
  await compare("Put", { ...KEY, value: btoa("v".repeat(100_000)) });
  await compare("Range", KEY);
  await compare("Put without a key", {});
  await compare("Range in the future", { ...KEY, revision: 1e9 });
  await compare("LeaseRevoke of none", { ID: 2 });
  await compare("LeaseGrant again", { ID: 1, TTL: 600 });
  await compare("LeaseKeepAlive", { ID: 1 });
  await compare("LeaseKeepAlive of none", { ID: 2 });
  await compare("Lock", { name: btoa("lock"), lease: 1 });
  await compare("Leader of none", { name: btoa("election") });
  await compare("MemberList", {});
  await compare("Watch", QUIET, { staysOpen: true });
  const headers = { token: await withAuthentication() };
  const watches = await compare("Watch as root", QUIET, { headers, staysOpen: true });
  const renewals = await compare("LeaseKeepAlive as root", { ID: 1 }, { headers, staysOpen: true });
  delete report["JSON LeaseKeepAlive as root"]; // Its end may or may not have arrived.
  await compare("Put as root", KEY, { headers });
  process.kill(job.pid as number, "SIGTERM");
  await compareEnds("Watch at a stop", watches);
  await compareEnds("LeaseKeepAlive at a stop", renewals);
}

/** Returns the token of root. */
async function withAuthentication(): Promise<string> {
  for (const name of ["root", "ann"]) await ask("UserAdd", { name, password: "secret" });
  await ask("UserGrantRole", { user: "root", role: "root" });
  await ask("AuthEnable", {});
  const logIn = async (name: string) =>
    (await ask("Authenticate", { name, password: "secret" })).token;
  await compare("Authenticate wrongly", { name: "bob", password: "wrong" });
  const callers = {
    "without a token": {},
    "with an old token": { token: "old.1" },
    "without permission": { token: await logIn("ann") },
  };
  for (const [caller, headers] of Object.entries(callers)) {
    await compare(`Range ${caller}`, KEY, { headers });
    await compare(`Put ${caller}`, KEY, { headers });
    await compare(`UserList ${caller}`, {}, { headers });
    await compare(`MemberList ${caller}`, {}, { headers });
    await compare(`LeaseKeepAlive ${caller}`, { ID: 2 }, { headers });
    await compare(`Watch ${caller}`, QUIET, { headers, staysOpen: true });
  }
  return await logIn("root");
}

async function leaderless(): Promise<void> {
  const headers = { hasleader: "true" };
  const watches = await compare("Watch with a leader", QUIET, { headers, staysOpen: true });
  if (job.pid !== undefined) process.kill(job.pid, "SIGKILL");
  else await ask("MemberAdd", { peerURLs: [job.absentPeer] });
  while ((await ask("Status", {})).leader) await setTimeout(POLL_MS);
  await compareEnds("Watch that loses its leader", watches);
  await compare("Range that is serializable", { ...KEY, serializable: true });
  await compare("MemberList", {});
  await compare("Watch", QUIET, { staysOpen: true });
  await compare("Range that needs a leader", KEY, { headers });
  await compare(
    "Range that is serializable and needs a leader",
    { ...KEY, serializable: true },
    { headers },
  );
  await compare("Put that needs a leader", KEY, { headers });
  await compare("Watch that needs a leader", QUIET, { headers });
  await compare("LeaseKeepAlive that needs a leader", { ID: 1 }, { headers });
}
