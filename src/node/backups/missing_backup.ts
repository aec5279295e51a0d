/**
 * Decides whether the last full backup is lost. If the leader cannot find the backup, it asks the
 * node that made it (the maker), because the file may be on that node's local disk.
 *
 * If the nodes are known to share one backup directory, all of them should see the file. If only
 * the maker sees it, some node no longer has the directory mounted, and the backup counts as lost.
 * To check its own mount, the leader asks the followers to look for the backups that it makes.
 */

import type { PeerReport } from "../../consensus/peers/mod.ts";
import { memberIds, type NodeId } from "../../consensus/raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { KnownBackup } from "./known_backup.ts";

/** A backup that this leader cannot find. */
export type Unseen = {
  readonly last: LastBackup;
  /** Whether the leader found it earlier. */
  readonly wasSeen: boolean;
  /** Whether the leader goes on saving changes after an older backup. */
  readonly hasBase: boolean;
};

type Options = {
  readonly isObjectStorage: boolean;
  readonly location: string;
  readonly known: Pick<KnownBackup, "last" | "wasShared" | "isLastIn">;
  readonly onRecovered: () => void;
  readonly ask: (member: NodeId) => Promise<PeerReport | undefined>;
};

/**
 * A leader that cannot find a backup asks the node that made it to look for it. Without a yes or no
 * within this time, the backup counts as lost.
 */
const ANSWER_MS_MAX = 20_000;
/** How long other nodes get to see a new backup. NFS may show a new file a minute late. */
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
   * Set while the leader cannot find the backup at `path`, and asks the node that made it. `since`
   * is the time of the first request. `unansweredAt` is when that node stopped answering, or
   * Infinity while it answers.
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

  /**
   * The last full backup, if this leader wants other nodes to look for it. Either the leader cannot
   * find it, or the leader wrote it to a shared directory and no follower has seen it there yet.
   */
  get sought(): LastBackup | undefined {
    const { last, wasShared } = this.#options.known;
    const isOwn = last?.by === this.#context.self && wasShared && this.#leading !== null;
    return this.#unseen?.last ?? (isOwn && last.path !== this.#confirmed ? last : undefined);
  }

  /**
   * Whether `backup.to` seems to have changed. This leader can save no changes until its location
   * has a full backup, and the last one will never appear there.
   */
  get hasMoved(): boolean {
    const { known, location, isObjectStorage } = this.#options;
    const unseen = this.#unseen;
    if (unseen === undefined || unseen.hasBase || known.isLastIn(location)) return false;
    return known.wasShared || isObjectStorage || unseen.last.path.startsWith("s3://");
  }

  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost === this.sought?.path;
  }

  /**
   * Whether no follower has found this leader's backups within `SHOWN_MS_MAX`. That suggests that
   * the shared backup directory is not mounted on the leader, which writes to its local disk
   * instead.
   */
  get isUnconfirmed(): boolean {
    return this.#context.clock.now() >= this.#unconfirmedAt + SHOWN_MS_MAX &&
      this.sought?.by === this.#context.self;
  }

  /** Whether the last missing backup turned out to be visible only to the node that made it. */
  get isAtMaker(): boolean {
    return this.#isAtMaker;
  }

  /**
   * Whether the nodes seem to have separate backup directories: only the node that made the last
   * backup sees it, and the nodes were never known to share a directory.
   */
  get isElsewhere(): boolean {
    return this.#isAtMaker && !this.#options.known.wasShared;
  }

  /**
   * Whether the given backup is the one most recently declared lost. Unlike `isLost`, this can be
   * true after a newer backup has been made.
   */
  wasLost({ path }: LastBackup): boolean {
    return path === this.#lost;
  }

  /**
   * Called at each tick with the full backup, if any, that this leader cannot find in the store.
   * `leading` is null unless this node is the leader that writes the change files.
   */
  observe(leading: { readonly unseen: Unseen | undefined } | null): void {
    this.#leading = leading;
  }

  /**
   * The last full backup, if this leader has looked for it in the store without success. A failed
   * search for an older backup does not count.
   */
  get #unseen(): Unseen | undefined {
    const unseen = this.#leading?.unseen;
    return unseen && unseen.last.path === this.#options.known.last?.path ? unseen : undefined;
  }

  /**
   * Called regularly on a follower. Clears what this node tracked as leader, and learns from the
   * leader's `report` whether the nodes have separate backup directories. If they do, the report
   * has no `lossMs`.
   */
  follow(report: ContinuousBackupStatus | undefined): void {
    this.#lost = this.#confirmed = this.#asking = undefined;
    this.#unconfirmedAt = Infinity;
    if (report !== undefined) this.#isAtMaker = report.lossMs === undefined;
  }

  /** Called regularly on the leader. Asks other nodes about the last backup, if it is in doubt. */
  async check(): Promise<void> {
    const [last, unseen] = [this.sought, this.#unseen];
    if (last === undefined) this.#unconfirmedAt = Infinity;
    else if (unseen === undefined) await this.#askFollowers(last);
    else if (this.isUnconfirmed) {
      // No follower found this leader's backup, and now the leader cannot find it either. Most
      // likely the leader had lost the shared mount, and wrote the backup to its local disk. The
      // mount is now back and hides that file, so a new backup is worth trying.
      [this.#lost, this.#unconfirmedAt] = [undefined, Infinity];
      this.#options.onRecovered();
    } else if (!this.isLost && !this.hasMoved) await this.#askMaker(unseen);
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
   * Asks the followers whether they see `last`, a backup that this leader made. If they keep
   * failing to find it, or to read the store at all, the backup is declared lost.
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

/** Whether the node with `report` sees the backup, or undefined if it has not reported on it. */
function isFound({ path }: LastBackup, report: PeerReport | undefined): boolean | undefined {
  const sought = report?.backup?.sought;
  return sought?.path === path ? sought.isThere : undefined;
}
