/** `keva token`: creates, lists and revokes the tokens of clients, and invitations for them. */

import { Argument, Command } from "@commander-js/extra-typings";
import {
  CommandError,
  lengthOf,
  limits,
  printableText,
  shellWord,
  usageError,
} from "../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type OpenInvitation,
  type TokenChange,
  type TokenView,
} from "../../client/mod.ts";
import type { Context } from "../context.ts";
import {
  type ClusterConnectionSettings,
  connect,
  createClusterClient,
  resolveConnectionSettings,
} from "../connect/connect.ts";
import { createClientTls } from "../connect/credentials.ts";
import {
  derCertificatesIn,
  type LoginInvitation,
  loginInvitationText,
} from "../connect/login_invitation.ts";
import { isLoopbackUrl, memberUrls } from "../connect/profile_update.ts";
import { terminalSafeJson } from "../io/json_line.ts";
import { printNotice, reportUnconfirmedNodes, warn } from "../io/messages.ts";
import {
  clientCommand,
  lifetimeOption,
  parseByteSize,
  parseSeconds,
  repeatableOption,
  timeoutOption,
} from "../io/options.ts";
import { printSecret, secretOutputFileOption } from "../io/secret_output.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const CREATE_EPILOGUE = `
The token is printed only once, because the cluster stores only a hash of it. If clients must
authenticate themselves, create the first token on the machine of a node. There the command uses the
operator token in the node's data directory, which is valid only on this node, until it stops.

With --prefix, the same change adds rules for these keys, which go when the token is revoked. If they
are the first rules, all other clients get the role full-access, so that they work as before.

Examples:
  keva token create ci --prefix app/ --out ci.token
  keva token create ci --prefix app/ --quota 100MiB --lifetime 90d --out ci.token
  keva token create ci --role deploy --out ci.token
  keva token create ci --working-directory /var/lib/keva
  KEVA_TOKEN=$(cat ci.token) keva get greeting`;

const INVITE_EPILOGUE = `
The invitation has the endpoints and the CA of the cluster. Whoever uses it first
gets the token, so treat it like a password. It replaces an earlier one for the name, and ends when it
or your token is revoked.

Examples:
  keva token invite ann --role ops
  keva token invite ann --ttl 24h --out invitation        for "keva login --file invitation"`;

const NAME = "at most 64 letters, digits and . _ @ -";

const REVOKE_EPILOGUE = `
When the command has ended, all reachable nodes refuse the token. It lists the nodes that have not
confirmed this. The rules of "keva token create --prefix" are removed; rules about the name stay.

