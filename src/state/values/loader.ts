/**
 * Reads values and verifies them (invariant V2): from memory, the cache or the disk, and from
 * another node if they are damaged.
 *
 * Reads that have to wait are limited in number, because each takes a thread and a file descriptor,
 * and memory for its result. Short ones have a queue of their own, so that scans do not delay them.
 */

import { DiskError, EMPTY, type Hash, limits, Semaphore } from "../../base/mod.ts";
import type { ValueCache } from "./cache.ts";
import type { ValueFile } from "./file.ts";
import type { FileReader } from "./reader.ts";
import { type Span, spansOf } from "./spans.ts";
import type { Place, ReadPurpose, Repairer, Unreadable, Wanted } from "./types.ts";

export type LoaderOptions = {
  readonly hash: Hash;
  readonly files: ReadonlyMap<number, ValueFile>;
  readonly cache: ValueCache;
  /** Undefined if all values are in memory. */
  readonly reader: FileReader | undefined;
  readonly repair: Repairer;
  /** Called with the right bytes for a damaged place. */
  readonly onRepaired: (file: ValueFile, place: Place, bytes: Uint8Array) => void;
};

type Outcome = Uint8Array | Unreadable;
type Job = {
  readonly places: readonly Wanted[];
  readonly purpose: ReadPurpose;
  readonly outcomes: Outcome[];
};

export class ValueLoader {
  /** The number of values that were read from the cache, and from files. */
  readonly counts = { cached: 0, read: 0 };
  readonly #options: LoaderOptions;
  readonly #short = new Semaphore(limits.shortValueReadsMax);
  readonly #long = new Semaphore(limits.longValueReadsMax);

  constructor(options: LoaderOptions) {
    this.#options = options;
  }

  /** The bytes at `place`, or undefined if it takes `read` to get them. */
  readNow(place: Place, purpose: "client" | "bulk"): Uint8Array | undefined {
    const { files, reader, cache, hash } = this.#options;
    const known = this.#fromMemory(place, purpose);
    if (known !== undefined || !files.has(place.file)) return known;
    const bytes = reader?.readNow(place.file, place.offset, place.length);
    if (bytes === undefined || hash.crc32(bytes) !== place.check) return undefined;
    this.counts.read++;
    if (purpose === "client") cache.putMissed(place, bytes);
    return bytes;
  }

  /** Reads all `places`. Their files are held from this call on. It never rejects. */
  async read(places: readonly Wanted[], purpose: ReadPurpose): Promise<Outcome[]> {
    const { files } = this.#options;
    const spans = spansOf(places);
    const held = [...new Set(spans.map(({ file }) => file))].map((one) => files.get(one)?.hold());
    const job: Job = { places, purpose, outcomes: new Array(places.length) };
    const isShort = spans.length === 1 && (spans[0] as Span).length <= limits.turnBytesMax;
    const readAll = async () => {
      const queue = spans.values();
      const work = async () => {
        for (const span of queue) await this.#readSpan(span, job);
      };
      const length = Math.min(spans.length, limits.parallelValueReadsMax);
      await Promise.all(Array.from({ length }, work));
    };
    await (purpose === "apply" ? readAll() : (isShort ? this.#short : this.#long).run(readAll));
    if (purpose !== "peer" && purpose !== "index") await this.#repairAll(job, purpose);
    for (const file of held) file?.release();
    return job.outcomes;
  }

  #fromMemory(place: Place, purpose: ReadPurpose): Uint8Array | undefined {
    if (place.length === 0) return EMPTY;
    const { files, cache } = this.#options;
    const bytes = files.get(place.file)?.fromMemory(place) ??
      (purpose === "check" ? undefined : cache.get(place));
    if (bytes !== undefined) this.counts.cached++;
    return bytes;
  }

  async #readSpan(span: Span, job: Job): Promise<void> {
    const { hash, cache } = this.#options;
    const { places, purpose, outcomes } = job;
    const lacking = span.members.filter((at) => {
      const bytes = this.#fromMemory(places[at] as Wanted, purpose);
      if (bytes !== undefined) outcomes[at] = kept(places[at] as Wanted, bytes);
      return bytes === undefined;
    });
    if (lacking.length === 0) return;
    const read = await this.#readFile(span, purpose);
    if (!(read instanceof Uint8Array) && read.kind === "damaged" && lacking.length > 1) {
      // One bad sector fails the whole call, although most values in it may be sound.
      for (const at of lacking) {
        const { file, offset, length } = places[at] as Wanted;
        await this.#readSpan({ file, offset, length, members: [at] }, job);
      }
      return;
    }
    const isCached = purpose === "client" || purpose === "apply";
    for (const at of lacking) {
      const wanted = places[at] as Wanted;
      if (!(read instanceof Uint8Array)) {
        outcomes[at] = { ...read, wanted };
        continue;
      }
      const start = wanted.offset - span.offset;
      const part = read.subarray(start, start + wanted.length);
      if (part.length < wanted.length || hash.crc32(part) !== wanted.check) {
        const reason = part.length < wanted.length
          ? "the file ends early"
          : "the bytes do not match their check";
        outcomes[at] = { kind: "damaged", wanted, path: this.#pathOf(span.file), reason };
        continue;
      }
      // A view would keep the whole span in memory for as long as a client takes.
      const bytes = isCached && part.length < read.length ? part.slice() : part;
      this.counts.read++;
      if (isCached) cache.putMissed(wanted, bytes);
      outcomes[at] = kept(wanted, bytes);
    }
  }

  async #readFile(
    { file, offset, length }: Span,
    purpose: ReadPurpose,
  ): Promise<Uint8Array | Omit<Unreadable, "wanted">> {
    const { files, reader } = this.#options;
    const path = this.#pathOf(file);
    if (reader === undefined || !files.has(file)) {
      return { kind: "deleted", path, reason: "the file is no longer in use" };
    }
    const reopens = purpose === "check";
    try {
      return (reopens ? undefined : reader.readNow(file, offset, length)) ??
        await reader.read(file, { offset, length, reopens });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // A file that exists may fail to open only because the process has too many open files.
      const kind = error.operation === "open" && error.code !== "missing" ? "failed" : "damaged";
      return { kind, path, reason: error.reason };
    }
  }

  async #repairAll({ outcomes }: Job, purpose: ReadPurpose): Promise<void> {
    const { files, cache, hash, repair, onRepaired } = this.#options;
    const queue = outcomes.entries();
    const work = async () => {
      for (const [at, outcome] of queue) {
        if (outcome instanceof Uint8Array || outcome.kind !== "damaged") continue;
        const { wanted } = outcome;
        const bytes = await repair(outcome, cache.get(wanted), purpose);
        if (bytes?.length !== wanted.length || hash.crc32(bytes) !== wanted.check) continue;
        const file = files.get(wanted.file);
        if (file !== undefined) onRepaired(file, wanted, bytes);
        outcomes[at] = kept(wanted, bytes);
      }
    };
    const count = outcomes.reduce((sum, one) => sum + Number(!(one instanceof Uint8Array)), 0);
    await Promise.all(Array.from({ length: Math.min(count, limits.valueRepairsMax) }, work));
  }

  #pathOf(file: number): string {
    return this.#options.reader?.pathOf(file) ?? "memory";
  }
}

function kept({ keptBytesMax = Infinity }: Wanted, bytes: Uint8Array): Uint8Array {
  if (keptBytesMax === 0) return EMPTY;
  return bytes.length > keptBytesMax ? bytes.slice(0, keptBytesMax) : bytes;
}
