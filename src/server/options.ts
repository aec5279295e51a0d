/** What a node is started with. */

import type { S3Environment } from "../backup/mod.ts";
import type { CertificateSigner, Log, SecureNetwork, TlsNetwork } from "../base/mod.ts";
import type { Config } from "../config/mod.ts";
import type { Ports } from "../node/mod.ts";
import type { NodeKeys } from "../service/mod.ts";
import type { NodeTls } from "./server_certificate.ts";

export type KevaNodeOptions = {
  readonly config: Config;
  readonly ports: Omit<Ports, "log"> & {
    readonly secureNetwork: SecureNetwork;
    readonly tlsNetwork: TlsNetwork;
    /** Absent: that of this runtime. */
    readonly certificateSigner?: CertificateSigner;
  };
  readonly log: Log;
  /** Absent: nodes do not prove who they are. */
  readonly keys?: NodeKeys | undefined;
  /** The content of the files that `config.tls` names. */
  readonly tls?: NodeTls | undefined;
  /** How to reach stores for backups. Absent: with the variables of this process. */
  readonly outside?: S3Environment;
  /** False: only this program reaches the node, by `KevaNode.client()`. */
  readonly http?: boolean;
  /** For `keva replica`. `tend` gets the inner node, whose type is no part of the library. */
  readonly autopilot?: { readonly needsTwoVoters?: boolean; tend(node: object): void } | undefined;
};
