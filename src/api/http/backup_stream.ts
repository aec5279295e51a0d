/** Streams a backup. The state being backed up is kept until the client is done or gone. */

import { NetworkError } from "../../base/mod.ts";
import { type Backup, UnreadableError } from "../service/mod.ts";
import type { ResponseStream } from "./response.ts";

export class BackupStream implements ResponseStream {
  readonly #backup: Backup;
  #state: "open" | "complete" | "ended" = "open";

  constructor(backup: Backup) {
    this.#backup = backup;
  }

  async next(): Promise<Uint8Array | null> {
    await this.#backup.pause();
    this.#checkOpen();
    const frame = await this.#backup.frames.next().catch((error) => {
      throw error instanceof UnreadableError ? new NetworkError("reset", error.message) : error;
    });
    this.#checkOpen();
    if (frame.done !== true) return frame.value;
    this.#state = "complete";
    this.#backup.close();
    return null;
  }

  end(): void {
    if (this.#state !== "open") return;
    this.#state = "ended";
    this.#backup.close();
  }

  /** Throwing breaks the connection, so that the client cannot mistake the file for complete. */
  #checkOpen(): void {
    if (this.#state === "ended") throw new NetworkError("reset", "the backup was given up");
  }
}
