/** Standard output as the target of an export. */

import type { Context } from "../context.ts";
import { BufferedOutput } from "./buffered_output.ts";
import type { ExportWriter } from "../../formats/mod.ts";

export class StandardOutput implements ExportWriter {
  readonly #output: BufferedOutput;
  #isUsed = false;

  constructor({ ports, stdout }: Context) {
    this.#output = new BufferedOutput({ clock: ports.clock, send: (text) => stdout.send(text) });
  }

  write(text: string): Promise<void> {
    this.#isUsed = true;
    return this.#output.write(text);
  }

  restart(): boolean {
    return !this.#isUsed;
  }

  finish(): Promise<void> {
    return this.#output.finish();
  }

  abandon(): void {}
}
