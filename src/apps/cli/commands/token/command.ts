/** `keva token`: creates, lists and revokes the tokens of clients, and invitations for them. */

import { Argument, Command } from "@commander-js/extra-typings";
import {
  CommandError,
  lengthOf,
  limits,
  printableText,
  shortDurationText,
  usageError,
  utf8,
} from "../../../../base/mod.ts";
import { type KevaClient, KevaError } from "../../../../client/mod.ts";
import { connectAndName } from "../../connect/named_cluster.ts";
import type { Context } from "../../context.ts";
import {
  type ClusterConnectionSettings,
  connect,
  createClusterClient,
  resolveConnectionSettings,
} from "../../connect/connect.ts";
import { createClientTls } from "../../connect/credentials.ts";
import {
  derCertificatesIn,
  type LoginInvitation,
  loginInvitationText,
} from "../../connect/login_invitation.ts";
import { isLoopbackUrl, memberUrls } from "../../connect/profile_update.ts";
import { terminalSafeJson } from "../../../common/mod.ts";
import { printNotice, warn } from "../../io/messages.ts";
import {
  clientCommand,
  lifetimeOption,
  parseByteSize,
  parseSeconds,
  repeatableOption,
  timeoutOption,
} from "../../io/options.ts";
import { printSecret, secretOutputFileOption } from "../../io/secret_output.ts";
import { reportCreation, reportRevocation, revokeOwnOption } from "../../io/access_change.ts";
import { checkPrefixReach, rawPrefixOption } from "../../io/prefix_reach.ts";
import { tokenListCommand } from "./list.ts";
import { withCompletionKind } from "../../io/value_kind.ts";

const CREATE_EPILOGUE = `
The token is printed only once, because the cluster stores only a hash of it. If clients must
authenticate themselves, create the first token on the machine of a node. There the command uses the
operator token in the node's data directory, which is valid only on this node, until it stops.

With --prefix, the same change adds rules for these keys, which go when the token is revoked. A token
without a prefix may do only what rules allow for its name and roles.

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
A name ends with its token, invitation, certificates and rules. An id ends only that credential,
and the name if it has no other valid one. When the command has ended, all reachable nodes refuse
them. It lists the nodes that have not confirmed this.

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
    .addCommand(tokenListCommand(context))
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
    .addOption(rawPrefixOption())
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
      for (const prefix of prefixes) {
        // The node refuses these with advice of its own.
        if (prefix !== "" && !prefix.endsWith("*")) checkPrefixReach(utf8(prefix), options);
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
        reportCreation(context, created);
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
        reportCreation(context, invited);
        await warnOfRolesWithoutRules(context, client, options.role);
        // The invitation ends with its token at the latest.
        const validMs = Math.min(ttlMs, options.lifetime ?? ttlMs);
        const within = `as ${name}, within ${shortDurationText(validMs)}`;
        context.stderr.write(
          options.out === undefined || options.out === "-"
            ? `Run this once ${within}:\n`
            : `Run "keva login --file" with the file once ${within}.\n`,
        );
        const text = loginInvitationText(context.ports.hash, { ...cluster, ...invited });
        return `keva login ${text}\n`;
      });
    });
}

function revokeCommand(context: Context) {
  return clientCommand("revoke")
    .summary("revoke a name with its credentials and rules")
    .description(
      "Revokes a name, a token or an invitation, so that the nodes refuse it from now on.",
    )
    .addArgument(
      withCompletionKind(
        "token",
        new Argument("<name>", 'the name or id, as "keva token list" shows them'),
      ),
    )
    .addOption(revokeOwnOption())
    .addOption(timeoutOption())
    .addHelpText("after", REVOKE_EPILOGUE)
    .action(async (nameOrId, options) => {
      const { client, flags } = await connectAndName(context, options);
      const revoked = await client.revokeToken(nameOrId, { keepAdmin: !options.force });
      context.stdout.write(`revoked ${printableText(revoked.name)}\n`);
      for (const { id } of revoked.certificates ?? []) {
        printNotice(context, `revoked its certificate ${id}`);
      }
      reportRevocation(context, revoked, { what: "token", flags });
    });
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
  const list = await createClusterClient(context, target).endpoints();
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
