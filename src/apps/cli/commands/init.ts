/** `keva init`: makes a secure cluster of one node, runs that node, and invites further nodes. */

import { Command } from "@commander-js/extra-typings";
import { limits, printableText, shellWord, usageError } from "../../../base/mod.ts";
import { type Config, defaultDataDirectory } from "../../../server/config/mod.ts";
import { dataDirectoryFromFlagOrEnv } from "../../../server/host/mod.ts";
import {
  defaultNodeName,
  type FirstInvitations,
  firstInvitations,
  foundCluster,
  type FoundedCluster,
  type InitSource,
  lockForSetup,
  newNodeNameFromFlagOrEnv,
  type PrintedInvitation,
} from "../../../server/setup/mod.ts";
import { loginInvitationText } from "../connect/login_invitation.ts";
import type { Context } from "../context.ts";
import {
  ageIdentityOption,
  atOption,
  clusterIdOption,
  reviveRevokedOption,
} from "../io/backup_options.ts";
import { momentText, restoreConfiguredNode, type RestoreFlags } from "../../backups/mod.ts";
import { itemCountText } from "../../common/mod.ts";
import { warn } from "../io/messages.ts";
import { addressesText, serveCommandText } from "../io/new_node_text.ts";
import {
  addressOption,
  afterRevisionOption,
  locationOption,
  nodeCountOption,
  settingOverrideOption,
  workingDirectoryOption,
} from "../io/options.ts";
import {
  isServiceDirectory,
  serviceJoinLines,
  warnIfServiceIsBypassed,
} from "../io/service_text.ts";
import { serveNode } from "./serve.ts";
import { backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
The cluster has keys for its nodes, HTTPS with its own CA, and a policy in which the
role admin may do everything. Clients need a token. The command prints a "keva join" for the other
machines and a "keva login" for the first administrator. It writes keva.toml into the data directory.

It is safe to repeat: it then runs the same node, and prints the invitations that are still open. If they
have expired unused, it makes new ones. Without --listen, it refuses to make a cluster beside a node that
has the usual ports or has data in ./keva-data. It cannot see other nodes, so let service managers run
the "keva serve" that it prints.

Examples:
  keva init
  keva init --address 10.0.0.1 --working-directory /var/lib/keva --nodes 5
  keva init --from /backup/shop.snap
  keva init --from s3://backups/shop --at "2026-03-01 14:02:10"`;

const DEFAULT_NODES = 3;

const RESTORE_FLAGS = {
  "--after-revision": "afterRevision",
  "--at": "at",
  "--cluster-id": "clusterId",
  "--age-identity": "ageIdentity",
  "--revive-revoked": "reviveRevoked",
};

export function initCommand(context: Context) {
  return new Command("init")
    .summary("make a secure cluster, and run its first node")
    .description(
      "Makes a secure cluster, runs its first node, and invites nodes and an administrator.",
    )
    .option(
      "-i, --node-identity <name>",
      "the name of this node (default: $KEVA_NODE_IDENTITY, else the host name)",
    )
    .addOption(addressOption("the address of this machine"))
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .addOption(
      nodeCountOption("--nodes", "how many nodes the cluster will have", limits.nodesMax)
        .default(DEFAULT_NODES),
    )
    .option("--from <backup>", 'begin with the data of a backup, as for "keva restore"')
    .addOption(atOption(context))
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addOption(afterRevisionOption())
    .addOption(reviveRevokedOption())
    .option("--no-serve", "end after printing, so that a service manager can start the node")
    .addOption(settingOverrideOption())
    .addHelpText("after", EPILOGUE)
    .action(async (flags) => {
      const [stray] = Object.entries(RESTORE_FLAGS).find(([, name]) => name in flags) ?? [];
      if (stray !== undefined && flags.from === undefined) {
        throw usageError(`${stray} is for a restore; give the backup with --from.`);
      }
      const name = newNodeNameFromFlagOrEnv(context, flags);
      const chosen = dataDirectoryFromFlagOrEnv(context, flags);
      const directory = chosen ?? defaultDataDirectory(name ?? defaultNodeName(context));
      const lock = lockForSetup(context, directory);
      try {
        const cluster = await foundCluster(context, {
          ...flags,
          name,
          directory,
          restore: (config, from) => restore(context, config, { ...flags, from }),
          runNode: (start, hooks) => serveNode(context, start, hooks),
          warn: (text) => warn(context, text),
        });
        printCluster(context, cluster);
        if (chosen === undefined) warnIfServiceIsBypassed(context, directory);
        await serveNode(context, cluster.start, {
          isBrief: !flags.serve,
          work: async (node) => {
            const invitations = await firstInvitations(context, {
              ...node,
              nodes: flags.nodes,
              waits: flags.serve,
              loginText: (invitation) => loginInvitationText(context.ports.hash, invitation),
            });
            printInvitations(context, invitations, { directory, serve: flags.serve });
          },
        });
      } finally {
        lock.release();
      }
    });
}

function printCluster(
  context: Context,
  { start, config, wasComplete, notes }: FoundedCluster,
): void {
  const state = wasComplete ? "exists already" : "is ready";
  const lines = [
    `The cluster ${config.cluster.name} ${state}. Its node ${start.nodeIdentity} starts with: ` +
    serveCommandText(context, start),
    addressesText(config),
    ...notes,
  ];
  context.stdout.write(lines.map((line) => `${printableText(line)}\n`).join(""));
}

async function restore(
  context: Context,
  config: Config,
  { from, afterRevision, ...flags }: RestoreFlags & InitSource & { from: string },
): Promise<string> {
  const request = { argument: from, asConfigured: true, afterRevision, flags };
  const app = backupContextOf(context);
  const { size, revision, moment } = await restoreConfiguredNode(app, config, request);
  const items = itemCountText(size);
  if (config.backup?.to === undefined) {
    warn(
      context,
      "settings are not restored, so the new cluster makes no backups; if the old one did, add " +
        "[backup] to the keva.toml of every node",
    );
  }
  const source = moment ? momentText(app, moment) : "the backup";
  return `It has the ${items} of ${source}, and its revisions continue after ${revision}.`;
}

type Setup = { readonly directory: string; readonly serve: boolean };

/** The other nodes are most likely run in the same way as the first one. */
function joinText(context: Context, invitation: string, { directory, serve }: Setup): string {
  const bare = `  keva join ${invitation}\n`;
  if (serve) return bare;
  if (isServiceDirectory(context, directory)) {
    return serviceJoinLines(context, invitation).map((line) => `  ${line}\n`).join("");
  }
  // Any other directory may be meant for this node alone, so the reader decides.
  const path = directory.startsWith("/") ? printableText(shellWord(directory)) : "DIRECTORY";
  return `${bare}\nIf a service manager will start the node there, add: --no-serve -w ${path}\n`;
}

function printInvitations(
  context: Context,
  { join, login, areTokensLockedOut }: FirstInvitations,
  setup: Setup,
): void {
  const { ports: { clock }, stdout } = context;
  const within = ({ expiresMs }: PrintedInvitation) =>
    `within ${Math.max(1, Math.round((expiresMs - clock.wallTime()) / 60_000))} minutes`;
  stdout.write(
    join === undefined
      ? '\n"keva member invite" invites further nodes.\n'
      : `\nRun this on ${machines(join.count)}, ${within(join)}:\n\n` +
        joinText(context, join.text, setup),
  );
  stdout.write(
    login === undefined
      ? '\n"keva token invite" invites further users.\n\n'
      : `\nRun this once where you work, ${within(login)}. It makes you the administrator` +
        `${areTokensLockedOut ? LOCKED_OUT : ""}:\n\n  keva login ${login.text}\n\n`,
  );
}

const LOCKED_OUT = ", who must give the tokens of the backup their rules, because it had no policy";

function machines(count: number): string {
  return count === 1 ? "one more machine" : `${count} more machines`;
}
