/** `keva ca`: the certificate authority of the cluster, and client certificates. */

import { Argument, Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { limits, printableText, usageError } from "../../../base/mod.ts";
import type { CertificateList, CertificateView, Rotation } from "../../../client/mod.ts";
import { connectAndName } from "../connect/named_cluster.ts";
import type { Context } from "../context.ts";
import { reportCreation, reportRevocation, revokeOwnOption } from "../io/access_change.ts";
import { connect } from "../connect/connect.ts";
import { printNotice, reportUnconfirmedNodes } from "../io/messages.ts";
import { clientCommand, durationMs, timeoutOption } from "../io/options.ts";
import { printOrSave, printSecret, secretOutputFileOption } from "../io/secret_output.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const DAY_MS = 86_400_000;
const DAYS_DEFAULT = 365;
const DAYS_MAX = limits.clientCertificateMsMax / DAY_MS;

const EPILOGUE = `
A cluster has a CA if a node runs with tls.authority = "cluster". Such nodes make and renew
their own certificates, and keep that of the CA as ca.pem in their data directory.`;

const SHOW_EPILOGUE = `
During a rotation it prints two certificates, and clients should trust both.

Examples:
  keva ca show --out ca.pem
  curl --cacert ca.pem https://host1:3801/readyz`;

const ISSUE_EPILOGUE = `
The key is made here and never leaves this machine. Certificate and key are in one file, so give it
to programs for both. Earlier certificates with the same name stay valid.

Examples:
  keva ca issue web --out web.pem
  keva get greeting --cert web.pem
  keva ca issue system:apiserver --days 90 --out apiserver.pem`;

const REVOKE_EPILOGUE = `
A name ends with all its certificates, its token and its rules. An id ends only that certificate, and
the rules if the name has no other credential. So issue a replacement first, and then revoke by id.

When the command has ended, all reachable nodes refuse the certificate and have closed its
connections. It lists the nodes that have not confirmed this.

Examples:
  keva ca revoke web
  keva ca revoke 5f0c9a7e21b4d803`;

const ROTATE_EPILOGUE = `
Until the rotation is finished, clients may trust either CA and have a certificate of either.
Meanwhile give them the output of "keva ca show", and new certificates. Both steps are safe to repeat.

Examples:
  keva ca rotate
  keva ca rotate --finish`;

export function caCommand(context: Context) {
  return new Command("ca")
    .summary("show or rotate the cluster's CA; issue or revoke certificates")
    .description("Manages the certificate authority (CA) of the cluster, and client certificates.")
    .addHelpText("after", EPILOGUE)
    .addCommand(showCommand(context))
    .addCommand(issueCommand(context))
    .addCommand(listCommand(context))
    .addCommand(revokeCommand(context))
    .addCommand(rotateCommand(context));
}

function showCommand(context: Context) {
  return clientCommand("show")
    .summary("print the certificate of the CA")
    .description("Prints the certificate of the CA as PEM, for clients to trust.")
    .option("-o, --out <path>", "write it into this file, which everybody can read")
    .addOption(timeoutOption())
    .addHelpText("after", SHOW_EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      const make = async () => (await client.authority()).certificates;
      await printOrSave(context, { out: options.out, make, isPublic: true });
    });
}

function issueCommand(context: Context) {
  return clientCommand("issue")
    .summary("make a client certificate and its key")
    .description("Makes a client certificate and its private key, and prints both as PEM.")
    .argument("<name>", "the name of the client, as the rules of the policy have it")
    .addOption(
      new Option("--days <time>", "how long it is valid, in days or as in 12h")
        .argParser(parseDays).default(DAYS_DEFAULT),
    )
    .addOption(
      new Option("--lifetime <time>", 'the same, as for "keva token create"')
        .argParser(parseDays).conflicts("days"),
    )
    .addOption(secretOutputFileOption("them"))
    .addOption(timeoutOption())
    .addHelpText("after", ISSUE_EPILOGUE)
    .action(async (name, options) => {
      const client = await connect(context, options);
      await printSecret(context, options.out, async () => {
        const { publicKey, privateKey } = await context.ports.certificateSigner.newKey();
        const ttlMs = Math.round((options.lifetime ?? options.days) * DAY_MS);
        const issued = await client.issueCertificate(name, publicKey, { ttlMs });
        printNotice(context, `issued ${label(issued)}, valid until ${dayOf(issued)}`);
        reportCreation(context, issued);
        return issued.certificate + privateKey;
      });
    });
}

