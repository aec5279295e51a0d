/** What a node is started with. */

import type { S3Environment } from "../storage/backup/mod.ts";
import type { CertificateSigner, Log, SecureNetwork, TlsNetwork } from "../base/mod.ts";
import type { Config } from "./config/mod.ts";
import type { Ports } from "../node/mod.ts";
import type { ReloadableNodeKeys } from "../api/service/mod.ts";
import type { ReloadableTlsCredentials } from "./server_certificate.ts";

export type KevaNodeOptions = {
  readonly config: Config;
  readonly ports: Omit<Ports, "log"> & {
    readonly secureNetwork: SecureNetwork;
    readonly tlsNetwork: TlsNetwork;
    /** Signs certificates. Absent: the signer of this runtime. */
    readonly certificateSigner?: CertificateSigner;
  };
  readonly log: Log;
  /** The keys with which nodes authenticate each other. Absent: they do not. */
  readonly keys?: ReloadableNodeKeys | undefined;
  /** The certificates and keys from the files that `config.tls` names. */
  readonly tls?: ReloadableTlsCredentials | undefined;
  /** How to reach S3 for backups. Absent: as the environment variables of this process say. */
  readonly outside?: S3Environment;
  /** If false, the node opens no port for clients, and is used only through `KevaNode.client()`. */
  readonly http?: boolean;
  /** Set while a cluster is founded, so that an empty policy of its backup grants nothing. */
  readonly getsFirstPolicy?: boolean;
  /** Set by `keva replica`. `tend` is called with the started node, whose type is not public. */
  readonly autopilot?: { readonly needsTwoVoters?: boolean; tend(node: object): void } | undefined;
};
