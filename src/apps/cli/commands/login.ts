/**
 * `keva login`: exchanges an invitation for a token, and stores a profile.
 *
 * The request has a random nonce, which is saved to disk first. So after a crash or a lost answer,
 * a repeated command sends the same nonce and gets the same token.
 */

import { Command } from "@commander-js/extra-typings";
import { CommandError, printableText, usageError, utf8 } from "../../../base/mod.ts";
import {
  ClearTextRule,
  type Fetch,
  KevaClient,
  KevaError,
  parseEndpoints,
  urlOf,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { clientTlsFromFlagsOrEnv, createClientTls, type TlsFlags } from "../connect/credentials.ts";
import { type LoginInvitation, parseLoginInvitation } from "../connect/login_invitation.ts";
import { isExposedUrl, reachesMembers, updateProfile } from "../connect/profile_update.ts";
import { checkProfileName, type Profile, Profiles } from "../connect/profiles.ts";
import { readInvitation } from "../io/input.ts";
import { printNotice } from "../io/messages.ts";
import { certOption, privateKeyOption, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
"keva init" and "keva token invite" print invitations. Each works once. If this command fails or is
interrupted, run it again on the same machine.

The profile has the endpoints, the CA and the token. It becomes the current one,
which commands use unless flags or variables name other nodes. See "keva profile".

Examples:
  keva login kevalogin1_02c4…
  keva login --file invitation --profile staging`;

const TIMEOUT_SECONDS = 10;
const NONCE_BYTES = 32;
const NONCE = /^[0-9a-f]{64}$/;
/** The longest default profile name. It leaves room for a suffix such as `-2`. */
const NAME_LENGTH_MAX = 56;

type Invitation = Required<LoginInvitation>;

export function loginCommand(context: Context) {
  return new Command("login")
    .summary("get a token with an invitation, and store a profile")
    .description("Exchanges an invitation for a token, and stores what later commands need.")
    .argument("[text...]", "the invitation; line breaks and spaces in it do no harm")
    .option("-f, --file <path>", "read the invitation from this file; - is standard input")
    .option("--profile <name>", "the name of the new profile (default: that of the cluster)")
    .option("-e, --endpoints <host:port>", "use these addresses instead of the invitation's")
    .addOption(certOption())
    .addOption(privateKeyOption())
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (words, options) => {
      const givenName = options.profile === undefined
        ? undefined
        : checkProfileName(options.profile);
      const received = await readInvitation(
        context,
        { words, file: options.file },
        { madeBy: "keva token invite", parse: parseLoginInvitation },
      );
      const invitation = withEndpoints(received, options.endpoints);
      const hasGivenEndpoints = options.endpoints !== undefined;
      const profiles = new Profiles(context);
      const connection = {
        fetch: pinnedFetch(context, invitation, options),
        timeoutMs: options.timeout * 1000,
      };
      const { profile, isNew } = await profiles.locked(() =>
        logIn(context, { profiles, invitation, givenName, connection, hasGivenEndpoints })
      );
      let isRefused = false;
      const onFailure = ({ code }: KevaError) => isRefused ||= code === "unauthenticated";
      await updateProfile(context, profile, { ...connection, onFailure });
      if (isRefused && !isNew) {
        throw new CommandError(
          "the token of this invitation was revoked; ask for a new invitation",
        );
      }
      report(context, profile);
    });
}

function withEndpoints(
  invitation: Invitation,
  text: string | undefined,
): Invitation {
  if (text === undefined) {
    if (!invitation.endpoints.some(isExposedUrl)) return invitation;
    throw new CommandError(
      "the cluster has no TLS, so others could read the invitation and the token; to accept that, " +
        `give --endpoints ${invitation.endpoints.join()}`,
    );
  }
  const scheme = invitation.authority === "" ? "http" : "https";
  const parsed = parseEndpoints(text, scheme);
  if (!parsed.ok) throw usageError(`--endpoints: ${parsed.error}`);
  const rule = new ClearTextRule(text.split(","), parsed.value);
  for (const endpoint of parsed.value) {
    const refusal = rule.refusal(endpoint, "the invitation");
    if (refusal !== undefined) throw refusal;
    if (endpoint.scheme !== scheme) {
      throw usageError(`--endpoints: this invitation needs addresses with ${scheme}`);
    }
  }
  return { ...invitation, endpoints: parsed.value.map(urlOf) };
}

/** A `fetch` that trusts only the invitation's certificate authority, and ignores KEVA_CACERT. */
function pinnedFetch(context: Context, { authority }: Invitation, options: TlsFlags): Fetch {
  if (authority === "") return context.fetch;
  const { KEVA_CACERT: _, ...env } = context.env;
  const { own } = clientTlsFromFlagsOrEnv({ ...context, env }, options) ?? {};
  const trust = createClientTls(context, { authorities: authority, own });
  if (trust.ok) return trust.value.fetch;
  throw new CommandError(`the invitation cannot be used for TLS: ${trust.error}`);
}

type Attempt = {
  readonly profiles: Profiles;
  readonly invitation: Invitation;
  /** The profile name from `--profile`. */
  readonly givenName: string | undefined;
  readonly hasGivenEndpoints: boolean;
  readonly connection: { readonly fetch: Fetch; readonly timeoutMs: number };
};

/** Redeems the invitation and stores the profile. `isNew` is false if an earlier run did so. */
async function logIn(
  context: Context,
  attempt: Attempt,
): Promise<{ readonly profile: Profile; readonly isNew: boolean }> {
  const { profiles, invitation } = attempt;
  const { hash, random } = context.ports;
  const secretHash = hash.sha256(utf8(invitation.secret)).toHex();
  const nonceFile = `login-${secretHash.slice(0, 16)}`;
  const stored = profiles.names().map((name) => profiles.read(name))
    .flatMap((read) => read.ok ? [read.value] : []);
  let profile = stored.find((one) => one.invitation === secretHash);
  const isNew = profile === undefined;
  if (profile === undefined) {
    const name = profileName(attempt, stored);
    const earlier = profiles.readFile(nonceFile) ?? "";
    const nonce = NONCE.test(earlier) ? earlier : random.bytes(NONCE_BYTES).toHex();
    await profiles.writeFile(nonceFile, nonce);
    const token = await redeem(attempt, { nonce, nonceFile });
    const { clusterName: cluster, name: user, origin, endpoints, authority, isExternal } =
      invitation;
    profile = {
      ...{ name, cluster, origin, user, token, endpoints, members: [] },
      ...{ authority, isExternal, invitation: secretHash },
    };
    await profiles.write(profile);
  }
  if (attempt.hasGivenEndpoints) {
    profile = { ...profile, endpoints: invitation.endpoints, members: [] };
    // A mistyped address fails here, before it can make a working profile useless.
    profile = { ...profile, hasFixedEndpoints: !await reachesMembers(profile, attempt.connection) };
    await profiles.write(profile);
  }
  await profiles.use(profile.name);
  profiles.removeFile(nonceFile);
  return { profile, isNew };
}

async function redeem(
  { profiles, invitation, connection }: Attempt,
  { nonce, nonceFile }: { readonly nonce: string; readonly nonceFile: string },
): Promise<string> {
  const client = new KevaClient({
    ...connection,
    endpoints: invitation.endpoints,
    discover: false,
  });
  try {
    return (await client.logIn({ ...invitation, nonce })).token;
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    if (error.code === "loginRefused" && error.effect === "none") profiles.removeFile(nonceFile);
    if (error.code === "unreachable" || (error.code === "timeout" && error.status === undefined)) {
      const { code, effect, message, cause } = error;
      const next =
        `${error.next} If you reach the cluster at another address, give that with --endpoints.`;
      throw new KevaError({ code, effect, message, next, cause });
    }
    if (error.certificateFault !== "untrusted") throw error;
    throw new CommandError(
      `the server at ${invitation.endpoints.join(" or ")} has no certificate of the invitation's ` +
        "CA: another cluster answers there, or the CA was replaced; ask for a new invitation",
    );
  }
}

