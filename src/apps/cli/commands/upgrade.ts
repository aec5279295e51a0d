/** `keva upgrade`: shows the versions of all nodes and the next step, and finishes an upgrade. */

import { Argument } from "@commander-js/extra-typings";
import { printableText } from "../../../base/mod.ts";
import type { ClusterStatus } from "../../../client/mod.ts";
import { upgradeState } from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import { printNotice } from "../io/messages.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";

const EPILOGUE = `
To upgrade a cluster, start its nodes with the new version, one after the other. Each of them can
return to the old version until "keva upgrade finish" has let the cluster use what the new version
adds. That command needs all nodes, and the permission admin. For a cluster of 0.3.0 or older, stop all
nodes first, and keep a backup as the way back.

The format version is that of the data which the cluster stores and sends. The table has the highest
one that each node supports.

Examples:
  keva upgrade
  keva upgrade finish`;

export function upgradeCommand(context: Context) {
  return clientCommand("upgrade")
    .summary("show how far an upgrade is, or finish it")
    .description("Shows the version of each node and the next step of an upgrade, or finishes it.")
    .addArgument(new Argument("[step]", "let the cluster use the new version").choices(["finish"]))
    .option("--json", "print the versions, or the result of finish, as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (step, options) => {
      const client = await connect(context, options);
      if (step === undefined) {
        context.stdout.write((options.json ? versionsJson : describe)(await client.status()));
        return;
      }
      const { level, pending } = await client.finishUpgrade();
      if (options.json) return context.stdout.write(terminalSafeJson({ level, pending }));
      context.stdout.write(`The upgrade is finished: the cluster has format version ${level}.\n`);
      for (const node of pending) printNotice(context, `${node} has not confirmed this yet`);
    });
}

function versionsJson({ cluster, members }: ClusterStatus): string {
  const { level, nextStep = null } = upgradeState(members);
  const nodes = members.map(({ id, status }) => ({
    id,
    version: status?.version ?? null,
    levelMax: status?.levelMax ?? null,
  }));
  return terminalSafeJson({ cluster, level, nextStep, nodes });
}

function describe({ cluster, members }: ClusterStatus): string {
  const rows = members.map((
    { id, status },
  ) => [id, status?.version ?? "-", String(status?.levelMax ?? "-")]);
  const { level, nextStep } = upgradeState(members);
  const isUnknown = members.some(({ status }) => status === undefined);
  const doubt = isUnknown ? " Nodes that have not answered may have another version." : "";
  const isMixed = new Set(members.flatMap(({ status }) => status?.version ?? [])).size > 1;
  const rest = isMixed
    ? "The nodes have different versions. Start them all with the one that you want to keep."
    : `There is no upgrade to finish.${doubt}`;
  const versions = table([["NODE", "VERSION", "FORMAT"], ...rows]);
  return `Cluster ${printableText(cluster)} has format version ${level}.\n\n${versions}\n` +
    `${nextStep ?? rest}\n`;
}
