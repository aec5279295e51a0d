/** The part that makes backups. A node without a backup location still knows the cluster's keys. */

import { Backups } from "./backups.ts";
import { BackupRecipients } from "./recipients.ts";

export class BackupPart {
  readonly recipients: BackupRecipients;
  readonly backups: Backups | undefined;

  constructor(context: Omit<ConstructorParameters<typeof Backups>[0], "recipients">) {
    const { backup } = context.node;
    const recipients = this.recipients = new BackupRecipients(context);
    this.backups = backup && new Backups({ ...context, recipients }, backup);
  }

  tick(): void {
    this.recipients.tick();
    this.backups?.tick();
  }

  close(): Promise<void> | undefined {
    return this.backups?.close();
  }
}
