/** `keva profile`: the profiles of `keva login`. */

import { Argument, Command } from "@commander-js/extra-typings";
import { CommandError, printableText, usageError } from "../../../base/mod.ts";
import { KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { profileTls } from "../connect/connect.ts";
import { type ClientTls, clientTlsFromFlagsOrEnv } from "../connect/credentials.ts";
import { certificatesToPem, derCertificatesIn } from "../connect/login_invitation.ts";
import { isCertificateSubset, updateProfile } from "../connect/profile_update.ts";
import { checkProfileName, type Profile, Profiles } from "../connect/profiles.ts";
import { printNotice } from "../io/messages.ts";
import { profileOption } from "../io/options.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
A flag names the cluster of a command: --endpoints, --profile or --working-directory. Else a variable
does: $KEVA_ENDPOINTS, $KEVA_PROFILE or $KEVA_CONFIG_FILE. Without either, a command uses the cluster
that it finds, and fails if it finds two:
  - the current profile
  - the nodes in ./keva.toml, or of "keva dev" in this directory
  - the node in $KEVA_WORKING_DIRECTORY, ./keva-data or /var/lib/keva
Without a profile or a list of nodes, it also tries localhost:380 and localhost:3801.

$KEVA_TOKEN, $KEVA_TOKEN_FILE, $KEVA_CACERT, $KEVA_CERT and $KEVA_KEY stand for the flags with these
names; --profile and --working-directory ignore the first three. Without credentials, a command uses
the operator token of this machine's node if you may read it, and sends it to no other node.

Examples:
  keva profile list
  keva profile use staging
  keva get greeting --profile production
  eval "$(keva profile env)" && etcdctl get greeting`;

const GET_EPILOGUE = `
Example:
  curl --cacert "$(keva profile get cacert)" -H "Authorization: Bearer $(keva profile get token)" \\
    "$(keva profile get endpoint)/v1/storage/key/greeting"`;

const TRUST_EPILOGUE = `
A profile follows the rotations of the built-in CA by itself. Use this command if it was not
used during a whole rotation, or if another CA was replaced. A node must prove itself with the
new CA first.

Example:
  keva profile trust ca.pem`;

const FIELDS = ["endpoint", "endpoints", "cacert", "token"] as const;
const TIMEOUT_MS = 3_000;

type ProfileFlag = { readonly profile?: string | undefined };

export function profileCommand(context: Context) {
  return new Command("profile")
    .summary("list, choose or remove the profiles of keva login")
    .description("Manages profiles: the endpoints, CA and token for one cluster each.")
    .addHelpText("after", EPILOGUE)
    .addCommand(listCommand(context))
    .addCommand(useCommand(context))
    .addCommand(removeCommand(context))
    .addCommand(getCommand(context))
    .addCommand(envCommand(context))
    .addCommand(trustCommand(context));
}

function listCommand(context: Context) {
  return new Command("list")
    .summary("list all profiles")
    .description("Lists all profiles, without their tokens. A * marks the current one.")
    .option("--json", "print them as JSON")
    .action((options) => {
      const profiles = new Profiles(context);
      const { current } = profiles;
      const all = profiles.names().map((name) => {
        const read = profiles.read(name);
        if (!read.ok) printNotice(context, read.error);
        const { cluster = "-", user = "-", endpoints = [] } = read.ok ? read.value : {};
        return { name, isCurrent: name === current, cluster, user, endpoints };
      });
      if (options.json) return context.stdout.write(`${JSON.stringify(all)}\n`);
      if (all.length === 0) return context.stdout.write("There are no profiles.\n");
      const rows = all.map((
        { name, isCurrent, cluster, user, endpoints },
      ) => [isCurrent ? `${name} *` : name, cluster, user, endpoints.join(",")]);
      context.stdout.write(table([["NAME", "CLUSTER", "USER", "ENDPOINTS"], ...rows]));
    });
}

function useCommand(context: Context) {
  return new Command("use")
    .summary("choose the current profile")
    .description("Makes a profile the one that commands use by default.")
    .addArgument(withCompletionKind("profile", new Argument("<name>", "the profile")))
    .action(async (name) => {
      const profiles = new Profiles(context);
      checkNotOverridden(context, profiles.get(name));
      await profiles.locked(() => profiles.use(profiles.get(name).name));
      context.stdout.write(`The current profile is ${name}.\n`);
    });
}

/** Otherwise the profile would seem to be in use, while commands go to another cluster. */
function checkNotOverridden({ env }: Context, { name, endpoints }: Profile): void {
  const { KEVA_PROFILE = name, KEVA_ENDPOINTS } = env;
  const isElsewhere = KEVA_ENDPOINTS?.split(",").every((given) =>
    !endpoints.some((url) => url === given || url.endsWith(`//${given}`))
  );
  if (!isElsewhere && KEVA_PROFILE === name) return;
  const variable = isElsewhere ? "KEVA_ENDPOINTS" : "KEVA_PROFILE";
  throw usageError(`${variable} wins over the current profile in this shell; unset it first`);
}