/**
 * Chooses the name of the new profile. An existing name is reused only if that profile is for the
 * same user and cluster.
 */
function profileName(
  { profiles, invitation, givenName }: Attempt,
  stored: readonly Profile[],
): string {
  const { origin, name: user, clusterName } = invitation;
  const replaced = stored.filter((one) => one.origin === origin && one.user === user)
    .map(({ name }) => name);
  if (givenName !== undefined) {
    if (!profiles.has(givenName) || replaced.includes(givenName)) return givenName;
    throw new CommandError(
      `the profile ${givenName} is for another cluster or user; choose another name, or, if ` +
        `nobody needs its token any more, run "keva profile remove ${givenName}"`,
    );
  }
  if (replaced[0] !== undefined) return replaced[0];
  const base = clusterName.replace(/[^\w.@-]+/g, "-").replace(/^[^A-Za-z0-9]+/, "")
    .slice(0, NAME_LENGTH_MAX) || "keva";
  for (let count = 1;; count++) {
    const name = count === 1 ? base : `${base}-${count}`;
    if (!profiles.has(name)) return name;
  }
}

function report(context: Context, profile: Profile): void {
  const { name, cluster, user } = profile;
  context.stdout.write(
    `${printableText(`Logged in to ${cluster} as ${user}. The current profile is ${name}.`)}\n`,
  );
  if (profile.hasFixedEndpoints) {
    printNotice(
      context,
      "the profile uses only the given endpoints, because no node answered at its own address; " +
        "if that changes, log in again with --endpoints",
    );
  }
  const { env } = context;
  const source = ["KEVA_ENDPOINTS", "KEVA_CONFIG_FILE", "KEVA_TOKEN", "KEVA_TOKEN_FILE"]
    .concat("KEVA_CACERT", env["KEVA_PROFILE"] === name ? [] : "KEVA_PROFILE")
    .find((variable) => env[variable] !== undefined);
  if (source === undefined) return;
  printNotice(context, `${source} wins over it here; unset it to use the profile`);
}
