/**
 * The histories of the states that snapshots have replaced, until the fetcher has copied them. The
 * file `former` lists them, because after a rolling reboot they may be the only copies in the cluster.
 */

import { ByteReader, ByteWriter, DecodeError } from "../../base/mod.ts";
import { FormerHistory } from "../../state/kv/mod.ts";
import { SideFile } from "../../storage/mod.ts";
import type { ValueStore } from "../../state/values/mod.ts";
import type { NodeOptions } from "../core/options.ts";

export class FormerHistories {
  all: readonly FormerHistory[] = [];
  readonly #file: SideFile;
  #storing = Promise.resolve();

  /** Call this before `values` deletes the files that no checkpoint names. */
  constructor({ ports: { disk, hash }, directory: path }: NodeOptions, values: ValueStore) {
    const { found } = this.#file = new SideFile({ disk, hash, path }, "former");
    if (!found.ok || found.value === undefined) return;
    try {
      const reader = new ByteReader(found.value);
      for (let left = reader.u8(); left > 0; left--) {
        this.all = this.all.concat(FormerHistory.read(reader, hash, values) ?? []);
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  add(former: FormerHistory): void {
    this.all = [...this.all, former];
    this.#store(former.values.sync(former.files));
  }

  drop(isDue: (former: FormerHistory) => boolean): void {
    const due = this.all.filter(isDue);
    if (due.length === 0) return;
    this.all = this.all.filter((one) => !due.includes(one));
    for (const former of due) former.close();
    this.#store();
  }

  /** Await this before unlocking the data directory. */
  close(): Promise<void> {
    return this.#storing;
  }

  /** A failure is ignored: the histories can be copied all the same, unless the node restarts. */
  #store(syncing?: Promise<{ readonly ok: boolean }>): void {
    const writer = new ByteWriter().u8(this.all.length);
    for (const former of this.all) former.write(writer);
    this.#storing = this.#storing.then(async () => {
      if ((await syncing)?.ok !== false) await this.#file.store(writer.view());
    });
  }
}
