/**
 * Decides whether a backup that the leader does not see is lost. If each node has a directory of its
 * own, it may be on another machine, so the node that has made it is asked to look.
 */

import type { NodeId } from "../../raft/mod.ts";
import type { ContinuousBackupStatus, LastBackup, NodeStatus } from "../../wire/mod.ts";
import type { NodeContext } from "../context.ts";

/** `wasSeen` means that this leader has seen the backup before. */
export type Unseen = { readonly last: LastBackup; readonly wasSeen: boolean };

type Options = {
  /** Whether the place is the same for all nodes, as object storage is. */
  readonly isShared: boolean;
  readonly unseen: () => Unseen | undefined;
  readonly ask: (member: NodeId) => Promise<NodeStatus | undefined>;
};

/** A backup counts as lost if its maker is away for this long, or cannot look. */
const ANSWER_MS_MAX = 20_000;

export class MissingBackup {
  readonly #context: NodeContext;
  readonly #options: Options;
  #lost: string | undefined;
  #isElsewhere = false;
  #unansweredAt = Infinity;

  constructor(context: NodeContext, options: Options) {
    this.#context = context;
    this.#options = options;
  }

  get isLost(): boolean {
    return this.#lost !== undefined && this.#lost === this.#options.unseen()?.last.path;
  }

  /** Whether the nodes were last found to have places of their own. */
  get isElsewhere(): boolean {
    return this.#isElsewhere;
  }

  /** Called regularly on a follower, with the report of the leader. */
  follow(report: ContinuousBackupStatus | undefined): void {
    [this.#lost, this.#unansweredAt] = [undefined, Infinity];
    if (report !== undefined) this.#isElsewhere = report.lossMs === undefined;
  }

  /** Called regularly on the leader. */
  async check(): Promise<void> {
    const { clock, log } = this.#context;
    const unseen = this.isLost ? undefined : this.#options.unseen();
    const isThere = unseen && await this.#isAtMaker(unseen);
    const isUnanswered = unseen !== undefined && isThere === undefined;
    this.#unansweredAt = isUnanswered ? Math.min(this.#unansweredAt, clock.now()) : Infinity;
    if (!unseen || (isUnanswered && clock.now() < this.#unansweredAt + ANSWER_MS_MAX)) return;
    this.#isElsewhere = isThere === true;
    if (isThere) return;
    log.error("backup is gone", { path: unseen.last.path });
    this.#lost = unseen.last.path;
  }

  /** Undefined if the maker has not told. */
  async #isAtMaker({ last: { by, path }, wasSeen }: Unseen): Promise<boolean | undefined> {
    const { isShared, ask } = this.#options;
    if (isShared || wasSeen || by === this.#context.self || by === "") return false;
    const sought = (await ask(by))?.backup?.sought;
    return sought?.path === path ? sought.isThere : undefined;
  }
}
