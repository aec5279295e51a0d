/** Where the text of an export goes. A file appears as a whole. */

import {
  CommandError,
  DiskError,
  type DiskFile,
  latin1Text,
  printableText,
  shellPath,
  unfinishedPath,
  usageError,
  utf8,
} from "../../base/mod.ts";
import type { App } from "../common/mod.ts";

export interface ExportWriter {
  write(text: string): Promise<void> | void;
  finish(): Promise<void>;
  abandon(): void;
}

const ITEMS_OR_NOTHING = /^(\{"key(64)?":|$)/;
const BEGINNING_BYTES = 16;

/** Writes to a temporary file, which gets its final name when it is complete. */
class FileOutput implements ExportWriter {
  readonly #app: App;
  readonly #path: string;
  readonly #unfinished: string;
  readonly #file: DiskFile;
  /** Items must not take the place of a program's file, such as `app.conf`, for lack of a format. */
  readonly #isFormatDefault: boolean;
  #offset = 0;
  #isOpen = true;

  constructor(app: App, path: string, isFormatDefault: boolean) {
    const { disk } = app.ports;
    this.#isFormatDefault = isFormatDefault;
    this.#app = app;
    this.#path = disk.followLinks?.(path) ?? path;
    this.#unfinished = unfinishedPath(app.ports.random, this.#path);
    this.#file = disk.open(this.#unfinished, "create");
  }

  write(text: string): void {
    const bytes = utf8(text);
    this.#file.writeAt(this.#offset, bytes);
    this.#offset += bytes.length;
  }

  async finish(): Promise<void> {
    const former = this.#formerBeginning();
    if (this.#isFormatDefault && !ITEMS_OR_NOTHING.test(former)) {
      throw usageError(
        `${printableText(this.#path)} is no earlier export of items; say its format with --format`,
      );
    }
    if (this.#offset === 0 && former !== "") {
      throw new CommandError(
        `there are no items to export, so ${printableText(this.#path)} stays as it is; ` +
          "check the prefix, or delete the file",
      );
    }
    this.#app.ports.disk.copyAccess?.(this.#path, this.#unfinished);
    await this.#file.sync();
    this.#close();
    this.#app.ports.disk.rename(this.#unfinished, this.#path);
  }

  /** Empty if there is no file to replace. */
  #formerBeginning(): string {
    const { disk } = this.#app.ports;
    if (!disk.exists(this.#path) || (this.#offset > 0 && !this.#isFormatDefault)) return "";
    const [file, bytes] = [disk.open(this.#path, "read"), new Uint8Array(BEGINNING_BYTES)];
    try {
      return latin1Text(bytes.subarray(0, file.readAt(0, bytes)));
    } finally {
      file.close();
    }
  }

  abandon(): void {
    this.#close();
    this.#app.ports.disk.remove(this.#unfinished);
  }

  #close(): void {
    if (this.#isOpen) this.#file.close();
    this.#isOpen = false;
  }
}

/** Matches devices and pipes, which `--file` refuses: renaming a file would replace them. */
const DEVICE = /^\/(dev|proc)\//;

export function openExportWriter(
  app: App,
  path: string,
  { isFormatDefault = false } = {},
): ExportWriter {
  if (DEVICE.test(path)) {
    const name = printableText(path);
    throw usageError(
      `--file needs a regular file, and ${name} is not one; write > ${
        shellPath(path)
      } in its place`,
    );
  }
  try {
    return new FileOutput(app, path, isFormatDefault);
  } catch (error) {
    throw error instanceof DiskError ? cannotWrite(path, error) : error;
  }
}

export function cannotWrite(path = "standard output", { reason }: DiskError): CommandError {
  return new CommandError(`cannot write ${printableText(path)}: ${reason}`);
}
