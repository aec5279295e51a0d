/** `keva clock`: shows or corrects cluster time, the replicated time by which items expire. */

import { Argument } from "@commander-js/extra-typings";
import type { ClusterStatus } from "../../../client/mod.ts";
import { durationText } from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { table } from "../io/table.ts";

const EPILOGUE = `
Items, leases and invitations expire by cluster time, which does not follow a clock that is set. If
the clocks are right and cluster time is not, "keva clock sync" sets it to them. No lifetime gets
shorter by that. It needs a majority of clocks that agree, and the permission admin.

Examples:
  keva clock
  keva clock sync`;

export function clockCommand(context: Context) {
  return clientCommand("clock")
    .summary("compare the clocks with cluster time, or set it to them")
    .description("Shows the clock of each node and cluster time, or sets that to the clocks.")
    .addArgument(new Argument("[step]", "set cluster time to the clocks").choices(["sync"]))
    .option("--json", "print the times, or the correction, as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (step, options) => {
      const client = await connect(context, options);
      if (step === undefined) {
        return context.stdout.write((options.json ? timesJson : describe)(await client.status()));
      }
      const { byMs } = await client.syncClock();
      if (options.json) return context.stdout.write(terminalSafeJson({ byMs }));
      context.stdout.write(
        byMs === 0
          ? "Cluster time agrees with the clocks.\n"
          : `Cluster time was set ${byMs > 0 ? "forward" : "back"} by ${durationText(byMs)}.\n`,
      );
    });
}

function timesJson({ members }: ClusterStatus): string {
  return terminalSafeJson(members.map(({ id, status }) => ({
    id,
    wallTimeMs: status?.wallTimeMs ?? null,
    clusterTimeMs: status?.clusterTimeMs ?? null,
  })));
}

function describe({ members }: ClusterStatus): string {
  const rows = members.map(({ id, status }) => [
    id,
    timeText(status?.wallTimeMs),
    timeText(status?.clusterTimeMs),
  ]);
  return table([["NODE", "CLOCK", "CLUSTER TIME"], ...rows]);
}

function timeText(timeMs: number | undefined): string {
  if (timeMs === undefined) return "-";
  return Temporal.Instant.fromEpochMilliseconds(Math.floor(timeMs))
    .toString({ smallestUnit: "second" });
}