function removeCommand(context: Context) {
  return new Command("remove")
    .summary("remove a profile from this machine")
    .description('Removes a profile. Its token stays valid until "keva token revoke".')
    .addArgument(withCompletionKind("profile", new Argument("<name>", "the profile")))
    .action(async (name) => {
      const profiles = new Profiles(context);
      const read = profiles.read(checkProfileName(name));
      if (!read.ok && !profiles.has(name)) throw new CommandError(read.error);
      await profiles.locked(() => Promise.resolve(profiles.remove(name)));
      const rest = read.ok ? ` The token ${read.value.user} is valid until it is revoked.` : "";
      context.stdout.write(`The profile ${name} is removed.${printableText(rest)}\n`);
    });
}

function getCommand(context: Context) {
  return new Command("get")
    .summary("print one value of a profile, for other programs")
    .description("Prints a node that answers, all endpoints, the CA's file, or the token.")
    .addArgument(new Argument("<value>", "what to print").choices(FIELDS))
    .addOption(profileOption())
    .addHelpText("after", GET_EPILOGUE)
    .action(async (field, options) => {
      if (options.profile === undefined) checkNotOverridden(context, chosen(context, options));
      const value = field === "token"
        ? chosen(context, options).token
        : (await valuesOf(context, options))[field];
      if (value === undefined) throw new CommandError("the cluster of this profile has no TLS");
      context.stdout.write(`${value}\n`);
    });
}

function envCommand(context: Context) {
  return new Command("env")
    .summary("print a profile as variables for a shell")
    .description(
      "Prints commands for sh that set the variables of keva and etcdctl, with the token.",
    )
    .addOption(profileOption())
    .action(async (options) => {
      const { endpoints, cacert, token } = await valuesOf(context, options);
      const variables = {
        KEVA_ENDPOINTS: endpoints,
        KEVA_CACERT: cacert,
        KEVA_TOKEN: token,
        KEVA_TOKEN_FILE: undefined,
        ETCDCTL_ENDPOINTS: endpoints,
        ETCDCTL_CACERT: cacert,
        ETCDCTL_USER: `keva:${token}`,
      };
      for (const [name, value] of Object.entries(variables)) {
        const quoted = value?.replaceAll("'", "'\\''");
        context.stdout.write(
          quoted === undefined ? `unset ${name}\n` : `export ${name}='${quoted}'\n`,
        );
      }
    });
}

function trustCommand(context: Context) {
  return new Command("trust")
    .summary("give a profile another CA")
    .description("Replaces the CA of a profile.")
    .argument("<path>", "the file with the certificates of the CA")
    .addOption(profileOption())
    .addHelpText("after", TRUST_EPILOGUE)
    .action(async (path, options) => {
      const { name, endpoints: known } = chosen(context, options);
      const { authorities = "", ...trust } = clientTlsFromFlagsOrEnv(context, {
        cacert: path,
      }) as ClientTls;
      const endpoints = known.map(withTls);
      const client = new KevaClient({ endpoints, fetch: trust.fetch, discover: false });
      const builtIn = await client.authority().catch((error) => {
        // Even an HTTP error shows that the node's certificate is valid under the new authority.
        if (error instanceof KevaError && error.status !== undefined) return { certificates: "" };
        throw error;
      });
      const profiles = new Profiles(context);
      await profiles.locked(() => {
        const profile = profiles.get(name);
        return profiles.write({
          ...profile,
          endpoints: profile.endpoints.map(withTls),
          members: profile.members.map(withTls),
          authority: certificatesToPem(derCertificatesIn(authorities)),
          isExternal: !isCertificateSubset(authorities, builtIn.certificates),
        });
      });
      context.stdout.write(`The profile ${name} trusts ${printableText(path)}.\n`);
    });
}

function withTls(url: string): string {
  return url.replace(/^http:/, "https:");
}

function chosen(context: Context, { profile }: ProfileFlag): Profile {
  if (profile === undefined && context.emptyVariables?.includes("KEVA_PROFILE")) {
    throw usageError("KEVA_PROFILE is empty; set it, or unset it to use the current profile");
  }
  const profiles = new Profiles(context);
  const name = profile ?? context.env["KEVA_PROFILE"] ?? profiles.current;
  if (name !== undefined) return profiles.get(name);
  throw new CommandError('there is no current profile; run "keva login" or "keva profile use"');
}

/** Updates the profile from the cluster, and returns its values for programs such as curl. */
async function valuesOf(
  context: Context,
  flags: ProfileFlag,
): Promise<Record<typeof FIELDS[number], string | undefined>> {
  const stored = chosen(context, flags);
  const options = {
    fetch: profileTls(context, stored)?.fetch ?? context.fetch,
    timeoutMs: TIMEOUT_MS,
  };
  const { name, endpoints, token } = await updateProfile(context, stored, options);
  const cacert = stored.authority === ""
    ? undefined
    : await new Profiles(context).authorityFile(name);
  return { endpoint: endpoints[0], endpoints: endpoints.join(","), cacert, token };
}
