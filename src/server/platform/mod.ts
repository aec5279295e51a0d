/**
 * The real world behind the ports.
 *
 * Duty: implement every port of `src/base/ports.ts` on the operating system, and give access to
 * this process (arguments, streams, signals, children).
 * Invariants: the only folder (with `main.ts`) that may name `Deno`, `node:` or the wall clock;
 * each port passes the same contract suite as its simulated counterpart.
 */

import type {
  CertificateSigner,
  Clock,
  Disk,
  Ed25519,
  Hash,
  Network,
  Process,
  Random,
  SecureNetwork,
  TlsNetwork,
} from "../../base/mod.ts";
import { certificateSigner } from "./tls/certificate_signer.ts";
import { systemClock } from "./clock.ts";
import { nativeDisk } from "./disk/disk.ts";
import { ed25519 } from "./ed25519.ts";
import { nativeHash } from "./hash.ts";
import { network } from "./net/network.ts";
import { secureNetwork, tlsNetwork } from "./tls/tls_network.ts";
import { systemProcess } from "./process/usage.ts";
import { systemRandom } from "./random.ts";

export * from "./process/browser.ts";
export * from "./process/editor.ts";
export * from "./tls/certificate_signer.ts";
export * from "./clock.ts";
export { prepareAclCopy } from "./disk/acl.ts";
export * from "./disk/disk.ts";
export * from "./ed25519.ts";
export * from "./process/guarded_program.ts";
export { createProgramFinder } from "./process/input_program.ts";
export * from "./age.ts";
export * from "./gunzip.ts";
export * from "./hash.ts";
export { hideVariables, relaunchAsChildIfPid1 } from "./process/launcher.ts";
export * from "./process/log.ts";
export * from "./net/network.ts";
export * from "./tls/outside.ts";
export { preopenCgroupFiles } from "./process/control_group.ts";
export * from "./process/privileges.ts";
export * from "./process/process.ts";
export * from "./random.ts";
export * from "./tls/tls_dial.ts";
export { tlsFetch } from "./tls/tls_fetch.ts";
export { seedTlsInBackground } from "./workarounds/tls_seed.ts";
export * from "./tls/tls_network.ts";
export * from "./process/usage.ts";
export { keepDebuggerClosed } from "./workarounds/signals.ts";

export type RealPorts = {
  readonly clock: Clock;
  readonly random: Random;
  readonly hash: Hash;
  readonly ed25519: Ed25519;
  readonly disk: Disk;
  readonly network: Network;
  readonly secureNetwork: SecureNetwork;
  readonly tlsNetwork: TlsNetwork;
  readonly certificateSigner: CertificateSigner;
  readonly process: Process;
};

export function realPorts(): RealPorts {
  return {
    clock: systemClock(),
    random: systemRandom(),
    hash: nativeHash(),
    ed25519,
    disk: nativeDisk(),
    network,
    secureNetwork,
    tlsNetwork,
    certificateSigner,
    process: systemProcess,
  };
}
