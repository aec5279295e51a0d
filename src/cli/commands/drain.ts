/** `keva drain`: prepares a node for being stopped. */

import { listText, printableText } from "../../base/mod.ts";
import { connect } from "../setup/connect.ts";
import type { Context } from "../context.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
The node hands leadership over, finishes the running requests and refuses new ones, so that clients
continue at other nodes. Then it can be stopped, for an upgrade or maintenance, without a failed
request. A restart returns it to service.

If writes would stop without the node, because another one is down, cut off, without a working disk
or behind, the exit code is 1 and the node goes on as before. --timeout includes the time for the
other nodes to catch up.

Examples:
  keva drain host3 && ssh host3 systemctl restart keva
  keva drain host3 --timeout 60
  keva drain host3 --undo`;

const TIMEOUT_SECONDS = 10;

export function drainCommand(context: Context) {
  return clientCommand("drain")
    .summary("prepare a node for being stopped")
    .description("Prepares a node for being stopped, and says whether that is safe.")
    .argument("<node>", 'the name of the node, as "keva status" shows it')
    .option("--undo", "return a drained node to service without a restart")
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (node, options) => {
      const client = await connect(context, options, node);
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
