/** Reads the credentials of a running command again, from where they came at its start. */

import {
  catchCommandError,
  CommandError,
  FileCopies,
  type TlsClientSettings,
} from "../../base/mod.ts";
import type { Credentials } from "../../client/mod.ts";
import { readPem } from "../../host/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import { createClusterFetch } from "./connect.ts";
import { type ClusterConnectionSettings, createClientTls, readToken } from "./credentials.ts";

/** A file that is unusable for less than this is probably just being written. */
const QUIET_MS = 2_000;

export class RenewedCredentials {
  readonly #context: Context;
  /** Files that the user has named may be on a share that hangs, which must not stop renewals. */
  readonly #copies: FileCopies;
  #target: ClusterConnectionSettings;
  #fetch: Credentials["fetch"];
  #isFirst = true;
  #fault: { readonly sinceMs: number; isReported: boolean } | undefined;

  constructor(context: Context, target: ClusterConnectionSettings) {
    this.#context = context;
    this.#target = target;
    this.#fetch = createClusterFetch(context, target);
    const paths = new Set(Object.values(target.files ?? {}).filter((path) => path !== undefined));
    this.#copies = new FileCopies(context.ports, () => [...paths].map((path) => ({ path })));
  }

  /** The settings of the command, with the credentials that were read last. */
  get target(): ClusterConnectionSettings {
    return this.#target;
  }

  /** What cannot be read stays as it was. */
  async read(): Promise<Credentials> {
    if (!this.#isFirst) {
      await this.#copies.refresh();
      const results = [() => this.#renewToken(), () => this.#renewTls()].map(catchCommandError);
      this.#report(results.find((result) => !result.ok)?.error);
    }
    this.#isFirst = false;
    const { token, files } = this.#target;
    // These commands write nothing that would harm twice, should a new certificate change the name.
    return { token: token?.reveal(), fetch: this.#fetch, subject: files?.cert };
  }

  #renewToken(): void {
    const { files, stored } = this.#target;
    const token = files?.token === undefined
      ? stored?.token?.()
      : readToken(this.#copies, files.token);
    if (token !== undefined) this.#target = { ...this.#target, token };
  }

  #renewTls(): void {
    const { files: { cacert, cert, key = cert } = {}, stored, trust } = this.#target;
    const ports = { ...this.#context.ports, disk: this.#copies };
    const read = (path: string) => readPem({ env: {}, ports }, path);
    const settings = {
      authorities: cacert ? read(cacert) : stored?.authorities?.() ?? trust?.authorities,
      own: cert && key ? { certificate: read(cert), privateKey: read(key) } : undefined,
    };
    if (trust === undefined || textOf(settings) === textOf(trust)) return;
    const made = createClientTls(this.#context, settings);
    if (!made.ok) throw new CommandError(made.error);
    this.#target = { ...this.#target, trust: made.value };
    this.#fetch = createClusterFetch(this.#context, this.#target);
  }

  #report(problem: string | undefined): void {
    if (problem === undefined) return void (this.#fault = undefined);
    const nowMs = this.#context.ports.clock.now();
    const fault = this.#fault ??= { sinceMs: nowMs, isReported: false };
    if (fault.isReported || nowMs < fault.sinceMs + QUIET_MS) return;
    fault.isReported = true;
    warn(this.#context, `the former credentials stay in use: ${problem}`);
  }
}

function textOf({ authorities, own }: TlsClientSettings): string {
  return [authorities, own?.certificate, own?.privateKey].join();
}
