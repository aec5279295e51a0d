/** `keva join`: adds this machine to a running cluster, and then runs its node. */

import { Command } from "@commander-js/extra-typings";
import { type Timer, usageError } from "../../../base/mod.ts";
import { faultToleranceText, roleText } from "../../../model/diagnosis/mod.ts";
import { dataDirectoryFromFlagOrEnv, type RunningNode } from "../../../server/host/mod.ts";
import { ANY_NODE_NAME, type Invitation, parseInvitation } from "../../../consensus/members/mod.ts";
import {
  chooseJoinDirectory,
  type NewNodeFlags,
  newNodeNameFromFlagOrEnv,
  setUpJoinedNode,
} from "../../../server/setup/mod.ts";
import type { Context } from "../context.ts";
import { readInvitation } from "../io/input.ts";
import { addressesText, serveCommandText } from "../io/new_node_text.ts";
import {
  addressOption,
  locationOption,
  seedFlagsToSetting,
  seedOption,
  settingOverrideOption,
  timeoutOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { warnIfServiceIsBypassed } from "../io/service_text.ts";
import { serveNode } from "./serve.ts";

const EPILOGUE = `
"keva init" and "keva member invite" print the invitation. The node gets the data from the leader, and
then becomes a voter. It makes its own key, and writes keva.toml into its data directory, with the
settings of the inviting node. Files that those name, such as a policy, must be on this machine too.

If the invitation has no name, the node takes the host name, with a number if a member has it already.
It takes the ports of the inviting node, or the next free ones.

To start the node again, repeat the command, or use the "keva serve" that it prints.

Examples:
  keva join keva1_…
  keva join --file invitation --listen host4:379,host4:380 --working-directory /var/lib/keva
  keva join --file invitation --learner`;

const TIMEOUT_SECONDS = 30;
const POLL_MS = 50;

export function joinCommand(context: Context) {
  return new Command("join")
    .summary("add a new node to a running cluster, and run it")
    .description("Joins a running cluster with an invitation, and then runs the new node.")
    .argument(
      "[text...]",
      "the invitation; other users of this machine can see it here, so prefer --file",
    )
    .option("-f, --file <path>", "the file with the invitation; - for standard input")
    .option(
      "-i, --node-identity <name>",
      "the name of this node, if the invitation has none (default: $KEVA_NODE_IDENTITY, else the " +
        "host name)",
    )
    .addOption(
      addressOption("the name in the invitation, else the address that reaches the cluster"),
    )
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .option("--learner", "serve clients, but vote only in place of a failed voter")
    .option("--no-serve", "end after joining, so that a service manager can start the node")
    .option("-c, --config-file <path>", "use this configuration, which has a [[node]] for the name")
    .addOption(seedOption())
    .addOption(settingOverrideOption())
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (words, given) => {
      const invitation = await readInvitation(
        context,
        { words, file: given.file },
        { madeBy: "keva member invite", parse: parseInvitation },
      );
      const name = fixedName(context, invitation, given);
      const options = {
        ...seedFlagsToSetting(given),
        invitation,
        name,
        timeoutMs: given.timeout * 1000,
      };
      const directory = await chooseJoinDirectory(context, options);
      try {
        const { start, config } = await setUpJoinedNode(context, { ...options, directory });
        const { nodeIdentity } = start;
        context.stdout.write(
          `${nodeIdentity} has joined ${invitation.clusterName}. From now on it starts with: ` +
            `${serveCommandText(context, start)}\n${addressesText(config)}\n`,
        );
        if (dataDirectoryFromFlagOrEnv(context, given) === undefined) {
          warnIfServiceIsBypassed(context, directory.path);
        }
        if (!given.serve) return;
        await serveNode(context, start, {
          observe: (node) => reportRole(context, node, nodeIdentity),
        });
      } finally {
        directory.lock.release();
      }
    });
}

function fixedName(
  context: Context,
  { name }: Invitation,
  flags: NewNodeFlags,
): string | undefined {
  if (name === ANY_NODE_NAME) return newNodeNameFromFlagOrEnv(context, flags);
  if ((flags.nodeIdentity ?? name) === name) return name;
  throw usageError(`this invitation is for a node named ${name}; leave out --node-identity`);
}

/** Prints a line once the new node has caught up and become a voter or a spare. */
function reportRole(context: Context, node: RunningNode, name: string): Timer {
  const timer = context.ports.clock.every(POLL_MS, () => {
    const members = node.members ?? [];
    const role = members.find(({ id }) => id === name)?.role;
    if (role !== "voter" && role !== "spare") return;
    timer.cancel();
    const voters = members.filter((member) => member.role === "voter").length;
    context.stdout.write(
      `${name} has all data and is a ${roleText(role)}. ${faultToleranceText(voters)}\n`,
    );
  });
  return timer;
}
