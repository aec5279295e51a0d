/**
 * Secrets are written and replaced, and the history is erased. When a node says that it is done, no
 * power failure brings a secret back. After the faults, all nodes finish.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { utf8 } from "../../../src/base/mod.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import { SUBFOLDERS } from "../../../src/storage/directory/initialise.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import { type ActorOptions, Repeater } from "../actor.ts";
import { Asking } from "../asking.ts";

export class Erasures {
  readonly #options: ActorOptions;
  readonly #asking: Asking;
  readonly #repeater: Repeater;
  readonly #erased: { readonly secret: string; readonly revision: number }[] = [];
  #count = 0;

  constructor(options: ActorOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
    this.#repeater = new Repeater(options);
  }

  start(): void {
    if (this.#options.swarm.erases) this.#repeater.start(3, () => this.#act());
  }

  finish(): void {
    this.#repeater.finish();
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  get isBusy(): boolean {
    return this.#repeater.isBusy;
  }

  /** Whether each node has finished all erasures that it knows. */
  get isDone(): boolean {
    const { cluster } = this.#options;
    return cluster.running.every((id) => {
      const { revision = 0, doneRevision = 0 } = cluster.node(id).status().erasure ?? {};
      return doneRevision >= Math.max(revision, this.#erased.at(-1)?.revision ?? 0);
    });
  }

  /** Searches the disk of `id` for the secrets that it claims to have erased. */
  checkDisk(id: string): void {
    const { cluster } = this.#options;
    const { doneRevision = 0 } = cluster.node(id).status().erasure ?? {};
    for (const { secret } of this.#erased.filter(({ revision }) => revision <= doneRevision)) {
      for (const mode of ["drop", "keep"] as const) {
        const paths = filesWith(secret, cluster.disk(id).afterCrash(mode), "data");
        assert.deepEqual(paths, [], `${id} has erased its history, but [${paths}] have ${secret}`);
      }
    }
  }

  async #act(): Promise<void> {
    const { random, trace } = this.#options;
    const secret = `the secret number ${++this.#count}.`;
    for (const text of [secret, "replaced"]) {
      const item = { key: utf8("secret"), value: utf8(text), contentType: "" };
      if (!(await this.#asking.askAny(random, (service) => service.put(nobody, item)))?.ok) return;
    }
    const answer = await this.#asking.askAny(random, ({ admin }) => admin.eraseHistory(nobody));
    if (!answer?.ok) return;
    trace.add("operator", `erases the history up to ${answer.value.revision}`);
    this.#erased.push({ secret, revision: answer.value.revision });
  }
}

function filesWith(secret: string, disk: SimDisk, folder: string): string[] {
  return disk.list(folder).flatMap((name) => {
    const path = `${folder}/${name}`;
    if (SUBFOLDERS.includes(name)) return filesWith(secret, disk, path);
    return Buffer.from(disk.read(path, Infinity).buffer).includes(secret) ? [path] : [];
  });
}
