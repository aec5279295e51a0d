/** `keva member`: lists and changes the members of a running cluster. */

import { Argument, Command } from "@commander-js/extra-typings";
import {
  CommandError,
  limits,
  listText,
  locationText,
  printableText,
  usageError,
} from "../../../base/mod.ts";
import type { Invitation, KevaClient, MemberList, Removal } from "../../../client/mod.ts";
import { faultToleranceText, roleText } from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { LastingConnection } from "../connect/lasting.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import {
  clientCommand,
  locationOption,
  nodeCountOption,
  timeoutOption,
  waitOption,
} from "../io/options.ts";
import { printSecret, secretOutputFileOption } from "../io/secret_output.ts";
import {
  hasServiceNode,
  SERVICE_FLAGS,
  serviceJoinLines,
  START_SERVICE,
} from "../io/service_text.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
A new node counts for a majority only when it has all data. A change that would stop writes is
refused. Changes take the permission admin, and are safe to repeat.

Examples:
  keva member list
  keva member invite host4        then "keva join" on host4
  keva member replace host3       after host3 has lost its disk
  keva member remove host4 host5`;

const LIST_EPILOGUE = `
Voters elect the leader, and a majority of them stores each write. A node that is joining becomes a
voter when it has all data. Learners serve clients, but do not vote.

Examples:
  keva member list
  keva member list --watch`;

const INVITE_EPILOGUE = `
Whoever has the invitation can join and read all data, so treat it like a password. It replaces
earlier ones for the name, and "keva member remove" withdraws it. With --count, the new nodes choose
their names; there is one such invitation at a time, and "keva member withdraw" ends it.

Examples:
  keva member invite host4
  keva member invite host4 --out invitation      for "keva join --file invitation"
  keva member invite --count 2`;

const WITHDRAW_EPILOGUE = `
Nodes that have joined with it stay. "keva member remove" withdraws an invitation with a name.

Example:
  keva member withdraw`;

const REMOVE_EPILOGUE = `
A leader hands over first. The removed node sends its clients to the others and exits. It cannot
return with its data directory, and its key is revoked. Clients of etcd's API and load balancers must
know a node that stays.

Example:
  keva member remove host4 host5`;

const REPLACE_EPILOGUE = `
For a node that is lost, or whose disk is. Its old data directory is refused from then on. To
replace a node that is up, invite the new one first and then remove the old one.

Example:
  keva member replace host3`;

const MOVE_EPILOGUE = `
Start the node with its new address first. Nodes with keys, and nodes that the others find at a seed,
need no command.