Examples:
  keva token revoke ci
  keva token revoke 5f0c9a7e21b4`;

type Authority = Pick<LoginInvitation, "authority" | "isExternal">;

export function tokenCommand(context: Context) {
  return new Command("token")
    .summary("create, list or revoke tokens of clients, or invite users")
    .description("Creates, lists and revokes tokens, with which clients authenticate themselves.")
    .addCommand(createCommand(context))
    .addCommand(inviteCommand(context))
    .addCommand(listCommand(context))
    .addCommand(revokeCommand(context));
}

function createCommand(context: Context) {
  return clientCommand("create")
    .summary("create a token and print it")
    .description("Creates a token for a client and prints it.")
    .argument("<name>", `the name of the client: ${NAME}`)
    .addOption(repeatableOption("--role <role>", "a role of the client"))
    .addOption(
      repeatableOption("--prefix <prefix>", "let it read, watch and write these keys; * is all"),
    )
    .option("--read-only", "with --prefix: do not let it write")
    .option(
      "--quota <size>",
      "with --prefix: limit the data under each, as in 100MiB",
      parseByteSize,
    )
    .addOption(lifetimeOption())
    .addOption(secretOutputFileOption("the token"))
    .option("--json", "print the token with its name, id and rules as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", CREATE_EPILOGUE)
    .action(async (name, options) => {
      const {
        role,
        prefix: prefixes,
        readOnly = false,
        quota: quotaBytes,
        lifetime: lifetimeMs,
        out,
      } = options;
      if (readOnly && prefixes.length === 0) {
        throw usageError("--read-only needs --prefix; write --prefix '*' for all keys");
      }
      if (quotaBytes !== undefined && prefixes.length === 0) {
        throw usageError("--quota needs --prefix");
      }
      const client = await connect(context, options);
      await printSecret(context, out, async () => {
        const created = await client.createToken(name, role, {
          prefixes,
          readOnly,
          quotaBytes,
          lifetimeMs,
        });
        if (out === undefined) {
          printNotice(context, "store the token now; it cannot be shown again");
        }
        report(context, created, CREATED);
        await warnOfRolesWithoutRules(context, client, role);
        return options.json ? terminalSafeJson(created) : `${printableText(created.token)}\n`;
      });
    });
}

function inviteCommand(context: Context) {
  return clientCommand("invite")
    .summary("print an invitation for keva login")
    .description("Prints the command with which a user gets a token and a profile, once.")
    .argument("<name>", `the name of the future token: ${NAME}`)
    .addOption(repeatableOption("--role <role>", "a role of the user"))
    .option(
      "--ttl <time>",
      "how long it is valid, in seconds or as in 24h",
      parseSeconds,
      limits.loginMs / 1000,
    )
    .addOption(lifetimeOption())
    .addOption(secretOutputFileOption("the command"))
    .addOption(timeoutOption())
    .addHelpText("after", INVITE_EPILOGUE)
    .action(async (name, options) => {
      const target = await resolveConnectionSettings(context, options);
      await printSecret(context, options.out, async () => {
        const cluster = await describeCluster(context, target);
        const ttlMs = Math.round(options.ttl * 1000);
        const client = createClusterClient(context, target);
        const invited = await client
          .inviteUser(name, { roles: options.role, ttlMs, lifetimeMs: options.lifetime });
        report(context, invited, CREATED);
        await warnOfRolesWithoutRules(context, client, options.role);
        // The invitation ends with its token at the latest.
        const validMs = Math.min(ttlMs, options.lifetime ?? ttlMs);
        context.stderr.write(
          `Run this once as ${name}, within ${duration(validMs) ?? `${validMs / 1000} s`}:\n`,
        );
        const text = loginInvitationText(context.ports.hash, { ...cluster, ...invited });
        return `keva login ${text}\n`;
      });
    });
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("list all tokens and open invitations")
    .description("Lists all tokens and open invitations by name, without their secrets.")
    .option("--invited", "list only the invitations")
    .option("--json", "print the tokens as JSON, or with --invited the invitations")
    .addOption(timeoutOption())
    .action(async (options) => {
      const client = await connect(context, options);
      const tokens = options.invited ? [] : await client.tokens();
      if (options.json && !options.invited) return context.stdout.write(terminalSafeJson(tokens));
      const invitations = await client.userInvitations().catch((error) => {
        // A node of an earlier version lacks this route, and has no invitations.
        if (error instanceof KevaError && error.code === "routeUnknown") return [];
        throw error;
      });
      if (options.json) return context.stdout.write(terminalSafeJson(invitations));
      const now = context.ports.clock.wallTime();
      const tables = [
        ...tokens.length > 0 ? [tokenTable(tokens, now)] : [],
        ...invitations.length > 0 ? [invitationTable(invitations, now)] : [],
      ];
      const none = `There are no ${options.invited ? "invitations" : "tokens"}.\n`;
      context.stdout.write(tables.join("\n") || none);
    });
}

function revokeCommand(context: Context) {
  return clientCommand("revoke")
    .summary("revoke a token or an invitation")
    .description("Revokes a token or an invitation, so that the nodes refuse it from now on.")
    .addArgument(
      withCompletionKind(
        "token",
        new Argument("<name>", 'the name or id, as "keva token list" shows them'),
      ),
    )
    .addOption(timeoutOption())
    .addHelpText("after", REVOKE_EPILOGUE)
    .action(async (nameOrId, options) => {
      const client = await connect(context, options);
      const revoked = await client.revokeToken(nameOrId);
      context.stdout.write(`revoked ${printableText(revoked.name)}\n`);
      report(context, revoked, REVOKED);
      const error = await client.tokens().then(() => null, (error: unknown) => error);
      if (error instanceof KevaError && error.code === "unauthenticated") {
        warn(
          context,
          "this was your own token; another administrator can create a new one, and so can the " +
            "operator.token in the data directory of a node",
        );
      }
      if (revoked.leases === undefined) return;
      const command = `keva lease revoke --owner ${shellWord(revoked.name)}`;
      printNotice(
        context,
        `its leases (${revoked.leases}) stay until they expire, and a token that replaces it may ` +
          `still renew them; if it was stolen, "${command}" ends them`,
      );
    });
}

function tokenTable(tokens: readonly TokenView[], now: number): string {
  const age = ({ createdAtMs }: TokenView) => duration(now - createdAtMs) ?? "new";
  const left = ({ endsAtMs }: TokenView) =>
    endsAtMs === undefined
      ? "-"
      : endsAtMs <= now
      ? "expired"
      : duration(endsAtMs - now) ?? "< 1 min";
  const rows = tokens.map((token) => [...cellsOf(token), age(token), left(token)]);
  const columns = tokens.some(({ endsAtMs }) => endsAtMs !== undefined) ? 5 : 4;
  return table(
    [["NAME", "ID", "ROLES", "AGE", "LEFT"], ...rows].map((row) => row.slice(0, columns)),
  );
}

function invitationTable(invitations: readonly OpenInvitation[], now: number): string {
  const rows = invitations.map((one) => [
    ...cellsOf(one),
    duration(one.expiresMs - now) ?? "< 1 min",
    one.author ?? "-",
  ]);
  const head = ["INVITED", "ID", "ROLES", "LEFT", "BY"];
  return table([head, ...rows]);
}

function cellsOf({ name, id, roles, isUser }: TokenView): string[] {
  return [name, isUser ? "(password)" : id, roles.join(",") || "-"];
}

const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000]] as const;

/** Formats a duration roughly, as in "3 h". Undefined if it is less than a minute. */
function duration(ms: number): string | undefined {
  const unit = UNITS.find(([, unitMs]) => ms >= unitMs);
  return unit && `${Math.floor(ms / unit[1])} ${unit[0]}`;
}

const CREATED = {
  rule: "added the rule",
  ruleOfName: "an earlier rule applies to this name",
  pending: "may not accept it yet",
};
const REVOKED = {
  rule: "removed the rule",
  ruleOfName: 'a later token with this name gets this rule, unless you run "keva policy remove"',
  pending: "may still accept the token",
};

function report(context: Context, change: TokenChange, words: typeof CREATED): void {
  const { rules = [], rulesOfName = [], pending } = change;
  for (const rule of rules) printNotice(context, `${words.rule}: ${rule}`);
  for (const rule of rulesOfName) printNotice(context, `${words.ruleOfName}: ${rule}`);
  reportUnconfirmedNodes(context, pending, words.pending);
}

/** A role is only a name, so a token with a mistyped or new one would be refused everything. */
async function warnOfRolesWithoutRules(
  context: Context,
  client: KevaClient,
  roles: readonly string[],
): Promise<void> {
  if (roles.length === 0) return;
  // The token exists by now and must be printed, even if the policy cannot be read.
  const policy = await client.policy().catch((error) => {
    if (error instanceof KevaError) return undefined;
    throw error;
  });
  if (!policy?.inForce) return;
  for (const role of new Set(roles)) {
    if (policy.rules.some(({ rule }) => rule.startsWith(`p, role:${role},`))) continue;
    warn(
      context,
      `no rule names the role ${role}, so it allows nothing yet; add one, as in: ` +
        `keva policy add "p, role:${role}, PREFIX, read"`,
    );
  }
}

/**
 * Collects the cluster's name, CA certificates and endpoints for an invitation. The endpoints are
 * the members' addresses plus those that this command uses, such as a load balancer.
 */
async function describeCluster(
  context: Context,
  target: ClusterConnectionSettings,
): Promise<Authority & Pick<LoginInvitation, "clusterName" | "endpoints">> {
  const list = await createClusterClient(context, target).endpoints().catch((error) => {
    if (!(error instanceof KevaError && error.code === "routeUnknown")) throw error;
    throw new CommandError('this node is too old for invitations; see "keva upgrade"');
  });
  const secure = target.endpoints.filter((url) => url.startsWith("https://"));
  const used = secure.length > 0 ? secure : target.endpoints;
  const all = [...new Set([...used, ...memberUrls(list.endpoints, used[0] as string)])];
  // Loopback addresses are dropped if there are others: the invited user may be on another machine.
  const endpoints = all.every(isLoopbackUrl) ? all : all.filter((url) => !isLoopbackUrl(url));
  const authority = secure.length === 0
    ? { authority: "" }
    : await builtInAuthority(context, target) ?? givenAuthority(target);
  return { clusterName: list.cluster, endpoints, ...authority };
}

/** The cluster's own certificate authority, or null if the endpoints do not use it. */
async function builtInAuthority(
  context: Context,
  target: ClusterConnectionSettings,
): Promise<Authority | null> {
  try {
    const { certificates } = await createClusterClient(context, target).authority();
    const trust = createClientTls(context, { authorities: certificates, own: target.trust?.own });
    if (!trust.ok) return null;
    await createClusterClient(context, { ...target, trust: trust.value }).authority();
    return { authority: certificates };
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    if (error.code === "authorityMissing" || error.code === "tlsFailed") return null;
    throw error;
  }
}

function givenAuthority({ trust }: ClusterConnectionSettings): Authority {
  const authority = trust?.authorities ?? "";
  const certificates = derCertificatesIn(authority);
  if (certificates.length > 0 && lengthOf(certificates) <= limits.loginAuthorityBytesMax) {
    return { authority, isExternal: true };
  }
  throw new CommandError(
    "an invitation needs the CA of the nodes' certificates: give --cacert a file with only " +
      `that one, of at most ${limits.loginAuthorityBytesMax} bytes`,
  );
}
