/** Adds a cluster's first policy and makes the invitations of `keva init`, idempotently. */

import { hostAndPort, isWildcard, locationText, sleep } from "../../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type TokenView,
  type UserInvitation,
} from "../../../client/mod.ts";
import type { Config } from "../../config/mod.ts";
import { type HostContext, nodeHostAndPorts } from "../../host/mod.ts";
import { ANY_NODE_NAME } from "../../../consensus/members/mod.ts";
import {
  type InitState,
  type PrintedInvitation,
  readInitState,
  writeInitState,
} from "./init_state.ts";

/** The name of the role, and of the first token that has it. */
export const ADMIN_NAME = "admin";
const adminRule = (action: string) => `p, role:${ADMIN_NAME}, *, ${action}`;
const ITEM_RULES = ["read", "watch", "write"].map(adminRule);
/** The rule for `admin` is added last, so a policy without it may be unfinished. */
const ADMIN_RULES = [...ITEM_RULES, adminRule("admin")];
/** The rules that earlier releases wrote, which a backup or a cluster may still have. */
const FORMER_RULES = new Map([
  [adminRule("consume"), ["read", "watch"].map(adminRule)],
  [adminRule("produce"), [adminRule("write")]],
]);
/** The timeout of requests. It is long, as the node may have to load data and be elected first. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 500;
const POLL_MS = 50;

type NodeClient = { readonly client: KevaClient; readonly signal: AbortSignal };

/** Whether these settings support `keva login`, which needs tokens and the built-in authority. */
export function allowsLogin({ access, tls }: Config): boolean {
  return access.clients === "authenticated" && tls?.authority !== undefined &&
    tls.certificate === "" && tls.clientCertificates !== "required";
}

/**
 * Adds the policy rules for the role admin, unless a restored backup brought both tokens and rules.
 * Tokens alone are not enough: they may be from a cluster that needed no credentials.
 */
export async function addInitialAdminPolicy(node: NodeClient): Promise<void> {
  const { client } = node;
  // Enables the newest data format, in case a crash kept the new cluster from doing so itself.
  await client.finishUpgrade(callOptions(node));
  const { missing, rules } = await rulesOf(node);
  const isFinished = rules.some((rule) => !ITEM_RULES.includes(rule));
  if (isFinished && (await tokensOf(node)).length > 0) return;
  for (const rule of missing) await client.addPolicy(rule, callOptions(node));
}

/** Users are left out, because those of a backup from etcd cannot log in yet. */
async function tokensOf(node: NodeClient) {
  return (await node.client.tokens(callOptions(node))).filter(({ isUser }) => !isUser);
}

async function rulesOf(node: NodeClient): Promise<{ rules: string[]; missing: string[] }> {
  const rules = (await node.client.policy(callOptions(node))).rules
    .flatMap(({ rule }) => FORMER_RULES.get(rule) ?? rule);
  return { rules, missing: ADMIN_RULES.filter((rule) => !rules.includes(rule)) };
}

export type RunningFirstNode = NodeClient & {
  readonly config: Config;
  /** The intended size of the cluster. */
  readonly nodes: number;
  /** Whether to retry while the cluster is unavailable. True if the node keeps running. */
  readonly waits: boolean;
  /** Encodes an invitation as `keva login` reads it. */
  readonly loginText: (
    invitation: UserInvitation & { clusterName: string; endpoints: string[]; authority: string },
  ) => string;
};

/** An invitation is undefined if it is not needed, or no longer. */
export type FirstInvitations = {
  readonly join: PrintedInvitation & { readonly count: number } | undefined;
  readonly login: PrintedInvitation | undefined;
  /** Whether the cluster has tokens, as from a backup, but no rule for them. */
  readonly areTokensLockedOut: boolean;
};

export async function firstInvitations(
  context: HostContext,
  node: RunningFirstNode,
): Promise<FirstInvitations> {
  while (true) {
    try {
      return await inviteAndRemember(context, node);
    } catch (error) {
      const isTransient = error instanceof KevaError && (error.status ?? 503) >= 503;
      if (!isTransient || !node.waits) throw error;
      await sleep(context.ports.clock, RETRY_MS);
      node.signal.throwIfAborted();
    }
  }
}

