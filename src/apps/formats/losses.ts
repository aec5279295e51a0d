/** What an import or an export cannot carry over unchanged. It fails, unless the user accepts that. */

import { CommandError } from "../../base/mod.ts";
import type { App } from "../common/mod.ts";

const SHOWN_MAX = 20;

export class Losses {
  readonly #texts = new Set<string>();

  add(text: string): void {
    this.#texts.add(text);
  }

  /** Call it before anything is written. Throws {@link CommandError} unless the losses are accepted. */
  settle(app: App, { lossy }: { readonly lossy?: true | undefined }): void {
    const lines = [...this.#texts];
    this.#texts.clear();
    if (lossy || lines.length === 0) return lines.forEach((line) => app.warn(line));
    if (lines.length > SHOWN_MAX) {
      lines.splice(SHOWN_MAX, Infinity, `and ${lines.length - SHOWN_MAX} more`);
    }
    throw new CommandError(`${lines.join("\n")}\nnothing was written; --lossy accepts this`);
  }
}
