/**
 * A Disk port in memory that simulates faults, and the loss of unsynced data in a crash. A seed
 * decides what a crash keeps.
 *
 * A crash returns a new disk and does not change this one. So the old process cannot change what the
 * next one reads, and tests can try several crashes at the same point.
 */

import {
  asBackground,
  assert,
  type Disk,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type DiskLock,
  err,
  ok,
  type OpenMode,
  type Result,
} from "../../src/base/mod.ts";
import { SeededRandom } from "./seeded_random.ts";
import { type CrashMode, SimInode } from "./sim_inode.ts";

export type { CrashMode } from "./sim_inode.ts";

export type DiskOperation = {
  readonly number: number;
  readonly kind: string;
  readonly path: string;
  readonly offset?: number;
  readonly lengthBytes?: number;
};

/** All faults are off at first, and can be changed at any time. */
export type DiskFaults = {
  /** The limit for all files together. A write that exceeds it is incomplete and fails with `full`. */
  capacityBytes: number;
  /** The number of the first operation after a power failure. It and all later ones do nothing and fail. */
  powerOffAt: number;
  /** If this returns a number for a write, the write fails with `io` after that many bytes. */
  failWrite: ((path: string, lengthBytes: number) => number | undefined) | undefined;
  failSync: ((path: string) => boolean) | undefined;
};

type Node = SimInode | "directory";
/** A change of a directory that is not durable yet. */
type NameChange = {
  /** The changed names. Undefined means that the name was removed. */
  readonly names: ReadonlyMap<string, Node | undefined>;
  /** The directory whose sync makes it durable. For a rename it is the target's directory. */
  readonly folder: string;
};

type Hang = { readonly path: string; readonly ended: Promise<void> };

