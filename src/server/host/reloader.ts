/** Makes a running node reload its files on SIGHUP, and when the content of one of them changes. */

import {
  bytesEqual,
  type CopiedFile,
  type Disk,
  FileCopies,
  ignoreDiskError,
  limits,
  type Log,
  type Timer,
} from "../../base/mod.ts";
import { EMPTY_AUTHORIZED_KEYS_PATH } from "../config/mod.ts";
import type { HostContext } from "./context.ts";

const WATCH_INTERVAL_MS = 500;

type Watched = {
  readonly groups: readonly (readonly string[])[];
  /** A wrong mode makes a node refuse these files, so its correction is a change too. */
  readonly secrets: readonly (string | undefined)[];
  readonly dataDirectory: string;
};

type Content = { readonly bytes: Uint8Array; readonly permissions: string };

export class FileChangeReloader {
  readonly #context: HostContext;
  readonly #groups: readonly WatchedFiles[];
  readonly #stopSignal: () => void;
  #timer: Timer | undefined;
  #reload: (() => void) | undefined;

  /** Watches each group of paths separately, so that a hanging read does not block the rest. */
  constructor(context: HostContext, log: Log, { groups, ...options }: Watched) {
    this.#context = context;
    this.#groups = groups.map((paths) =>
      paths.filter((path) => path !== EMPTY_AUTHORIZED_KEYS_PATH)
    )
      .filter((paths) => paths.length > 0)
      .map((paths) => new WatchedFiles(context, log, { paths, ...options }));
    this.#stopSignal = context.onSignal("SIGHUP", () => this.#reload?.());
  }

  /** Records each file's content. Call it before the node reads them, to miss no change. */
  async prepare(): Promise<void> {
    for (const group of this.#groups) await group.haveChanged();
  }

  start(reload: () => void): void {
    this.#reload = reload;
    if (this.#groups.length === 0) return;
    this.#timer = this.#context.ports.clock.every(WATCH_INTERVAL_MS, () => {
      for (const group of this.#groups) {
        void group.haveChanged().then((haveChanged) => haveChanged && this.#reload?.());
      }
    }, { mayWait: true });
  }

  stop(): void {
    this.#reload = undefined;
    this.#timer?.cancel();
    this.#stopSignal();
  }
}

/** Detects changed files by their content, because some changes keep the modification time. */
class WatchedFiles {
  readonly #log: Log;
  readonly #files: readonly CopiedFile[];
  readonly #copies: FileCopies;
  /** The last content of each file. It is undefined for a file that could not be read. */
  #seen: readonly (Content | undefined)[] = [];
  #isLooking = false;
  /** Absent if a file is outside the data directory, where even a look at it may hang. */
  readonly #disk: Disk | undefined;
  /** The versions at the last two reads. One is too few, as a change may follow in the same tick. */
  #versions: readonly (string | undefined)[] = [undefined, undefined];

  constructor(
    { ports }: HostContext,
    log: Log,
    { paths, secrets, dataDirectory }: Omit<Watched, "groups"> & {
      readonly paths: readonly string[];
    },
  ) {
    const folder = dataDirectory.replace(/\/+$/, "");
    const isInside = (path: string) => path.replace(/\/+[^/]+$/, "") === folder;
    this.#disk = paths.every(isInside) ? ports.disk : undefined;
    this.#log = log;
    this.#files = paths.map((path) => ({ path, isSecret: secrets.includes(path) }));
    this.#copies = new FileCopies(ports, () => this.#files);
  }

  /** Whether a file has changed since the last call. False while that call is still running. */
  async haveChanged(): Promise<boolean> {
    if (this.#isLooking || !this.#needsRead()) return false;
    this.#isLooking = true;
    await this.#copies.refreshPatiently(this.#log);
    this.#isLooking = false;
    const before = this.#seen;
    this.#seen = this.#files.map(({ path, isSecret }) =>
      ignoreDiskError(() => ({
        bytes: this.#copies.read(path, limits.copiedFileBytesMax),
        permissions: isSecret ? JSON.stringify(this.#copies.permissions(path)) : "",
      }))
    );
    return this.#seen.some((now, at) => {
      const then = before[at];
      if (!now || !then) return now !== then;
      return !bytesEqual(now.bytes, then.bytes) || now.permissions !== then.permissions;
    });
  }

  /** A read takes a thread, which would cost an idle node 10 MiB and a quarter of its CPU time. */
  #needsRead(): boolean {
    const each = this.#files.map(({ path }) => this.#disk?.versionOf?.(path));
    const version = each.includes(undefined) ? undefined : each.join(" ");
    const isSame = version !== undefined && this.#versions.every((one) => one === version);
    this.#versions = [this.#versions[1], version];
    return !isSame || this.#seen.includes(undefined);
  }
}
