/** Standard output as the target of an export. */

import type { Context } from "../context.ts";
import { BufferedOutput } from "./buffered_output.ts";
import type { ExportWriter } from "../../formats/mod.ts";

export class StandardOutput implements ExportWriter {
  readonly #output: BufferedOutput;

  constructor({ ports, stdout }: Context) {
    this.#output = new BufferedOutput({ clock: ports.clock, send: (text) => stdout.send(text) });
  }

  write(text: string): Promise<void> {
    return this.#output.write(text);
  }

  finish(): Promise<void> {
    return this.#output.finish();
  }

  abandon(): void {}
}
