/** `keva restore-etcd`: writes the items of a backup into an empty etcd. */

import { EMPTY, unlessAborted } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { ageIdentityOption, atOption, clusterIdOption } from "../io/backup_options.ts";
import { EtcdWriter, PARTLY_WRITTEN, readItemsOfMoment } from "../../backups/mod.ts";
import { connectEtcd, etcdCommand } from "../connect/etcd.ts";
import { ProgressCounter } from "../io/counter.ts";
import { itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
etcd must be empty, and have higher revisions than the backup, which "etcdutl snapshot restore
--bump-revision N --mark-compacted" gives it. Nothing is written before that and the whole backup are checked.

Leases keep their IDs, and their time begins again. Users, tokens, rules and the history are not moved.

Examples:
  keva restore-etcd keva.snap --endpoints etcd1:2379,etcd2:2379,etcd3:2379
  keva restore-etcd /backup --cacert ca.crt --cert client.crt --key client.key`;

export function restoreEtcdCommand(context: Context) {
  return etcdCommand("restore-etcd")
    .summary("write a backup into an empty etcd, to move back")
    .description("Writes the keys of a backup, with their leases, into a running, empty etcd.")
    .argument("<file>", "the backup, also with gzip, or a backup location; - for standard input")
    .addOption(atOption(context))
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addHelpText("after", EPILOGUE)
    .action(async (argument, options) => {
      const etcd = await connectEtcd(context, options);
      const writer = new EtcdWriter(etcd, context.ports.clock);
      const counter = new ProgressCounter(context, { verb: "wrote" });
      const restore = (signal: AbortSignal) =>
        readItemsOfMoment(
          backupContextOf(context),
          { ...options, argument, signal },
          {
            prefix: EMPTY,
            onVerified: ({ head }) =>
              unlessAborted(writer.checkTarget(head.ref.position.index), signal),
            emit: (items) =>
              unlessAborted(writer.write(items, (bytes) => counter.add(bytes)), signal),
          },
        );
      try {
        await runInterruptibly(context, PARTLY_WRITTEN, restore);
      } finally {
        counter.clear();
        etcd.close();
      }
      const expired = writer.expired > 0 ? `; ${writer.expired} more had expired` : "";
      context.stdout.write(
        `Wrote ${itemCountText(writer.written)} to etcd${expired}.\n` +
          "Users, tokens and rules were not moved; set up access with etcdctl.\n",
      );
    });
}
