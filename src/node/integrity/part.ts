/** The part that finds wrong states, forked logs and copied directories, and then stops serving. */

import type { LogDamage } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { damageAdviceText } from "./advice.ts";
import { StateDigestComparer } from "./digests.ts";
import { LogForkDetector } from "./forks.ts";

type Context = NodeContext & ConstructorParameters<typeof LogForkDetector>[0];

export class IntegrityPart {
  readonly digests: StateDigestComparer;
  readonly forks: LogForkDetector;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
    this.digests = new StateDigestComparer(context);
    this.forks = new LogForkDetector(context);
  }

  /** Halts the node if a peer knows of a copy of its data directory. */
  checkNoCopy(): void {
    const { copyRefusal } = this.#context.links;
    if (copyRefusal === null) return;
    this.haltDamaged(
      copyRefusal.code === "duplicateProcess" ? "clone" : "lost",
      copyRefusal.reason,
    );
  }

  haltDamaged(damage: LogDamage | "clone", finding: string): void {
    const { node, serving } = this.#context;
    serving.report({
      unsafeDirectory: { reason: `${finding}; ${damageAdviceText(node, damage)}` },
    });
  }

  /** `serving` comes last, and reacts to the findings by halting the node or by an outage. */
  tick(): void {
    const { isStopped, serving } = this.#context;
    for (const one of [this.forks, this.digests, serving]) if (!isStopped()) one.tick();
  }

  close(): Promise<void> {
    return this.#context.serving.close();
  }
}