Example:
  keva member move host3 --to 10.0.0.7:379,10.0.0.7:380`;

const TIMEOUT_SECONDS = 30;

export function memberCommand(context: Context) {
  return new Command("member")
    .summary("list, invite, remove, replace or move the nodes of the cluster")
    .description("Lists and changes the members of a running cluster.")
    .addHelpText("after", EPILOGUE)
    .addCommand(listCommand(context))
    .addCommand(inviteCommand(context))
    .addCommand(withdrawCommand(context))
    .addCommand(removeCommand(context))
    .addCommand(replaceCommand(context))
    .addCommand(moveCommand(context));
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("show the members and their roles")
    .description("Shows the members and open invitations, as known to the node that answers.")
    .option("--watch", "print the list again after each change, until Ctrl-C")
    .option("--json", "print each list as a line of JSON")
    .addOption(waitOption())
    .addOption(timeoutOption())
    .addHelpText("after", LIST_EPILOGUE)
    .action(async (options) => {
      const text = options.json ? terminalSafeJson : listTable;
      if (!options.watch) {
        if (options.wait !== undefined) throw usageError("--wait needs --watch");
        return context.stdout.write(text(await (await connect(context, options)).members()));
      }
      const connection = await LastingConnection.open(context, options);
      await runInterruptibly(context, "the watch has ended", async (signal) => {
        const updates = connection.follow(signal, (given) => connection.client.watchMembers(given));
        for await (const update of updates) {
          const events = update.events.map(({ id, kind }) => `${printableText(`${id} ${kind}`)}\n`);
          context.stdout.write(options.json ? text(update) : `${events.join("")}${text(update)}\n`);
          if (context.stdout.closed) return;
        }
      });
    });
}

function inviteCommand(context: Context) {
  return changeCommand("invite")
    .summary("let new nodes join")
    .description("Prints the command with which new nodes join the cluster.")
    .argument("[name]", "the name of the new node")
    .addOption(
      nodeCountOption("--count", "instead of a name: how many nodes may join", limits.nodesMax - 1),
    )
    .addOption(secretOutputFileOption("the command"))
    .addHelpText("after", INVITE_EPILOGUE)
    .action(async (name, { count, ...options }) => {
      if ((name === undefined) === (count === undefined)) {
        throw usageError("give either the name of the new node, or --count for a number of nodes");
      }
      const client = await connect(context, options);
      const where = name ?? (count === 1 ? "the new node" : `each of the ${count} new nodes`);
      await printSecret(context, options.out, async () => {
        const made = name === undefined
          ? await client.inviteMembers(count as number)
          : await client.inviteMember(name);
        return joinCommandText(context, made, { where, out: options.out });
      });
    });
}

function withdrawCommand(context: Context) {
  return changeCommand("withdraw")
    .summary("end the invitation for a number of nodes")
    .description('Ends the invitation that "keva init" or "keva member invite --count" has made.')
    .addHelpText("after", WITHDRAW_EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      context.stdout.write(listTable(await client.withdrawInvitation()));
    });
}

function removeCommand(context: Context) {
  return changeCommand("remove")
    .summary("remove nodes for good")
    .description("Removes members, one after the other.")
    .addArgument(
      withCompletionKind(
        "member",
        new Argument("<names...>", "the members, or names that were invited"),
      ),
    )
    .addHelpText("after", REMOVE_EPILOGUE)
    .action(async (names, options) => {
      const client = await connect(context, options);
      for (const name of names.length === 1 ? names : await removalOrder(client, names)) {
        context.stdout.write(`${memberRemovalText(await client.removeMember(name))}\n`);
      }
    });
}

/** Checks that `names` can be removed, and sorts them: down nodes first, the answering one last. */
async function removalOrder(client: KevaClient, names: readonly string[]): Promise<string[]> {
  const { answeredBy, members } = await client.status();
  const { invitations } = await client.members();
  const known = [...members.map(({ id }) => id), ...invitations.map(({ name }) => name)];
  // Names that are not listed go first, so that a mistyped one fails before anything is changed.
  for (const name of names) if (!known.includes(name)) await client.removeMember(name);
  const left = members.filter(({ id, isVoter }) => isVoter && !names.includes(id));
  const down = left.filter(({ reachable }) => !reachable).map(({ id }) => id);
  if (left.length === 0) throw new CommandError("no voter would be left; nothing was changed");
  if (2 * down.length >= left.length) {
    throw new CommandError(
      `${listText(down)} cannot be reached, so only ${left.length - down.length} of the ` +
        `${left.length} remaining voters would be up, which is no majority; nothing was changed`,
    );
  }
  const isUp = (name: string) => members.some(({ id, reachable }) => id === name && reachable);
  const rank = (name: string) => name === answeredBy ? 2 : Number(isUp(name));
  return [...new Set(names)].sort((a, b) => rank(a) - rank(b));
}

function replaceCommand(context: Context) {
  return changeCommand("replace")
    .summary("replace a failed node by a new one with its name")
    .description("Removes a member that is down, and invites a new node with the same name.")
    .addArgument(withCompletionKind("member", new Argument("<name>", "the member")))
    .addOption(secretOutputFileOption("the command for the new node"))
    .addHelpText("after", REPLACE_EPILOGUE)
    .action(async (name, options) => {
      const client = await connect(context, options);
      await printSecret(context, options.out, async () => {
        const replaced = await client.replaceMember(name);
        context.stderr.write(`The old ${memberRemovalText(replaced)}\n`);
        return joinCommandText(context, replaced, { where: `the new ${name}`, out: options.out });
      });
    });
}

function moveCommand(context: Context) {
  return changeCommand("move")
    .summary("record the new address of a node")
    .description("Tells the cluster the address at which a member runs now.")
    .addArgument(withCompletionKind("member", new Argument("<name>", "the member")))
    .addOption(locationOption("--to", "its new addresses").makeOptionMandatory())
    .addHelpText("after", MOVE_EPILOGUE)
    .action(async (name, options) => {
      const client = await connect(context, options);
      context.stdout.write(listTable(await client.moveMember(name, locationText(options.to))));
    });
}

function changeCommand(name: string) {
  return clientCommand(name).addOption(timeoutOption().default(TIMEOUT_SECONDS));
}

/** Returns the `keva join` line. Its explanation goes to stderr, so that stdout can be saved. */
function joinCommandText(
  context: Context,
  { invitation }: Invitation,
  { where, out }: { readonly where: string; readonly out: string | undefined },
): string {
  const text = printableText(invitation);
  // Scripts rely on a single line that ends with the invitation.
  const isForService = out === undefined && context.stdout.isTerminal && hasServiceNode(context);
  const advice = `. Under systemd, add "${SERVICE_FLAGS}", and then run "${START_SERVICE}"`;
  const command = out === undefined ? "this" : `"keva join --file FILE" with a copy of the file,`;
  const minutes = limits.invitationMs / 60_000;
  context.stderr.write(
    `Run ${command} once on ${
      printableText(where)
    }, within ${minutes} minutes ("keva join --help" ` +
      `explains address and data directory)${isForService ? "" : advice}${
        out === undefined ? ":" : "."
      }\n`,
  );
  return `${isForService ? serviceJoinLines(context, text).join("\n") : `keva join ${text}`}\n`;
}

/** The message for a removed member. Throws {@link CommandError} if it is still leaving. */
export function memberRemovalText({ name, isComplete, voters }: Removal): string {
  if (isComplete) return `${printableText(name)} is removed. ${faultToleranceText(voters.length)}`;
  throw new CommandError(
    `${name} is still leaving, and the leader continues with that; "keva status" shows which ` +
      "node it waits for, and this command can be repeated",
  );
}

function listTable({ leader, members, invitations }: MemberList): string {
  const rows = [
    ["NODE", "ROLE", "VERSION", "NODES", "CLIENTS"],
    ...members.map(({ id, role, version, peerAddress, clientAddress }) => [
      id,
      id === leader ? `${role}, leader` : roleText(role),
      version || "-",
      peerAddress,
      clientAddress,
    ]),
    ...invitations.map((
      { name, count },
    ) => [count === undefined ? name : `(any ${count})`, "invited", "-", "-", "-"]),
  ];
  return table(rows);
}
