/**
 * Standard output for long results whose reader may pause, such as a pager or a slow disk.
 *
 * A node closes a connection if the client reads nothing for 30 seconds. So during a pause, the
 * output is buffered in memory. When the buffer is full, it grows a little every few seconds, so
 * that the client continues to read slowly.
 */

import { type Clock, CommandError } from "../../../base/mod.ts";

export type BufferedOutputOptions = {
  readonly clock: Clock;
  /** Resolves when the text was written. */
  readonly send: (text: string) => Promise<void>;
};

/** The initial capacity of the buffer. */
const BUFFER_CHARACTERS = 16 * 1024 * 1024;
/** A full buffer grows by this after each `PAUSE_MS` without output. */
const GROWTH_CHARACTERS = 4 * 1024 * 1024;
const PAUSE_MS = 5_000;
/** If the buffer would exceed this, the command fails. */
const BUFFER_CHARACTERS_MAX = 512 * 1024 * 1024;
const SENT_CHARACTERS_MAX = 1024 * 1024;

export class BufferedOutput {
  readonly #options: BufferedOutputOptions;
  #buffered: string[] = [];
  #bufferedCharacters = 0;
  #charactersMax = BUFFER_CHARACTERS;
  #sending: Promise<void> | null = null;
  #failure: { readonly reason: unknown } | null = null;
  #madeRoom: (() => void) | null = null;

  constructor(options: BufferedOutputOptions) {
    this.#options = options;
  }

  /** Buffers `text`, and resolves when there is room for more. Rejects if output has failed. */
  async write(text: string): Promise<void> {
    this.#buffered.push(text);
    this.#bufferedCharacters += text.length;
    this.#sending ??= this.#sendAll();
    if (this.#bufferedCharacters > this.#charactersMax) await this.#waitForRoom();
    this.#throwFailure();
  }

  /** Resolves when everything was written. */
  async finish(): Promise<void> {
    await this.#sending;
    this.#throwFailure();
  }

  async #sendAll(): Promise<void> {
    try {
      while (this.#buffered.length > 0) {
        const text = this.#takeSome();
        await this.#options.send(text);
        this.#bufferedCharacters -= text.length;
        if (this.#bufferedCharacters <= BUFFER_CHARACTERS) this.#charactersMax = BUFFER_CHARACTERS;
        this.#madeRoom?.();
      }
    } catch (reason) {
      this.#failure = { reason };
      this.#madeRoom?.();
    }
    this.#sending = null;
  }

  #takeSome(): string {
    let [count, characters] = [0, 0];
    while (count < this.#buffered.length && characters < SENT_CHARACTERS_MAX) {
      characters += (this.#buffered[count++] as string).length;
    }
    return this.#buffered.splice(0, count).join("");
  }

  async #waitForRoom(): Promise<void> {
    while (this.#bufferedCharacters > this.#charactersMax && this.#failure === null) {
      const { clock } = this.#options;
      const paused = await new Promise<boolean>((resolve) => {
        const timer = clock.after(PAUSE_MS, () => resolve(true));
        this.#madeRoom = () => {
          timer.cancel();
          resolve(false);
        };
      });
      this.#madeRoom = null;
      if (paused) this.#charactersMax += GROWTH_CHARACTERS;
      if (this.#charactersMax > BUFFER_CHARACTERS_MAX) {
        throw new CommandError("standard output was blocked for too long; use --file");
      }
    }
  }

  #throwFailure(): void {
    if (this.#failure !== null) throw this.#failure.reason;
  }
}