function parseDays(text: string): number {
  const days = (durationMs(text, "d") ?? 0) / DAY_MS;
  if (days > 0 && days <= DAYS_MAX) return days;
  throw new InvalidArgumentError(
    `It must be a number of days or a time such as 12h, above 0 and at most ${DAYS_MAX}d.`,
  );
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("list the client certificates")
    .description("Lists the client certificates that were issued and are not revoked.")
    .option("--json", "print them as JSON")
    .addOption(timeoutOption())
    .action(async (options) => {
      const list = await (await connect(context, options)).certificates();
      context.stdout.write(options.json ? `${JSON.stringify(list)}\n` : listText(context, list));
    });
}

function revokeCommand(context: Context) {
  return clientCommand("revoke")
    .summary("revoke client certificates")
    .description("Revokes a client certificate, or a name with all its credentials and rules.")
    .addArgument(
      withCompletionKind(
        "certificate",
        new Argument("<name>", 'the name or id, as "keva ca list" shows them'),
      ),
    )
    .addOption(revokeOwnOption())
    .addOption(timeoutOption())
    .addHelpText("after", REVOKE_EPILOGUE)
    .action(async (nameOrId, options) => {
      const { client, flags } = await connectAndName(context, options);
      const { revoked, ...change } = await client.revokeCertificate(nameOrId, {
        keepAdmin: !options.force,
      });
      context.stdout.write(revokedText(revoked));
      if (change.tokenId) printNotice(context, `revoked its token or invitation ${change.tokenId}`);
      reportRevocation(context, change, { what: "certificate", flags });
    });
}

function rotateCommand(context: Context) {
  return clientCommand("rotate")
    .summary("replace the CA, in two steps")
    .description("Replaces the CA by a new one, while the cluster serves its clients.")
    .option("--finish", "end the former CA, and revoke its client certificates")
    .option("--force", "finish although clients have no certificate of the new CA")
    .addOption(timeoutOption())
    .addHelpText("after", ROTATE_EPILOGUE)
    .action(async (options) => {
      if (options.force && !options.finish) throw usageError("--force goes with --finish");
      const client = await connect(context, { ...options, updatesFirst: options.finish === true });
      const rotation = options.finish
        ? await client.finishRotation({ force: options.force === true })
        : await client.rotateAuthority();
      context.stdout.write(revokedText(rotation.revoked) + rotationText(rotation));
      reportUnconfirmedNodes(context, rotation.pending, "may still use the former CA");
    });
}

function listText(context: Context, { former, certificates }: CertificateList): string {
  const footer = former === null ? "" : "A rotation is under way.\n";
  if (certificates.length === 0) return `There are no client certificates.\n${footer}`;
  const nowMs = context.ports.clock.wallTime();
  const rows = certificates.map((one) => [
    one.name,
    one.id,
    one.authority === former ? "former" : "current",
    dayOf(one) + (one.expiresMs < nowMs ? " (expired)" : ""),
  ]);
  const head = ["NAME", "ID", "AUTHORITY", "EXPIRES"];
  return table([head, ...rows]) + footer;
}

function rotationText({ authority, former, isChanged }: Rotation): string {
  const id = printableText(authority);
  if (former === null) {
    return `${isChanged ? "The rotation is finished" : "No rotation is under way"}; ` +
      `only the CA ${id} counts.\n`;
  }
  return `${isChanged ? "The new CA is" : "A rotation is under way already, to"} ${id}.\n` +
    'Give clients the output of "keva ca show" and new certificates, and restart those that do ' +
    "not read them again. Give the CA to load balancers too, and reload them.\n" +
    'Then run "keva ca rotate --finish".\n';
}

function revokedText(revoked: readonly CertificateView[]): string {
  return revoked.map((one) => `revoked ${label(one)}\n`).join("");
}

function label({ name, id }: CertificateView): string {
  return printableText(`${name} (${id})`);
}

/** The day of expiry, in UTC. */
function dayOf({ expiresMs }: CertificateView): string {
  return Temporal.Instant.fromEpochMilliseconds(expiresMs).toString().slice(0, 10);
}
