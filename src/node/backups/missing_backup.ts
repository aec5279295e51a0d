/**
 * Decides whether the last backup is lost. If the leader does not see it and each node has a
 * directory of its own, it may be on another machine, so the node that has made it is asked to look.
 *
 * In a directory that the nodes have shared before, a backup that only its maker sees counts as lost
 * too, because one of the nodes has lost its mount. That may be the leader, so the followers are
 * asked to look for a backup that the leader has made.
 */

import { memberIds, type NodeId } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup, NodeStatus } from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";
import type { KnownBackup } from "./known_backup.ts";

/** `wasSeen` means that this leader has seen the backup before. */
export type Unseen = { readonly last: LastBackup; readonly wasSeen: boolean };

type Options = {
  readonly isObjectStorage: boolean;
  readonly known: Pick<KnownBackup, "last" | "wasShared">;
  readonly unseen: () => Unseen | undefined;
  /** Whether this node leads the continuous backup. */
  readonly isSaving: () => boolean;
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};

/** Who has a backup. It is `unknown` if the nodes that were asked have not told. */
type Verdict = "all" | "maker" | "none" | "unknown";

/** A backup counts as lost if its maker is away for this long, or cannot look. */
const ANSWER_MS_MAX = 20_000;
/** NFS may show a new file to other machines a minute late. */
const SHOWN_MS_MAX = 80_000;

export class MissingBackup {
  readonly #context: NodeContext;
  readonly #options: Options;
  /** The paths of the last backup that was lost, and of the last own one that a follower has found. */
  #lost: string | undefined;
  #confirmed: string | undefined;
  #isAtMaker = false;
  #unansweredAt = Infinity;
  #soughtAt = Infinity;

  constructor(context: NodeContext, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  /** The last backup, if this node leads and needs other nodes to look for it. */
  get sought(): LastBackup | undefined {
    const { known: { last, wasShared }, unseen, isSaving } = this.#options;
    const isOwn = last?.by === this.#context.self && wasShared && isSaving();
    return unseen()?.last ?? (isOwn && last.path !== this.#confirmed ? last : undefined);
  }

  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost === this.sought?.path;
  }

  /** Whether the last backup that was sought was only in the place of its maker. */
  get isAtMaker(): boolean {
    return this.#isAtMaker;
  }

  /** Whether the nodes have places of their own, and always had. */
  get isElsewhere(): boolean {
    return this.#isAtMaker && !this.#options.known.wasShared;
  }

  /** Also true for a backup that has been replaced since. */
  wasLost({ path }: LastBackup): boolean {
    return path === this.#lost;
  }

  /** Called regularly on a follower, with the report of the leader. */
  follow(report: ContinuousBackupStatus | undefined): void {
    this.#lost = this.#confirmed = undefined;
    this.#unansweredAt = this.#soughtAt = Infinity;
    if (report !== undefined) this.#isAtMaker = report.lossMs === undefined;
  }

  /** Called regularly on the leader. */
  async check(): Promise<void> {
    const { clock, log } = this.#context;
    const last = this.isLost ? undefined : this.sought;
    const unseen = this.#options.unseen();
    const verdict = last && await (unseen ? this.#askMaker(unseen) : this.#askFollowers(last));
    const now = clock.now();
    this.#unansweredAt = verdict === "unknown" ? Math.min(this.#unansweredAt, now) : Infinity;
    this.#soughtAt = last ? Math.min(this.#soughtAt, now) : Infinity;
    if (last === undefined) return;
    if (verdict === "all") return void (this.#confirmed = last.path);
    if (verdict === "unknown" && (!unseen || now < this.#unansweredAt + ANSWER_MS_MAX)) return;
    this.#isAtMaker = verdict === "maker";
    if (this.isElsewhere || (this.#isAtMaker && now < this.#soughtAt + SHOWN_MS_MAX)) return;
    const { path, by } = last;
    log.error(this.#isAtMaker ? "backup is seen only by its maker" : "backup is gone", {
      path,
      by,
    });
    this.#lost = path;
  }

  async #askMaker({ last, last: { by }, wasSeen }: Unseen): Promise<Verdict> {
    if (this.#options.isObjectStorage || wasSeen || by === this.#context.self || by === "") {
      return "none";
    }
    const isThere = await this.#isThere(last, by);
    return isThere === undefined ? "unknown" : isThere ? "maker" : "none";
  }

  async #askFollowers(last: LastBackup): Promise<Verdict> {
    const { raft, self } = this.#context;
    const followers = memberIds(raft.membership).filter((id) => id !== self);
    const answers = await Promise.all(followers.map((id) => this.#isThere(last, id)));
    return answers.includes(true) ? "all" : answers.includes(false) ? "maker" : "unknown";
  }

  /** Undefined if the member has not told. */
  async #isThere({ path }: LastBackup, member: NodeId): Promise<boolean | undefined> {
    const sought = (await this.#options.ask(member))?.backup?.sought;
    return sought?.path === path ? sought.isThere : undefined;
  }
}
