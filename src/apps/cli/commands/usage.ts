/** `keva usage`: shows who uses the pools of each node, and the quotas of prefixes. */

import { bytesText, CommandError } from "../../../base/mod.ts";
import { type ClusterStatus, KevaError, type PoolStatus } from "../../../client/mod.ts";
import { poolAmountText, poolUserText } from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { quotaTable } from "../io/quota_table.ts";
import { table } from "../io/table.ts";

const EPILOGUE = `
A pool is something of which a node has only so much for all its clients, such as connections. When
one runs short, its largest user waits or is refused first. Pools that are unused are left out.
If a node or the quotas are missing, the rest is printed, and the exit code is 1.

Example:
  keva usage`;

/** These pools are part of the replicated state, so they are shown once. */
const REPLICATED = /^(leases|idempotency_)/;
const SHOWN_USERS = 3;

export function usageCommand(context: Context) {
  return clientCommand("usage")
    .summary("show which callers use how much")
    .description("Shows the largest users of connections, memory, watches, leases and quotas.")
    .option("--json", "print all pools of all nodes as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      const { members } = await client.status();
      const gaps: string[] = [];
      const nodes = members.flatMap(({ id, status }) => {
        if (status?.pools !== undefined) return [{ id, pools: status.pools }];
        gaps.push(`${id} ${status ? "has not reported its pools" : "does not answer"}`);
        return [];
      });
      // The pools are wanted most when the cluster is in trouble, so they are shown regardless.
      const quotas = await client.quotas().catch((error) => {
        if (!(error instanceof KevaError)) throw error;
        gaps.push(`the quotas of prefixes are left out: ${error.message}`);
        return [];
      });
      if (options.json) context.stdout.write(terminalSafeJson({ nodes, quotas }));
      else printUsage(context, { members, nodes, quotas });
      if (gaps.length > 0) throw new CommandError(gaps.join("\n"));
    });
}

type Usage = {
  readonly members: ClusterStatus["members"];
  readonly nodes: readonly { readonly id: string; readonly pools: readonly PoolStatus[] }[];
  readonly quotas: Parameters<typeof quotaTable>[0];
};

function printUsage(context: Context, { members, nodes, quotas }: Usage): void {
  const rowsOf = (node: string, pools: readonly PoolStatus[], isReplicated: boolean) =>
    pools.filter(({ name, used, refusals }) =>
      REPLICATED.test(name) === isReplicated && used + refusals > 0
    ).map((pool) => [node, ...cellsOf(pool)]);
  const rows = [
    ...rowsOf("all", nodes[0]?.pools ?? [], true),
    ...nodes.flatMap(({ id, pools }) => rowsOf(id, pools, false)),
  ];
  const head = ["NODE", "POOL", "USED", "LIMIT", "WAITING", "REFUSED", "LARGEST USERS"];
  context.stdout.write(table([head, ...rows]));
  const { usedBytes, quotaBytes, usedKeyBytes, keyQuotaBytes } =
    members.find(({ status }) => status)?.status ?? {};
  if (usedBytes !== undefined) {
    const share = quotaBytes ? ` of the cluster's quota of ${bytesText(quotaBytes)}` : "";
    context.stdout.write(`\nAll items take ${bytesText(usedBytes)}${share}.\n`);
  }
  if (usedKeyBytes !== undefined) {
    const share = keyQuotaBytes ? ` of its quota for keys of ${bytesText(keyQuotaBytes)}` : "";
    context.stdout.write(`Their keys take ${bytesText(usedKeyBytes)}${share}.\n`);
  }
  if (quotas.length > 0) context.stdout.write(`\n${quotaTable(quotas)}`);
}

function cellsOf(pool: PoolStatus): string[] {
  const { name, used, max, waiting = 0, refusals, users, largest } = pool;
  const shown = largest.slice(0, SHOWN_USERS)
    .map((share) => `${poolUserText(share)}: ${poolAmountText(pool, share.used)}`);
  if (users > shown.length) shown.push(`${users - shown.length} more`);
  const amounts = [used, max].map((amount) => poolAmountText(pool, amount));
  return [name, ...amounts, String(waiting), String(refusals), shown.join(", ") || "-"];
}
