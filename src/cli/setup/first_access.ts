/** The first policy of a cluster, and the invitations that `keva init` prints. Both can be repeated. */

import { hostAndPort, isWildcard, locationText, sleep } from "../../base/mod.ts";
import { type KevaClient, KevaError, type TokenView } from "../../client/mod.ts";
import type { Config } from "../../config/mod.ts";
import { ANY_NAME } from "../../members/mod.ts";
import type { Context } from "../context.ts";
import { loginInvitationText } from "../connect/login_invitation.ts";
import { type InitNote, type PrintedInvitation, readInitNote, writeInitNote } from "./init_note.ts";
import { locationOf } from "./new_node.ts";

/** The name of the role, and of the first token that has it. */
export const ADMIN = "admin";
const ADMIN_RULES = ["admin", "consume", "produce"].map((what) => `p, role:${ADMIN}, *, ${what}`);
/** The node may have to load its data and to be elected first. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 500;
const POLL_MS = 50;

type Asked = { readonly client: KevaClient; readonly signal: AbortSignal };

/** Whether an invitation for `keva login` with the cluster's authority works with these settings. */
export function admitsLogins({ access, tls }: Config): boolean {
  return access.clients === "authenticated" && tls?.authority !== undefined &&
    tls.certificate === "" && tls.clientCertificates !== "required";
}

/**
 * Adds the policy. A backup that has tokens and rules keeps its own. If it has only tokens, their rules
 * may have been in files, so they must not be allowed everything.
 */
export async function prepareCluster(node: Asked): Promise<void> {
  const { client } = node;
  // A new cluster raises its level only once by itself, and the process may have ended before that.
  await client.finishUpgrade(patiently(node));
  const { missing, others } = await rulesOf(node);
  if (others > 0 && (await client.tokens(patiently(node))).length > 0) return;
  for (const rule of missing) await client.addPolicy(rule, patiently(node));
}

async function rulesOf(node: Asked): Promise<{ missing: string[]; others: number }> {
  const rules = (await node.client.policy(patiently(node))).rules.map(({ rule }) => rule);
  return {
    missing: ADMIN_RULES.filter((rule) => !rules.includes(rule)),
    others: rules.filter((rule) => !ADMIN_RULES.includes(rule)).length,
  };
}

export type Founder = Asked & {
  readonly config: Config;
  /** The intended size of the cluster. */
  readonly nodes: number;
  /** The node keeps running, so it can wait for the quorum that a grown cluster may lack. */
  readonly waits: boolean;
};

export async function printInvitations(context: Context, node: Founder): Promise<void> {
  while (true) {
    try {
      return await inviteAndPrint(context, node);
    } catch (error) {
      const isPassing = error instanceof KevaError && (error.status ?? 503) >= 503;
      if (!isPassing || !node.waits) throw error;
      await sleep(context.ports.clock, RETRY_MS);
      node.signal.throwIfAborted();
    }
  }
}

async function inviteAndPrint(context: Context, node: Founder): Promise<void> {
  const { client, config: { workingDirectory } } = node;
  const { ports: { clock }, stdout } = context;
  const note = readInitNote(context, workingDirectory) ?? {};
  const tokens = await client.tokens(patiently(node));
  const join = await joinInvitation(context, node, note);
  const login = await loginInvitation(context, node, { note, tokens });
  await writeInitNote(context, workingDirectory, {
    from: note.from,
    join,
    login,
    isJoiningOver: note.isJoiningOver || (note.join !== undefined && join === undefined),
    isHandedOver: login === undefined,
  });
  const within = ({ expiresMs }: PrintedInvitation) =>
    `within ${Math.max(1, Math.round((expiresMs - clock.wallTime()) / 60_000))} minutes`;
  stdout.write(
    join === undefined
      ? '\n"keva member invite" invites further nodes.\n'
      : `\nRun this on ${machines(join.count)}, ${within(join)}:\n\n  keva join ${join.text}\n`,
  );
  stdout.write(
    login === undefined
      ? '\n"keva token invite" invites further users.\n\n'
      : `\nRun this once where you work, ${within(login)}. It makes you the administrator` +
        `${tokens.length > 0 ? LOCKED_OUT : ""}:\n\n  keva login ${login.text}\n\n`,
  );
}

