/** A real etcd with one member, for tests that have the need `ETCD`. */

import assert from "node:assert/strict";
import { etcdProgram } from "../../support/needs.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { RunningProcess } from "./process.ts";

export type EtcdOptions = {
  /** Further flags. With `--cert-file=…`, it serves TLS. */
  readonly flags?: readonly string[];
};

export class Etcd {
  readonly port = freePort();
  readonly endpoint = `127.0.0.1:${this.port}`;
  readonly url: string;
  readonly process: RunningProcess;
  readonly #directory = Deno.makeTempDirSync({ prefix: "keva-etcd-" });
  /** Serves `/health` without TLS and without a password. */
  readonly #healthUrl = `http://127.0.0.1:${freePort()}`;

  static async start(options: EtcdOptions = {}): Promise<Etcd> {
    const etcd = new Etcd(options);
    try {
      await until("etcd", () => etcd.#isReady());
    } catch (error) {
      await etcd[Symbol.asyncDispose]();
      throw error;
    }
    return etcd;
  }

  private constructor({ flags = [] }: EtcdOptions) {
    const isSecure = flags.some((flag) => flag.startsWith("--cert-file"));
    this.url = `${isSecure ? "https" : "http"}://${this.endpoint}`;
    const peerUrl = `http://127.0.0.1:${freePort()}`;
    this.process = new RunningProcess(etcdProgram(), {
      args: [
        `--data-dir=${this.#directory}/data`,
        `--listen-client-urls=${this.url}`,
        `--advertise-client-urls=${this.url}`,
        `--listen-metrics-urls=${this.#healthUrl}`,
        `--listen-peer-urls=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=default=${peerUrl}`,
        "--unsafe-no-fsync",
        "--log-level=error",
        ...flags,
      ],
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.process.kill();
    await Deno.remove(this.#directory, { recursive: true });
  }

  async #isReady(): Promise<boolean> {
    assert.ok(this.process.isRunning, this.process.text);
    try {
      return (await (await fetch(`${this.#healthUrl}/health`)).json()).health === "true";
    } catch {
      return false; // It does not listen yet.
    }
  }
}

/** Its defaults are too short for a busy machine. */
export const ETCDCTL_TIMEOUTS = ["dial-timeout", "command-timeout", "keepalive-timeout"]
  .map((name) => `--${name}=120s`);