export class SimDisk implements Disk {
  readonly faults: DiskFaults = {
    capacityBytes: Infinity,
    powerOffAt: Infinity,
    failWrite: undefined,
    failSync: undefined,
  };
  /** All operations in order, if `recording` is set. */
  readonly operations: DiskOperation[] = [];
  recording = false;
  /** How much was read from open files. */
  readBytes = 0;
  /** Called before each operation. */
  onOperation: (() => void) | undefined;
  /**
   * Completes a sync, or a background call on a value file. The simulator replaces this to add delays.
   */
  schedule: (complete: () => void) => void = (complete) => complete();
  readonly background = asBackground(this, async (path) => {
    for (let hang; (hang = this.#hangAt(path)) !== undefined;) {
      this.#hangingCalls++;
      await hang.ended;
      this.#hangingCalls--;
    }
  });
  readonly #hangs = new Set<Hang>();
  #hangingCalls = 0;
  #operationCount = 0;
  #syncCount = 0;
  readonly #syncsByPath = new Map<string, number>();
  #nodes = new Map<string, Node>();
  #durable = new Map<string, Node>();
  #changes: NameChange[] = [];
  readonly #locks = new Set<string>();
  #holding = false;
  #held: (() => void)[] = [];
  #heldReads: (() => void)[] | undefined;

  /** The number of operations that change or sync something; see `powerOffAt`. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** The number of completed syncs of files and directories. */
  get syncCount(): number {
    return this.#syncCount;
  }

  syncsOf(path: string): number {
    return this.#syncsByPath.get(normal(path)) ?? 0;
  }

  /**
   * The file or directory at `path` hangs until the returned function is called. Calls of `background`
   * wait for that. Any other call fails an assertion, because it would block the event loop.
   */
  hang(path: string): () => void {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const hang = { path: normal(path), ended };
    this.#hangs.add(hang);
    return () => {
      this.#hangs.delete(hang);
      resolve();
    };
  }

  get hangingCalls(): number {
    return this.#hangingCalls;
  }

  /** Delays all syncs until `releaseSyncs`. */
  holdSyncs(): void {
    this.#holding = true;
  }

  /** Completes the delayed syncs, and ends the delay. */
  releaseSyncs(): void {
    this.#holding = false;
    const held = this.#held;
    this.#held = [];
    for (const complete of held) complete();
  }

  get heldSyncs(): number {
    return this.#held.length;
  }

  /** Delays the background reads of value files until `releaseReads`. */
  holdReads(): void {
    this.#heldReads ??= [];
  }

  /** Completes the delayed reads, and ends the delay. */
  releaseReads(): void {
    const held = this.#heldReads ?? [];
    this.#heldReads = undefined;
    for (const complete of held) complete();
  }

  get heldReads(): number {
    return this.#heldReads?.length ?? 0;
  }

  /**
   * The disk after a power failure at this moment. `mode` decides which unsynced data of files it has,
   * and `nameMode` which unsynced changes of directories. Its faults are off.
   */
  afterCrash(mode: CrashMode, seed = 0, nameMode: CrashMode = mode): SimDisk {
    const random = new SeededRandom(seed);
    const survivor = new SimDisk();
    const names = new Map(this.#durable);
    for (const change of this.#changes) {
      const kept = nameMode === "random" ? random.chance(1, 2) : nameMode !== "drop";
      if (kept) applyChange(names, change);
    }
    const inodes = new Map<SimInode, SimInode>();
    for (const [path, node] of [...names].sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (!parents(path).every((parent) => names.get(parent) === "directory")) continue;
      if (node === "directory") survivor.#nodes.set(path, node);
      else {
        const inode = inodes.get(node) ?? node.afterCrash(mode, random);
        inodes.set(node, inode);
        survivor.#nodes.set(path, inode);
      }
    }
    survivor.#durable = new Map(survivor.#nodes);
    return survivor;
  }

  /**
   * The disk after the process was killed. It has no locks, and keeps unsynced data, because that is in
   * the page cache. The old process must not continue.
   */
  afterKill(): SimDisk {
    this.faults.powerOffAt = Infinity;
    this.#locks.clear();
    return this;
  }

  /** Flips the bits of `mask` in one byte, as a damaged device would. */
  corrupt(path: string, offset: number, mask: number): void {
    this.#file(path, "corrupt").corrupt(offset, mask);
  }

  open(path: string, mode: OpenMode): DiskFile {
    if (mode !== "create") return this.#handle(path, this.#file(path, "open"));
    this.#operation("create", path);
    if (this.#nodes.has(normal(path))) throw new DiskError("exists", path, "open", "it exists");
    this.#expectParent(path, "open");
    const inode = new SimInode();
    this.#change([[path, inode]]);
    return this.#handle(path, inode);
  }

  read(path: string, sizeBytesMax: number): Uint8Array {
    const inode = this.#file(path, "read");
    if (inode.sizeBytes > sizeBytesMax) throw new DiskError("io", path, "read", "too large");
    const bytes = new Uint8Array(inode.sizeBytes);
    inode.read(0, bytes);
    return bytes;
  }

  list(path: string): string[] {
    this.#expectAnswer(path);
    const folder = normal(path);
    const node = this.#nodes.get(folder);
    if (node === undefined && folder !== "") return [];
    if (node instanceof SimInode) throw new DiskError("io", path, "list", "not a directory");
    const prefix = folder === "" ? "" : `${folder}/`;
    return [...this.#nodes.keys()]
      .filter((name) => name.startsWith(prefix) && !name.slice(prefix.length).includes("/"))
      .map((name) => name.slice(prefix.length)).sort();
  }

  exists(path: string): boolean {
    this.#expectAnswer(path);
    return normal(path) === "" || this.#nodes.has(normal(path));
  }

  permissions(path: string): { mode: number; isOwn: boolean } {
    if (!this.exists(path)) throw new DiskError("missing", path, "stat", "no such file");
    return { mode: 0o600, isOwn: true };
  }

  makeDirectory(path: string): void {
    for (const folder of [...parents(normal(path)), normal(path)]) {
      if (folder === "" || this.#nodes.get(folder) === "directory") continue;
      this.#operation("makeDirectory", folder);
      if (this.#nodes.has(folder)) throw new DiskError("io", path, "make directory", "a file");
      this.#change([[folder, "directory"]]);
    }
  }

  rename(from: string, to: string): void {
    this.#operation("rename", to);
    const inode = this.#file(from, "rename");
    this.#expectParent(to, "rename");
    this.#change([[from, undefined], [to, inode]]);
  }

  remove(path: string): void {
    this.#expectAnswer(path);
    if (!this.#nodes.has(normal(path))) return;
    this.#operation("remove", path);
    this.#change([[path, undefined]]);
  }

  async syncDirectory(path: string): Promise<void> {
    const folder = normal(path);
    if (!this.exists(path)) throw new DiskError("missing", path, "sync directory", "no such one");
    const seen = [...this.#changes];
    await this.#sync(path, () => {
      // A sync that began later may have ended earlier, and its changes must not be undone.
      const covered = coveredBy(seen.filter((change) => this.#changes.includes(change)), folder);
      for (const change of covered) applyChange(this.#durable, change);
      this.#changes = this.#changes.filter((change) => !covered.includes(change));
    });
  }

  lock(path: string): Result<DiskLock, DiskError> {
    const name = normal(path);
    if (this.#locks.has(name)) return err(new DiskError("busy", path, "lock", "it is held"));
    if (!this.#nodes.has(name)) this.open(path, "create").close();
    this.#locks.add(name);
    const inode = this.#nodes.get(name);
    let released = false;
    return ok({
      isAtPath: () => this.#nodes.get(name) === inode,
      release: () => {
        if (!released) this.#locks.delete(name);
        released = true;
      },
    });
  }

  freeBytes(_path: string): number {
    return Math.max(0, Math.min(this.faults.capacityBytes, 2 ** 40) - this.usedBytes);
  }

  get usedBytes(): number {
    let used = 0;
    for (const node of this.#nodes.values()) if (node instanceof SimInode) used += node.sizeBytes;
    return used;
  }

  #handle(path: string, inode: SimInode): DiskFile {
    let open = true;
    const use = (operation: string): SimInode => {
      this.#expectAnswer(path);
      if (!open) throw new DiskError("io", path, operation, "the file is closed");
      return inode;
    };
    const readAt = (offset: number, buffer: Uint8Array): number => {
      const count = use("read").read(offset, buffer);
      this.readBytes += count;
      return count;
    };
    return {
      path,
      readAt,
      writeAt: (offset, bytes) => this.#write(path, use("write"), { offset, bytes }),
      size: () => use("stat").sizeBytes,
      truncate: (sizeBytes) => {
        use("truncate");
        this.#operation("truncate", path, { offset: sizeBytes });
        inode.truncate(sizeBytes);
      },
      sync: async () => {
        const { stamp } = use("sync");
        await this.#sync(path, () => inode.makeDurable(stamp), () => inode.forget(stamp));
      },
      isAtPath: () => this.#nodes.get(normal(path)) === inode,
      close: () => {
        open = false;
      },
      ...path.endsWith(".values") && {
        readInBackground: async (offset, buffer) => {
          use("read");
          await new Promise<void>((resolve) => {
            if (this.#heldReads === undefined) this.schedule(resolve);
            else this.#heldReads.push(resolve);
          });
          return readAt(offset, buffer);
        },
        writeInBackground: async (offset, bytes) => {
          this.#write(path, use("write"), { offset, bytes });
          await new Promise<void>((resolve) => this.schedule(resolve));
        },
      },
    };
  }

  #write(path: string, inode: SimInode, part: { offset: number; bytes: Uint8Array }): void {
    const { offset, bytes } = part;
    this.#operation("write", path, { offset, lengthBytes: bytes.length });
    const failAfter = this.faults.failWrite?.(path, bytes.length);
    const growth = Math.max(0, offset + bytes.length - inode.sizeBytes);
    const free = growth === 0 || this.faults.capacityBytes === Infinity
      ? growth
      : this.freeBytes(path);
    const missing = Math.max(0, growth - free);
    const fits = Math.max(0, bytes.length - missing);
    inode.write(offset, bytes.subarray(0, Math.min(fits, failAfter ?? bytes.length)));
    if (failAfter !== undefined) throw new DiskError("io", path, "write", "injected");
    if (missing > 0) throw new DiskError("full", path, "write", "no space left");
  }

  async #sync(path: string, complete: () => void, forget: () => void = () => {}): Promise<void> {
    this.#operation("sync", path);
    if (this.faults.failSync?.(path)) {
      forget();
      throw new DiskError("io", path, "sync", "injected");
    }
    if (this.#holding) await new Promise<void>((resolve) => this.#held.push(resolve));
    else await new Promise<void>((resolve) => this.schedule(resolve));
    // If power failed during the sync, its caller must not get a result.
    this.#expectPower(path, "sync", this.#operationCount);
    complete();
    this.#syncCount++;
    this.#syncsByPath.set(normal(path), this.syncsOf(path) + 1);
  }

  #operation(kind: string, path: string, more: { offset?: number; lengthBytes?: number } = {}) {
    this.#expectAnswer(path);
    this.onOperation?.();
    const number = ++this.#operationCount;
    if (this.recording) this.operations.push({ number, kind, path, ...more });
    this.#expectPower(path, kind, number);
  }

  #expectPower(path: string, operation: string, number: number): void {
    if (number >= this.faults.powerOffAt) throw new DiskError("io", path, operation, "power off");
  }

  #hangAt(path: string): Hang | undefined {
    if (this.#hangs.size === 0) return undefined;
    return [...this.#hangs].find((hang) => `${normal(path)}/`.startsWith(`${hang.path}/`));
  }

  #expectAnswer(path: string): void {
    assert(this.#hangAt(path) === undefined, "no blocking call is made to a file that hangs");
  }

  #file(path: string, operation: string): SimInode {
    this.#expectAnswer(path);
    const node = this.#nodes.get(normal(path));
    if (node instanceof SimInode) return node;
    const code: DiskErrorCode = node === undefined ? "missing" : "io";
    throw new DiskError(code, path, operation, node ?? "no such file");
  }

  #expectParent(path: string, operation: string): void {
    const parent = parents(normal(path)).at(-1);
    if (parent === undefined || this.#nodes.get(parent) === "directory") return;
    throw new DiskError("missing", path, operation, "no such directory");
  }

  #change(names: [string, Node | undefined][]): void {
    const normalised = names.map(([path, node]) => [normal(path), node] as const);
    const folder = folderOf(normalised.at(-1)?.[0] ?? "");
    const change = { names: new Map(normalised), folder };
    applyChange(this.#nodes, change);
    this.#changes.push(change);
  }
}

function applyChange(names: Map<string, Node>, change: NameChange): void {
  for (const [path, node] of change.names) {
    if (node === undefined) names.delete(path);
    else names.set(path, node);
  }
}

/**
 * The changes that a sync of `folder` makes durable: those in this directory, and earlier changes of
 * the same names, because the changes of a name keep their order.
 */
function coveredBy(changes: NameChange[], folder: string): NameChange[] {
  const names = new Set<string>();
  const covered = changes.toReversed().filter((change) => {
    const touched = [...change.names.keys()];
    if (change.folder !== folder && !touched.some((path) => names.has(path))) return false;
    for (const path of touched) names.add(path);
    return true;
  });
  return covered.reverse();
}

/** Normalises a path: no leading or trailing slash and no `.`. The root is the empty string. */
function normal(path: string): string {
  if (!/(^|\/)\.?(\/|$)/.test(path)) return path;
  return path.split("/").filter((part) => part !== "" && part !== ".").join("/");
}

function parents(path: string): string[] {
  const parts = path.split("/");
  return parts.slice(1).map((_, index) => parts.slice(0, index + 1).join("/"));
}

function folderOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}
