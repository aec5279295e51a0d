/**
 * For whom this node encrypts backups: as its settings say, or else as the cluster's record does.
 * A node with such a setting stores it once after its start. So the last one to start decides for
 * the nodes without a setting, and two that disagree do not overwrite each other for ever.
 */

import {
  RECIPIENTS,
  type Recipients,
  recordable,
  SET_RECIPIENTS,
  storedRecipients,
} from "../../storage/backup/mod.ts";
import { limits } from "../../base/mod.ts";
import type { NodeContext } from "../core/context.ts";

const RETRY_MS = 1_000;

export class BackupRecipients {
  readonly #context: NodeContext;
  /** When to try to store this node's setting. Infinity during an attempt, and after success. */
  #storeAt = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Undefined if neither this node nor its cluster has made a choice. */
  get chosen(): Recipients | undefined {
    const { node: { backupRecipients }, state } = this.#context;
    return backupRecipients === undefined ? storedRecipients(state()) : backupRecipients;
  }

  /** Why this node may write no backup file, if so. */
  get refusal(): string | undefined {
    if (this.chosen?.length !== 0) return undefined;
    return `the cluster encrypts its backups, but this node lacks the public keys; ${SET_RECIPIENTS}`;
  }

  get status(): readonly string[] | undefined {
    return recordable(this.chosen ?? null) ?? undefined;
  }

  tick(): void {
    const { clock, node: { backupRecipients }, raft } = this.#context;
    if (backupRecipients === undefined || clock.now() < this.#storeAt) return;
    if (raft.leader === null) return;
    this.#storeAt = Infinity;
    void this.#store(recordable(backupRecipients)).then((isStored) => {
      if (!isStored) this.#storeAt = clock.now() + RETRY_MS;
    });
  }

  async #store(keys: Recipients): Promise<boolean> {
    const { clock, execute, linearize, state } = this.#context;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    if (!(await linearize(deadlineAt)).ok) return false;
    if (JSON.stringify(RECIPIENTS.get(state())) === JSON.stringify(keys)) return true;
    const stored = await execute(RECIPIENTS.update(state(), keys), deadlineAt);
    return stored.ok && stored.value.kind === "writeApplied";
  }
}
