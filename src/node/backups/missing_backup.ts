/**
 * Decides whether the last full backup is lost. If the leader does not find it, it may be in a
 * local directory of the node that has made it (its maker), so that node is asked to look.
 *
 * In a directory that the nodes have shared before, a backup that only its maker sees counts as
 * lost too, because one of the nodes has lost its mount. That may be the leader, so the followers
 * are asked to look for a backup that the leader has made.
 */

import { memberIds, type NodeId } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup, NodeStatus } from "../../wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { KnownBackup } from "./known_backup.ts";

/** A backup that this leader does not find. `wasSeen` means that it has found it earlier. */
export type Unseen = { readonly last: LastBackup; readonly wasSeen: boolean };

type Options = {
  readonly isObjectStorage: boolean;
  readonly known: Pick<KnownBackup, "last" | "wasShared">;
  readonly onRecovered: () => void;
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};

/**
 * A leader that cannot find a backup asks the node that made it. If that node is unreachable, or
 * cannot read its backup directory, for this long, the backup counts as lost.
 */
const ANSWER_MS_MAX = 20_000;
/** NFS may show a new file to other machines a minute late. */
const SHOWN_MS_MAX = 80_000;

export class MissingBackup {
  readonly #context: NodeContext;
  readonly #options: Options;
  /** The path of the last backup that was declared lost. */
  #lost: string | undefined;
  /** The path of the last backup that this leader made and a follower found. */
  #confirmed: string | undefined;
  #isAtMaker = false;
  /**
   * Null unless this node is the leader that writes the change files. On that leader, `unseen` is
   * set while it cannot find the last full backup in the store.
   */
  #leading: { readonly unseen: Unseen | undefined } | null = null;
  /**
   * The missing backup about which the leader is asking the node that made it. `since` is when it
   * first asked. `unansweredAt` is when the answers stopped, or Infinity while that node answers.
   */
  #asking: { readonly path: string; readonly since: number; unansweredAt: number } | undefined;
  /**
   * When the followers first failed to find a backup that this leader made, or Infinity. Making
   * another backup does not restart this timer.
   */
  #unconfirmedAt = Infinity;

  constructor(context: NodeContext, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  /** The last backup, if this node leads and needs other nodes to look for it. */
  get sought(): LastBackup | undefined {
    const { last, wasShared } = this.#options.known;
    const isOwn = last?.by === this.#context.self && wasShared && this.#leading !== null;
    return this.#unseen?.last ?? (isOwn && last.path !== this.#confirmed ? last : undefined);
  }

  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost === this.sought?.path;
  }

  /**
   * Whether the followers have long failed to find the backups that this leader made. The leader
   * may then have lost the shared mount, and be saving to its local disk.
   */
  get isUnconfirmed(): boolean {
    return this.#context.clock.now() >= this.#unconfirmedAt + SHOWN_MS_MAX &&
      this.sought?.by === this.#context.self;
  }

  /** Whether the last missing backup turned out to be visible only to the node that made it. */
  get isAtMaker(): boolean {
    return this.#isAtMaker;
  }

  /** Whether each node has its own backup directory, and they were never seen to share one. */
  get isElsewhere(): boolean {
    return this.#isAtMaker && !this.#options.known.wasShared;
  }

  /** Whether this backup was the last to be declared lost, even if a newer one exists by now. */
  wasLost({ path }: LastBackup): boolean {
    return path === this.#lost;
  }

  /** Called at each tick. `leading` is null unless this node leads the continuous backup. */
  observe(leading: { readonly unseen: Unseen | undefined } | null): void {
    this.#leading = leading;
  }

  /** The backup that was missing at the last tick, unless a newer one has become known since. */
  get #unseen(): Unseen | undefined {
    const unseen = this.#leading?.unseen;
    return unseen && unseen.last.path === this.#options.known.last?.path ? unseen : undefined;
  }

  /** Called regularly on a follower, with the report of the leader. */
  follow(report: ContinuousBackupStatus | undefined): void {
    this.#lost = this.#confirmed = this.#asking = undefined;
    this.#unconfirmedAt = Infinity;
    if (report !== undefined) this.#isAtMaker = report.lossMs === undefined;
  }

  /** Called regularly on the leader. */
  async check(): Promise<void> {
    const [last, unseen] = [this.sought, this.#unseen];
    if (last === undefined) this.#unconfirmedAt = Infinity;
    else if (unseen === undefined) await this.#askFollowers(last);
    else if (this.isUnconfirmed) {
      // No follower saw this leader's backup, and now the leader does not either. Most likely the
      // backup went to its local disk, and the shared directory is mounted over it again.
      [this.#lost, this.#unconfirmedAt] = [undefined, Infinity];
      this.#options.onRecovered();
    } else if (!this.isLost) await this.#askMaker(unseen);
  }

  async #askMaker({ last, last: { by, path }, wasSeen }: Unseen): Promise<void> {
    const { clock, self } = this.#context;
    const { isObjectStorage, ask } = this.#options;
    const isKnown = isObjectStorage || wasSeen || by === self || by === "";
    const isThere = !isKnown && isFound(last, await ask(by));
    const now = clock.now();
    if (this.#asking?.path !== path) this.#asking = { path, since: now, unansweredAt: Infinity };
    const asking = this.#asking;
    asking.unansweredAt = isThere === undefined ? Math.min(asking.unansweredAt, now) : Infinity;
    if (isThere === undefined && now < asking.unansweredAt + ANSWER_MS_MAX) return;
    this.#isAtMaker = isThere === true;
    if (this.isElsewhere || (isThere && now < asking.since + SHOWN_MS_MAX)) return;
    this.#noteLost(last);
  }

  /**
   * Asks whether a follower sees `last`. One that cannot read the store counts as not seeing it.
   */
  async #askFollowers(last: LastBackup): Promise<void> {
    const { clock, raft, self } = this.#context;
    const followers = memberIds(raft.membership).filter((id) => id !== self);
    const answers = await Promise.all(followers.map(this.#options.ask));
    if (answers.some((answer) => isFound(last, answer))) {
      [this.#confirmed, this.#lost, this.#unconfirmedAt] = [last.path, undefined, Infinity];
    } else if (!answers.some((answer) => answer?.backup)) {
      [this.#lost, this.#unconfirmedAt] = [undefined, Infinity];
    } else {
      this.#unconfirmedAt = Math.min(this.#unconfirmedAt, clock.now());
      if (!this.isUnconfirmed || this.isLost) return;
      this.#isAtMaker = true;
      this.#noteLost(last);
    }
  }

  #noteLost({ path, by }: LastBackup): void {
    const what = this.#isAtMaker ? "backup is seen only by its maker" : "backup is gone";
    this.#context.log.error(what, { path, by });
    this.#lost = path;
  }
}

/** Whether the node with `status` sees the backup, or undefined if it has not reported on it. */
function isFound({ path }: LastBackup, status: NodeStatus | undefined): boolean | undefined {
  const sought = status?.backup?.sought;
  return sought?.path === path ? sought.isThere : undefined;
}
