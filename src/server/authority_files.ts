/**
 * Keeps two files about the cluster's certificate authority in the data directory. `ca.pem` is for
 * clients. `authority` is for the next start, when the state may be behind until there is a leader.
 */

import {
  DiskError,
  err,
  ignoreDiskError,
  latin1Text,
  type Log,
  ok,
  parsePem,
  type Result,
  utf8,
} from "../base/mod.ts";
import { containsClusterCaName } from "../model/mod.ts";
import { CA_CERTIFICATE_FILE } from "./config/mod.ts";
import {
  type ClusterTrustStore,
  decodeTrustStore,
  encodeTrustStore,
  trustedCertificates,
  type WithRevision,
} from "../api/service/mod.ts";
import {
  describeStorageError,
  type DirectoryRefWithHash,
  SideFile,
  writeDurably,
} from "../storage/mod.ts";

const PEM_BYTES_MAX = 1024 * 1024;

export class AuthorityFiles {
  /** False until the first attempt to write the files has ended. */
  wereTried = false;
  readonly file: SideFile;
  readonly #place: DirectoryRefWithHash;
  readonly #log: Log;
  #written: WithRevision<ClusterTrustStore> | undefined;
  #writing: Promise<void> | undefined;
  #problem: string | null = null;

  constructor(place: DirectoryRefWithHash, log: Log) {
    this.file = new SideFile(place, "authority");
    this.#place = place;
    this.#log = log;
  }

  /**
   * Reads the stored authority. Ignores a damaged copy, but fails if `ca.pem` is of another
   * authority.
   */
  read(): Result<WithRevision<ClusterTrustStore> | undefined, string> {
    if (this.#isPemForeign()) {
      return err(
        `${this.#pemPath} has a certificate of another CA, and tls.authority would ` +
          "overwrite it; give the file another name",
      );
    }
    const bytes = this.file.found;
    const copy = bytes.ok && bytes.value !== undefined ? decodeTrustStore(bytes.value) : undefined;
    return ok(copy?.ok ? copy.value : undefined);
  }

  /** Writes `trust` to the files unless they have it, and logs failures. Call it regularly. */
  keep(trust: WithRevision<ClusterTrustStore>): void {
    if (trust === this.#written || this.#writing !== undefined) return;
    this.#writing = this.#write(trust).then((problem) => {
      if (problem === null) this.#written = trust;
      else if (problem !== this.#problem) {
        this.#log.warn("authority not stored", { reason: problem });
      }
      this.#problem = problem;
      this.wereTried = true;
      this.#writing = undefined;
    });
  }

  async close(): Promise<void> {
    await this.#writing;
  }

  /** Writes both files. Returns the reason of a failure, or null. */
  async #write(trust: WithRevision<ClusterTrustStore>): Promise<string | null> {
    const copied = await this.file.store(encodeTrustStore(trust));
    if (!copied.ok) return describeStorageError(copied.error);
    const pem = trustedCertificates(trust.authority);
    try {
      // The file is written only if it differs, so that programs that watch it see only real
      // changes.
      if (pem !== this.#readPem()) await writeDurably(this.#place.disk, this.#pemPath, utf8(pem));
      return null;
    } catch (error) {
      if (error instanceof DiskError) return error.message;
      throw error;
    }
  }

  #isPemForeign(): boolean {
    const blocks = parsePem(this.#readPem());
    return blocks.ok &&
      blocks.value.some(({ bytes }) => !containsClusterCaName(bytes));
  }

  /** The text of `ca.pem`, or an empty string if the file cannot be read. */
  #readPem(): string {
    return ignoreDiskError(() => latin1Text(this.#place.disk.read(this.#pemPath, PEM_BYTES_MAX))) ??
      "";
  }

  get #pemPath(): string {
    return `${this.#place.path}/${CA_CERTIFICATE_FILE}`;
  }
}
