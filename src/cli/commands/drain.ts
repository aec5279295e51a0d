/** `keva drain`: prepares a node for being stopped. */

import { listText, printableText } from "../../base/mod.ts";
import { connect } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { usageError } from "../error.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
The node hands leadership over, finishes the running requests and refuses new ones, so that clients
continue at other nodes. Then it can be stopped, for an upgrade or maintenance, without a failed
request. A restart returns it to service.

If writes would stop without the node, because another one is down, cut off, without a working disk
or behind, the exit code is 1 and the node goes on as before. --timeout includes the time for the
other nodes to catch up.

Without a name, the command drains the node of --working-directory, with the operator token and the
authority in that directory.

Examples:
  keva drain --working-directory /var/lib/keva
  keva drain host3 && ssh host3 systemctl restart keva
  keva drain host3 --timeout 60
  keva drain host3 --undo`;

const TIMEOUT_SECONDS = 10;

export function drainCommand(context: Context) {
  return clientCommand("drain")
    .summary("prepare a node for being stopped")
    .description("Prepares a node for being stopped, and says whether that is safe.")
    .argument("[node]", 'the name of the node, as "keva status" shows it')
    .option("-w, --working-directory <path>", "instead of a name: the data directory of the node")
    .option("--undo", "return a drained node to service without a restart")
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (given, options) => {
      if ((given === undefined) === (options.workingDirectory === undefined)) {
        throw usageError("give either the name of the node, or its --working-directory");
      }
      const { node, ...access } = given === undefined
        ? (await import("../connect/own_node.ts")).localNodeConnectOptions(context, options)
        : { node: given };
      const client = await connect(context, { ...access, ...options }, node);
      const name = printableText(node);
      if (options.undo === true) {
        await client.endDrain(node);
        context.stdout.write(`${name} is in service.\n`);
        return;
      }
      const { complete } = await client.drain(node);
      const names = printableText(listText(complete));
      const verb = complete.length === 1 ? "has" : "have";
      context.stdout.write(`${name} is safe to stop: ${names} ${verb} all data.\n`);
    });
}
