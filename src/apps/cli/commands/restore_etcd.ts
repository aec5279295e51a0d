/** `keva restore-etcd`: writes the items of a backup into an empty etcd. */

import { EMPTY, unlessAborted } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { ageIdentityOption } from "../backup/age_keys.ts";
import { readBackupItems } from "../backup/backup_items.ts";
import { atOption, clusterIdOption, momentText, withBackup } from "../backup/backup_place.ts";
import { connectEtcd, etcdCommand } from "../backup/etcd_connect.ts";
import { EtcdWriter, PARTLY_WRITTEN } from "../backup/etcd_writer.ts";
import { itemCountText, ProgressCounter } from "../io/counter.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { printNotice } from "../io/messages.ts";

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
        withBackup(context, { ...options, argument, signal, copies: 2 }, (stored) => {
          if (stored.moment) printNotice(context, `as of ${momentText(context, stored.moment)}`);
          return readBackupItems(context, {
            stored,
            prefix: EMPTY,
            onVerified: ({ head }) =>
              unlessAborted(writer.checkTarget(head.ref.position.index), signal),
            emit: (items) =>
              unlessAborted(writer.write(items, (bytes) => counter.add(bytes)), signal),
          });
        });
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
