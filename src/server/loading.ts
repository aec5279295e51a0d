/**
 * Logs the progress of a long start, and opens the port for clients so that health probes get
 * answers. A quick start does neither, because programs may take an open port to mean that the node
 * is ready.
 */

import type { LoadingServer } from "../api/mod.ts";
import type { Clock, Log, Result, Timer } from "../base/mod.ts";
import type { Node } from "../node/mod.ts";
import type { Service } from "../api/service/mod.ts";
import type { StartupLoadProgress } from "../storage/mod.ts";

/** Progress is shown only once this much data was read. Smaller starts are normally quick. */
const LARGE_BYTES = 32 * 1024 * 1024;
const INTERVAL_MS = 2_000;

type Port = Result<Pick<LoadingServer, "finish">, string>;

export type LoadProgressOptions = {
  readonly clock: Clock;
  readonly log: Log;
  /** Opens the client port for health probes. Undefined if the node has no such port. */
  readonly openPort: (() => Promise<Port>) | undefined;
};

export class LoadProgress {
  readonly #options: LoadProgressOptions;
  #openPort: LoadProgressOptions["openPort"];
  #port: Promise<Port> | undefined;
  #timer: Timer | undefined;
  #readBytes = 0;
  #step = "";
  #share = (): number => 0;

  constructor(options: LoadProgressOptions) {
    this.#options = options;
    this.#openPort = options.openPort;
  }

  read(part: string, { bytes, share }: StartupLoadProgress): void {
    this.#step = `read ${part}`;
    this.#share = () => share;
    this.#readBytes += bytes;
    if (this.#readBytes < LARGE_BYTES) return;
    this.#timer ??= this.#options.clock.every(INTERVAL_MS, () => this.#show());
  }

  /** Reports the progress of replaying the log, until `node` has applied its committed entries. */
  follow(node: Pick<Node, "status" | "replayed">): void {
    if (this.#timer === undefined) return;
    const { applied, commit } = node.status();
    this.#step = "apply log";
    this.#share = () =>
      Math.min(1, (node.status().applied - applied) / Math.max(1, commit - applied));
    void node.replayed.then(() => this.#timer?.cancel());
  }

  /** Closes the port for probes, so that the real server can listen on it. */
  async freePort(service?: Service): Promise<void> {
    const opening = this.#port;
    this.#port = this.#openPort = undefined;
    const port = await opening;
    if (port?.ok) await port.value.finish(service);
  }

  /** Ends the reports and closes the port after a failed start. */
  abort(): Promise<void> {
    this.#timer?.cancel();
    return this.freePort();
  }

  #show(): void {
    const { log } = this.#options;
    log.info("loading", { step: this.#step, percent: Math.floor(100 * this.#share()) });
    this.#port ??= this.#openPort?.().then((port) => {
      // This is only a warning, because the start fails later if the port is still unavailable.
      if (!port.ok) log.warn("probes get no answer while the node loads", { reason: port.error });
      return port;
    });
  }
}
