/** A store of values on a simulated disk, whose reads can take time and whose open files are counted. */

import type { DiskError, DiskFile, OpenMode } from "../../../src/base/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import {
  type Place,
  type ReadPurpose,
  type ValueFile,
  valueFileName,
  type ValueSettings,
  ValueStore,
} from "../../../src/state/values/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { valueOf } from "../../support/value_of.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const hash = nativeHash();

export class Folder {
  readonly clock = new VirtualClock();
  readonly disk: SimDisk;
  readonly store: ValueStore;
  readonly failures: DiskError[] = [];
  /** How long each blocking read takes. */
  readMs = 0;
  readonly reads = { blocking: 0, background: 0 };
  openFiles = 0;
  /** Called before a file is opened and before each read, and may throw a DiskError. */
  onCall: (call: "open" | "read", offset: number, length: number) => void = () => {};

  constructor(settings: Partial<ValueSettings> = {}, disk = new SimDisk()) {
    disk.makeDirectory("values");
    this.disk = disk.afterCrash("keep");
    const open = this.disk.open.bind(this.disk);
    this.disk.open = (path: string, mode: OpenMode) => {
      this.onCall("open", 0, 0);
      return this.#observed(open(path, mode));
    };
    this.store = new ValueStore({
      hash,
      folder: { disk: this.disk, clock: this.clock, path: "values" },
      settings: { fileBytes: Infinity, cacheBytes: 0, ...settings },
    });
  }

  get names(): number[] {
    return this.disk.list("values").map((name) => parseInt(name));
  }

  begin(): this {
    this.store.begin((error) => this.failures.push(error));
    return this;
  }

  /** Writes a durable file with these values, and seals it. */
  async fileWith(...values: Uint8Array[]): Promise<{ file: ValueFile; places: Place[] }> {
    const file = this.store.create();
    const places = values.map((value) => append(file, value));
    file.seal();
    valueOf(await this.store.sync([file]));
    await this.clock.settle();
    return { file, places };
  }

  async placeOf(value: Uint8Array): Promise<Place> {
    return (await this.fileWith(value)).places[0] as Place;
  }

  /** The bytes at each place, or the kind of the failure. */
  async read(places: readonly Place[], purpose: ReadPurpose = "client"): Promise<unknown[]> {
    const outcomes = await this.store.readEach(places, purpose);
    return outcomes.map((one) => one instanceof Uint8Array ? one : one.kind);
  }

  #observed(file: DiskFile): DiskFile {
    this.openFiles++;
    return {
      ...file,
      readAt: (offset, buffer) => {
        this.onCall("read", offset, buffer.length);
        this.reads.blocking++;
        this.clock.stall(this.readMs);
        return file.readAt(offset, buffer);
      },
      readInBackground: async (offset, buffer) => {
        this.onCall("read", offset, buffer.length);
        this.reads.background++;
        return await file.readInBackground?.(offset, buffer) as number;
      },
      close: () => {
        this.openFiles--;
        file.close();
      },
    };
  }
}

export function append(file: ValueFile, value: Uint8Array): Place {
  const [length, check] = [value.length, hash.crc32(value)];
  return { file: file.number, offset: file.append(value), length, check };
}

export function pathOf(file: number): string {
  return `values/${valueFileName(file)}`;
}

/** Bytes that differ for each `number`, and of which none is zero. */
export function bytesOf(number: number, length = 100): Uint8Array {
  return new Uint8Array(length).map((_, at) => 1 + (number * 31 + at * (number + 1)) % 255);
}
