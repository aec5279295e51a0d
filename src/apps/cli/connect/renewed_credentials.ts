/**
 * Gives the client the credentials of a running command, from where they came at its start. The
 * client decides when to ask, and what to do if they are unusable.
 */

import { CommandError, FileCopies, type TlsClientSettings } from "../../../base/mod.ts";
import type { Credentials } from "../../../client/mod.ts";
import { readPem } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { createClusterFetch } from "./connect.ts";
import { type ClusterConnectionSettings, createClientTls, readToken } from "./credentials.ts";

export class RenewedCredentials {
  readonly #context: Context;
  /** Files that the user has named may be on a share that hangs, which must not stop renewals. */
  readonly #copies: FileCopies;
  #target: ClusterConnectionSettings;
  #fetch: Credentials["fetch"];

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

  sources(): (() => Promise<Credentials>)[] {
    const token = () => ({ token: this.#target.token?.reveal() });
    // These commands write nothing that would harm twice, should a new certificate change the name.
    const tls = () => ({ fetch: this.#fetch, subject: this.#target.files?.cert });
    return [
      this.#source(() => this.#renewToken(), token),
      this.#source(() => this.#renewTls(), tls),
    ];
  }

  /** The first call reads nothing, because a pipe gives its content only once. */
  #source(renew: () => void, get: () => Credentials): () => Promise<Credentials> {
    let isFirst = true;
    return async () => {
      if (!isFirst) await this.#copies.refresh().then(renew);
      isFirst = false;
      return get();
    };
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
}

function textOf({ authorities, own }: TlsClientSettings): string {
  return [authorities, own?.certificate, own?.privateKey].join();
}