async function inviteAndRemember(
  context: HostContext,
  node: RunningFirstNode,
): Promise<FirstInvitations> {
  const { config: { workingDirectory } } = node;
  const saved = readInitState(context, workingDirectory) ?? {};
  const tokens = await tokensOf(node);
  const join = await joinInvitation(context, node, saved);
  const login = await loginInvitation(context, node, { saved, tokens });
  await writeInitState(context, workingDirectory, {
    ...saved,
    join,
    login,
    isJoiningOver: saved.isJoiningOver || (saved.join !== undefined && join === undefined),
    isHandedOver: login === undefined,
  });
  const areTokensLockedOut = login !== undefined && tokens.length > 0 &&
    (await rulesOf(node)).rules.every((rule) => ADMIN_RULES.includes(rule));
  return { join, login, areTokensLockedOut };
}

/** Returns the invitation for `keva join`: the open one, or a new one if no node has joined. */
async function joinInvitation(
  context: HostContext,
  node: RunningFirstNode,
  { join, isJoiningOver }: InitState,
): Promise<FirstInvitations["join"]> {
  const { client, config, nodes } = node;
  const { members, invitations } = await client.members(callOptions(node));
  const open = invitations.find(({ name }) => name === ANY_NODE_NAME);
  const location = locationText(nodeHostAndPorts(config.self));
  if (open !== undefined && open.expiresMs === join?.expiresMs && join.location === location) {
    return { ...join, count: open.count ?? 1 };
  }
  // An invitation that is gone before its expiry was used up, withdrawn or replaced.
  const wasEnded = join?.location === location && context.ports.clock.wallTime() < join.expiresMs;
  if (isJoiningOver || wasEnded || members.length > 1 || nodes === 1) return undefined;
  await untilListed(context, node);
  const count = nodes - 1;
  const { invitation: text, expiresMs } = await client.inviteMembers(count, callOptions(node));
  return { text, expiresMs, location, count };
}

/** Waits until the member registry has this node's current address, which invitations contain. */
async function untilListed(
  { ports: { clock } }: HostContext,
  node: RunningFirstNode,
): Promise<void> {
  const { address, peerPort } = node.config.self;
  while (!isWildcard(address)) {
    const { members: [own] } = await node.client.members(callOptions(node));
    if (own?.peerAddress.toLowerCase() === hostAndPort(address, peerPort).toLowerCase()) return;
    await sleep(clock, POLL_MS);
  }
}

/** Returns the invitation for `keva login`: the open one, or a new one if there is no admin. */
async function loginInvitation(
  { ports: { clock } }: HostContext,
  node: RunningFirstNode,
  { saved: { login, isHandedOver }, tokens }: { saved: InitState; tokens: readonly TokenView[] },
): Promise<PrintedInvitation | undefined> {
  const { client, config } = node;
  if (isHandedOver || !allowsLogin(config)) return undefined;
  const location = locationText(nodeHostAndPorts(config.self));
  const open = (await client.userInvitations(callOptions(node)))
    .filter(({ roles }) => roles.includes(ADMIN_NAME));
  const isOpen = open.some(({ expiresMs }) => expiresMs === login?.expiresMs);
  if (isOpen && login?.location === location) return login;
  // An invitation that is gone before its expiry was used or withdrawn, so no new one is made.
  if (open.length === 0 && clock.wallTime() < (login?.expiresMs ?? 0)) return undefined;
  const { missing, rules } = await rulesOf(node);
  if (missing.length > 0 || await hasAdmin(node, tokens)) return undefined;
  const { certificates: authority } = await client.authority(callOptions(node));
  let name = ADMIN_NAME;
  const isTaken = (name: string) =>
    tokens.some((one) => one.name === name) || rules.some((rule) => rule.split(", ")[1] === name);
  for (let number = 2; isTaken(name); number++) {
    name = `${ADMIN_NAME}-${number}`;
  }
  const invited = await client.inviteUser(name, { roles: [ADMIN_NAME], ...callOptions(node) });
  const endpoints = [`https://${hostAndPort(config.self.address, config.self.userPort)}`];
  const clusterName = config.cluster.name;
  const text = node.loginText({ ...invited, clusterName, endpoints, authority });
  return { text, expiresMs: invited.expiresMs, location };
}

async function hasAdmin(node: NodeClient, tokens: readonly TokenView[]): Promise<boolean> {
  for (const { name } of tokens) {
    const { allowed } = await node.client.testPolicy({ name, action: "admin" }, callOptions(node));
    if (allowed) return true;
  }
  return false;
}

function callOptions({ signal }: NodeClient): { timeoutMs: number; signal: AbortSignal } {
  return { timeoutMs: TIMEOUT_MS, signal };
}