const LOCKED_OUT = ", who must give the tokens of the backup their rules, because it had no policy";

function machines(count: number): string {
  return count === 1 ? "one more machine" : `${count} more machines`;
}

/** The earlier one while it is open; a new one only if that has expired and this node is alone. */
async function joinInvitation(
  context: Context,
  node: Founder,
  { join, isJoiningOver }: InitNote,
): Promise<PrintedInvitation & { readonly count: number } | undefined> {
  const { client, config, nodes } = node;
  const { members, invitations } = await client.members(patiently(node));
  const open = invitations.find(({ name }) => name === ANY_NAME);
  const location = locationText(locationOf(config.self));
  if (open !== undefined && open.expiresMs === join?.expiresMs && join.location === location) {
    return { ...join, count: open.count ?? 1 };
  }
  // If it is gone before its time, it was used up, withdrawn or replaced.
  const wasEnded = join?.location === location && context.ports.clock.wallTime() < join.expiresMs;
  if (isJoiningOver || wasEnded || members.length > 1 || nodes === 1) return undefined;
  await untilListed(context, node);
  const count = nodes - 1;
  const { invitation: text, expiresMs } = await client.inviteMembers(count, patiently(node));
  return { text, expiresMs, location, count };
}

/** An invitation has the address from the address book, which a node corrects after its start. */
async function untilListed({ ports: { clock } }: Context, node: Founder): Promise<void> {
  const { address, peerPort } = node.config.self;
  while (!isWildcard(address)) {
    const { members: [own] } = await node.client.members(patiently(node));
    if (own?.peerAddress.toLowerCase() === hostAndPort(address, peerPort).toLowerCase()) return;
    await sleep(clock, POLL_MS);
  }
}

/** The earlier one while it is open; a new one only if there has been no administrator. */
async function loginInvitation(
  { ports: { hash, clock } }: Context,
  node: Founder,
  { note: { login, isHandedOver }, tokens }: { note: InitNote; tokens: readonly TokenView[] },
): Promise<PrintedInvitation | undefined> {
  const { client, config } = node;
  if (isHandedOver || !admitsLogins(config)) return undefined;
  const location = locationText(locationOf(config.self));
  const open = (await client.userInvitations(patiently(node)))
    .filter(({ roles }) => roles.includes(ADMIN));
  const isOpen = open.some(({ expiresMs }) => expiresMs === login?.expiresMs);
  if (isOpen && login?.location === location) return login;
  // If it is gone before its time, it was used or withdrawn.
  if (open.length === 0 && clock.wallTime() < (login?.expiresMs ?? 0)) return undefined;
  const { missing, others } = await rulesOf(node);
  const hasAdmin = tokens.some(({ roles }) => others > 0 || roles.includes(ADMIN));
  if (hasAdmin || missing.length > 0) return undefined;
  const { certificates: authority } = await client.authority(patiently(node));
  let name = ADMIN;
  for (let number = 2; tokens.some((one) => one.name === name); number++) {
    name = `${ADMIN}-${number}`;
  }
  const invited = await client.inviteUser(name, { roles: [ADMIN], ...patiently(node) });
  const endpoints = [`https://${hostAndPort(config.self.address, config.self.userPort)}`];
  const clusterName = config.cluster.name;
  const text = loginInvitationText(hash, { ...invited, clusterName, endpoints, authority });
  return { text, expiresMs: invited.expiresMs, location };
}

function patiently({ signal }: Asked): { timeoutMs: number; signal: AbortSignal } {
  return { timeoutMs: TIMEOUT_MS, signal };
}
