/** `keva token`: creates, lists and revokes tokens, with which clients authenticate themselves. */

import { Command } from "@commander-js/extra-typings";
import { printableText } from "../../base/mod.ts";
import type { TokenView } from "../../client/mod.ts";
import { connect } from "../setup/connect.ts";
import type { Context } from "../context.ts";
import { clientCommand, jsonOption, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";

const CREATE_EPILOGUE = `
The token is printed only once, because the cluster stores only a hash of it. If clients must
authenticate themselves, create the first token on the machine of a node, with the operator token
that the node has written into its working directory. The operator token is valid only on this
node, until it stops.

Examples:
  keva token create ci --role deploy > ci.token
  keva token create ci --token-file /var/lib/keva/operator.token --endpoints localhost:3801
  KEVA_TOKEN=$(cat ci.token) keva get greeting`;

const REVOKE_EPILOGUE = `
When the command has ended, all reachable nodes refuse the token. It lists the nodes that have not
confirmed this.

Examples:
  keva token revoke ci
  keva token revoke 5f0c9a7e21b4`;

export function tokenCommand(context: Context) {
  const token = new Command("token")
    .summary("create, list or revoke tokens of clients")
    .description("Creates, lists and revokes tokens, with which clients authenticate themselves.");
  token.addCommand(createCommand(context));
  token.addCommand(listCommand(context));
  token.addCommand(revokeCommand(context));
  return token;
}

function createCommand(context: Context) {
  return clientCommand("create")
    .summary("create a token and print it")
    .description("Creates a token for a client and prints it.")
    .argument("<name>", "the name of the client: at most 64 letters, digits and . _ @ -")
    .option(
      "--role <role>",
      "a role of the client; may be repeated",
      (role: string, all: string[]) => [...all, role],
      [],
    )
    .addOption(timeoutOption())
    .addHelpText("after", CREATE_EPILOGUE)
    .action(async (name, options) => {
      const client = await connect(context, options);
      const { token, pending } = await client.createToken(name, options.role);
      context.stdout.write(`${printableText(token)}\n`);
      context.stderr.write("keva: store the token now; it cannot be shown again\n");
      warnOfPending(context, pending, "may not accept it yet");
    });
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("list all tokens")
    .description("Lists all tokens by name, without their secrets.")
    .addOption(jsonOption("print them as JSON"))
    .addOption(timeoutOption())
    .action(async (options) => {
      const client = await connect(context, options);
      const tokens = await client.tokens();
      const text = options.json ? JSON.stringify(tokens) + "\n" : describe(context, tokens);
      context.stdout.write(text);
    });
}

function revokeCommand(context: Context) {
  return clientCommand("revoke")
    .summary("revoke a token")
    .description("Revokes a token, so that the nodes refuse it from now on.")
    .argument("<name>", 'the name or id, as "keva token list" shows them')
    .addOption(timeoutOption())
    .addHelpText("after", REVOKE_EPILOGUE)
    .action(async (nameOrId, options) => {
      const client = await connect(context, options);
      const { name, pending } = await client.revokeToken(nameOrId);
      context.stdout.write(`revoked ${printableText(name)}\n`);
      warnOfPending(context, pending, "may still accept the token");
    });
}

function describe(context: Context, tokens: readonly TokenView[]): string {
  if (tokens.length === 0) return "There are no tokens.\n";
  const now = context.ports.clock.wallTime();
  const rows = tokens.map(({ name, id, roles, createdAtMs }) => [
    name,
    id,
    roles.join(",") || "-",
    age(now - createdAtMs),
  ]);
  return table([["NAME", "ID", "ROLES", "AGE"], ...rows].map((row) => row.map(printableText)));
}

const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000]] as const;

/** Rounded down to the largest unit, because the clocks of the machines may differ. */
function age(ms: number): string {
  const unit = UNITS.find(([, unitMs]) => ms >= unitMs);
  return unit === undefined ? "new" : `${Math.floor(ms / unit[1])} ${unit[0]}`;
}

function warnOfPending(context: Context, pending: readonly string[], what: string): void {
  for (const node of pending) {
    context.stderr.write(
      `keva: ${printableText(node)} has not confirmed the change, and ${what}\n`,
    );
  }
}
