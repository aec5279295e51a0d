/**
 * Converts the environment variables of dkv, an older key-value store, to a configuration, so that
 * Keva can replace it.
 *
 * The variables have the peer addresses of all nodes, but only this node's port for clients. Other
 * nodes are assumed to serve clients on their peer port plus one, as in dkv's examples. That guess
 * is only used to tell clients the address of the leader.
 */

import { err, ok, printableText, type Result } from "../../base/mod.ts";
import type { ConfigProblem } from "./source.ts";

export type LegacyEnvConfig = {
  readonly file: { readonly path: string; readonly text: string };
  readonly identity: string;
};

type Variables = Readonly<Record<string, string>>;
type Member = { readonly identity: string; readonly address: string; readonly port: number };

const MEMBER = /^([^@]+)@(?:\[(.+)\]|([^:]+)):(\d{1,5})$/;
const LEVELS: Readonly<Record<string, string>> = {
  trace: "debug",
  debug: "debug",
  info: "info",
  warn: "warn",
  warning: "warn",
  error: "error",
  fatal: "error",
  panic: "error",
};

/** Builds a configuration from the `DKV_…` variables. Null if DKV_CLUSTER is not set. */
export function configFromLegacyEnv(env: Variables): Result<LegacyEnvConfig | null, ConfigProblem> {
  const { DKV_CLUSTER, DKV_NODE_ID, DKV_REST_PORT, DKV_RPC_PORT } = env;
  if (DKV_CLUSTER === undefined) return ok(null);
  const members: Member[] = [];
  for (const text of DKV_CLUSTER.split(",")) {
    const member = memberOf(text.trim());
    if (member === null) {
      const found = printableText(text.trim());
      return wrong("DKV_CLUSTER", `"${found}" is not ID@HOST:PORT, as in a@127.0.0.1:7070`);
    }
    members.push(member);
  }
  const self = members.find(({ identity }) => identity === DKV_NODE_ID);
  if (self === undefined) {
    const known = members.map(({ identity }) => identity).join(", ");
    return wrong("DKV_NODE_ID", `must be one of those in DKV_CLUSTER: ${known}`);
  }
  if (DKV_RPC_PORT !== undefined && DKV_RPC_PORT !== `${self.port}`) {
    return wrong("DKV_RPC_PORT", `must be ${self.port}, as in DKV_CLUSTER for ${self.identity}`);
  }
  if (DKV_REST_PORT !== undefined && !/^\d{1,5}$/.test(DKV_REST_PORT)) {
    return wrong("DKV_REST_PORT", "must be a port number");
  }
  const level = LEVELS[(env["DKV_LOG_LEVEL"] ?? "info").toLowerCase()];
  if (level === undefined) return wrong("DKV_LOG_LEVEL", "must be debug, info, warn or error");
  const nodes = members.map((member) => {
    const own = member === self ? DKV_REST_PORT : undefined;
    return nodeTable(member, own ?? `${member.port + 1}`);
  });
  const text = `node = [${nodes.join(", ")}]\nlog = { level = "${level}" }\n`;
  const file = { path: "DKV_CLUSTER", text };
  return ok({ file, identity: self.identity });
}

function memberOf(text: string): Member | null {
  const parts = MEMBER.exec(text);
  if (parts === null) return null;
  const [, identity = "", ipv6, host, port] = parts;
  return { identity, address: ipv6 ?? host ?? "", port: Number(port) };
}

/** Writes a node as an inline TOML table. JSON strings are valid TOML strings too. */
function nodeTable({ identity, address, port }: Member, userPort: string): string {
  return `{ identity = ${JSON.stringify(identity)}, address = ${JSON.stringify(address)}, ` +
    `keva_port = ${port}, user_port = ${userPort} }`;
}

function wrong(where: string, message: string): Result<never, ConfigProblem> {
  return err({ where, message });
}
