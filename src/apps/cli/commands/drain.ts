/** `keva drain`: prepares a node for being stopped. */

import { CommandError, listText, printableText, usageError } from "../../../base/mod.ts";
import {
  type ClusterConnectionSettings,
  type ConnectOptions,
  createClusterClient,
  namedDirectory,
  resolveConnectionSettings,
} from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
The node hands leadership over, finishes the running requests and refuses new ones, so that clients
continue at other nodes. Then it can be stopped, for an upgrade or maintenance, without a failed
request. A restart returns it to service.

If writes would stop without the node, because another one is down, cut off, without a working disk
or behind, the exit code is 1 and the node goes on as before. --timeout includes the time for the
other nodes to catch up.

Without a name, the command drains the node of this machine, or that of --working-directory, with
the operator token and the CA certificate in its data directory.

Examples:
  keva drain
  keva drain --working-directory /var/lib/keva
  keva drain host3 && ssh host3 systemctl restart keva
  keva drain host3 --timeout 60
  keva drain host3 --undo`;

const TIMEOUT_SECONDS = 10;

export function drainCommand(context: Context) {
  return clientCommand("drain")
    .summary("prepare a node for being stopped")
    .description("Prepares a node for being stopped, and says whether that is safe.")
    .argument(
      "[node]",
      'the name of the node, as "keva status" shows it (default: that of this machine)',
    )
    .option("--undo", "return a drained node to service without a restart")
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (given, options) => {
      const { node, target } = given === undefined
        ? await ownNode(context, options)
        : await namedNode(context, options, given);
      const client = createClusterClient(context, target);
      const name = printableText(node);
      if (options.undo === true) {
        await client.endDrain(node);
        context.stdout.write(`${name} is no longer drained.\n`);
        return;
      }
      const { complete } = await client.drain(node);
      const names = printableText(listText(complete));
      const verb = complete.length === 1 ? "has" : "have";
      context.stdout.write(`${name} is safe to stop: ${names} ${verb} all data.\n`);
    });
}

type Drained = { readonly node: string; readonly target: ClusterConnectionSettings };

async function namedNode(
  context: Context,
  options: ConnectOptions,
  node: string,
): Promise<Drained> {
  const target = await resolveConnectionSettings(context, options, node);
  const own = target.localNode?.self.identity;
  if (!target.isOperator || own === node) return { node, target };
  throw new CommandError(
    `the node of this machine is ${own}, and its operator token is valid on no other; run ` +
      `"keva drain" on the machine of ${node}, or log in with "keva login"`,
  );
}

/** The node of `-w` or of this machine, unless the user has selected a cluster in another way. */
async function ownNode(context: Context, options: ConnectOptions): Promise<Drained> {
  const { env } = context;
  const { endpoints, profile, token, tokenFile } = options;
  const isSelected =
    (endpoints ?? profile ?? env["KEVA_ENDPOINTS"] ?? env["KEVA_PROFILE"]) !== undefined;
  const { nodeInNamedDirectory, onlyLocalDirectory } = await import("../connect/local_nodes.ts");
  const workingDirectory = namedDirectory(context, options) ??
    (isSelected ? undefined : onlyLocalDirectory(context));
  if (workingDirectory === undefined) {
    throw usageError("give either the name of the node, or its --working-directory");
  }
  const { self, access } = nodeInNamedDirectory(context, workingDirectory);
  // Here --endpoints is another address of the same node, so it gets the operator token.
  const isRerouted = endpoints !== undefined && access.clients === "authenticated" &&
    (token ?? tokenFile) === undefined;
  const target = await resolveConnectionSettings(context, {
    ...options,
    ...isRerouted && { tokenFile: `${workingDirectory}/operator.token` },
    profile: undefined,
    workingDirectory,
  });
  return { node: self.identity, target };
}
