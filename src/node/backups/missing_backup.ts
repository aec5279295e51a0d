/**
 * Decides whether a backup that the leader does not see is lost. If each node has a directory of its
 * own, it may be on another machine, so the node that has made it is asked to look. If the nodes have
 * shared the directory before, one of them has lost its mount, and another node must make a backup.
 */

import type { NodeId } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup, NodeStatus } from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";

/** `wasSeen` means that this leader has seen the backup before. */
export type Unseen = { readonly last: LastBackup; readonly wasSeen: boolean };

type Options = {
  readonly isObjectStorage: boolean;
  readonly wasShared: () => boolean;
  readonly unseen: () => Unseen | undefined;
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};

/** A backup counts as lost if its maker is away for this long, or cannot look. */
const ANSWER_MS_MAX = 20_000;
/** NFS may show a new file to other machines a minute late. */
const SHOWN_MS_MAX = 80_000;

export class MissingBackup {
  readonly #context: NodeContext;
  readonly #options: Options;
  #lost: string | undefined;
  #isAtMaker = false;
  #unansweredAt = Infinity;
  #unseenAt = Infinity;

  constructor(context: NodeContext, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost === this.#options.unseen()?.last.path;
  }

  /** Whether the maker of the last unseen backup had it in its own place. */
  get isAtMaker(): boolean {
    return this.#isAtMaker;
  }

  /** Whether the nodes have places of their own, and always had. */
  get isElsewhere(): boolean {
    return this.#isAtMaker && !this.#options.wasShared();
  }

  /** Called regularly on a follower, with the report of the leader. */
  follow(report: ContinuousBackupStatus | undefined): void {
    [this.#lost, this.#unansweredAt, this.#unseenAt] = [undefined, Infinity, Infinity];
    if (report !== undefined) this.#isAtMaker = report.lossMs === undefined;
  }

  /** Called regularly on the leader. */
  async check(): Promise<void> {
    const { clock, log } = this.#context;
    const unseen = this.isLost ? undefined : this.#options.unseen();
    const isThere = unseen && await this.#askMaker(unseen);
    const isUnanswered = unseen !== undefined && isThere === undefined;
    this.#unansweredAt = isUnanswered ? Math.min(this.#unansweredAt, clock.now()) : Infinity;
    this.#unseenAt = unseen ? Math.min(this.#unseenAt, clock.now()) : Infinity;
    if (!unseen || (isUnanswered && clock.now() < this.#unansweredAt + ANSWER_MS_MAX)) return;
    this.#isAtMaker = isThere === true;
    if (this.isElsewhere || (isThere && clock.now() < this.#unseenAt + SHOWN_MS_MAX)) return;
    const { path, by } = unseen.last;
    log.error(isThere ? "backup is seen only by its maker" : "backup is gone", { path, by });
    this.#lost = path;
  }

  /** Undefined if the maker has not told. */
  async #askMaker({ last: { by, path }, wasSeen }: Unseen): Promise<boolean | undefined> {
    const { isObjectStorage, ask } = this.#options;
    if (isObjectStorage || wasSeen || by === this.#context.self || by === "") return false;
    const sought = (await ask(by))?.backup?.sought;
    return sought?.path === path ? sought.isThere : undefined;
  }
}
