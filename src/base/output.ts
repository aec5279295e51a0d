/** Standard output or standard error. */
export type Output = {
  readonly isTerminal: boolean;
  /** Whether to use escape sequences for colours. */
  readonly colour: boolean;
  /** Whether the reader is gone. Further output is lost. */
  readonly closed: boolean;
  /**
   * Waits for a slow reader. Throws {@link OutputError} if standard output fails, but not if its reader
   * is gone, which is normal for `head`. Output to a failed standard error is lost. Once the output is
   * part of a log, it neither waits nor throws.
   */
  write(data: string | Uint8Array): void;
  /** Writes without blocking the process. Unlike `write`, it also throws if the reader is gone. */
  send(text: string): Promise<void>;
};

/** Writing to standard output failed. The message is shown to the user. */
export class OutputError extends Error {
  override readonly name = "OutputError";

  static unread(): OutputError {
    return new OutputError("nobody reads standard output any more");
  }
}
