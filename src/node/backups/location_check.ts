/**
 * Every node looks at the backup location now and then. Otherwise a follower's lost mount or wrong
 * credentials would show only when it leads.
 */

import type { ScheduledBackupManager } from "../../storage/backup/mod.ts";
import type { BackupStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { KnownBackup } from "./known_backup.ts";
import type { BackupRecipients } from "./recipients.ts";

type Context = NodeContext & { readonly recipients: BackupRecipients };

type Options = {
  readonly keeper: ScheduledBackupManager;
  readonly known: KnownBackup;
  readonly location: string;
};
type Found = Pick<BackupStatus, "accessProblem" | "isLessEncrypted" | "damaged">;

/** A node that has found something looks more often, so that the warning ends soon after a repair. */
const INTERVAL_MS = { sound: 600_000, troubled: 30_000 };
/** Behind a firewall that drops packets, a check fails only after minutes. */
const ANSWER_MS_MAX = 20_000;
const EMPTY = "the directory has none of the cluster's backups, so it may not be mounted";

export class LocationCheck {
  readonly #context: Context;
  readonly #options: Options;
  #problem: string | undefined;
  #hasEncrypted = false;
  #checkedAt = -Infinity;
  #runningSince = Infinity;
  /** An empty directory is normal until the nodes share one, and after `backup.to` has changed. */
  #expectsFiles = false;

  constructor(context: Context, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  get isUnchecked(): boolean {
    return this.#checkedAt === -Infinity;
  }

  get status(): Found {
    const { damaged } = this.#options.keeper;
    const isSilent = this.#context.clock.now() > this.#runningSince + ANSWER_MS_MAX;
    const problem = this.#problem ?? (isSilent && "the backup location does not answer");
    return {
      ...problem && { accessProblem: problem },
      ...this.#hasEncrypted && this.#context.recipients.chosen === undefined &&
        { isLessEncrypted: true },
      ...damaged && { damaged },
    };
  }

  async runIfDue({ isSavingStuck }: { readonly isSavingStuck: boolean }): Promise<void> {
    const { clock } = this.#context;
    const { keeper, known, location } = this.#options;
    const isTroubled = isSavingStuck || Object.keys(this.status).length > 0;
    const dueAt = this.#checkedAt + INTERVAL_MS[isTroubled ? "troubled" : "sound"];
    const expectsFiles = known.wasShared && known.isLastIn(location);
    const isDue = clock.now() >= dueAt || expectsFiles !== this.#expectsFiles;
    if (!isDue || this.#runningSince < Infinity) return;
    this.#runningSince = clock.now();
    this.#expectsFiles = expectsFiles;
    const found = await keeper.inspect();
    [this.#checkedAt, this.#runningSince] = [clock.now(), Infinity];
    if (!found.ok) this.#problem = found.error;
    else this.#problem = this.#expectsFiles && found.value.isEmpty ? EMPTY : undefined;
    if (found.ok) this.#hasEncrypted = found.value.hasEncrypted;
  }
}
