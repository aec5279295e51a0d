/** Reads certificates and private keys from files. */

import {
  catchCommandError,
  type CertificateExpiry,
  CommandError,
  decodeTextFile,
  FileCopies,
  type Log,
  readOrFail,
  type TlsCredentials,
} from "../../base/mod.ts";
import { type TlsConfig, tlsFiles } from "../config/mod.ts";
import type { FileReadingContext, HostContext, ReloadableTls } from "./context.ts";
import { checkSecretFilePermissions, logWarningsOnce, type WarningHandler } from "./key_file.ts";

/** The largest PEM file: enough for all certificate authorities of an operating system. */
const PEM_BYTES_MAX = 1024 * 1024;

/** The first byte of certificates, keys and bundles in binary formats. */
const DER_SEQUENCE = 0x30;

/** Loads a node's TLS files, which it can reload later. Throws {@link CommandError}. */
export async function loadNodeTls(
  context: HostContext,
  config: TlsConfig,
  log: Log,
): Promise<ReloadableTls> {
  const files = tlsFiles(config).map((path) => ({ path, isSecret: path === config.privateKey }));
  const copies = new FileCopies(context.ports, () => files);
  await copies.refreshPatiently(log);
  const copied = { ...context, ports: { ...context.ports, disk: copies } };
  const warn = logWarningsOnce(log);
  return {
    credentials: readTlsCredentials(copied, config, warn).credentials,
    refresh: (again) => copies.refresh(again),
    source: () => catchCommandError(() => readTlsCredentials(copied, config, warn).credentials),
  };
}

/** Reads and checks the TLS files, or throws. `expiry` is absent without a certificate file. */
export function readTlsCredentials(
  context: FileReadingContext,
  config: TlsConfig,
  warn?: WarningHandler,
): { readonly credentials: Partial<TlsCredentials>; readonly expiry?: CertificateExpiry } {
  const { tlsNetwork } = context.ports;
  const { certificate, privateKey, clientCa } = config;
  const own = certificate === "" ? undefined : {
    certificate: readPem(context, certificate),
    privateKey: readPem(context, privateKey, { isPrivate: true, warn }),
  };
  const clients = clientCa === undefined ? {} : { clientAuthorities: readPem(context, clientCa) };
  const unusable = (reason: string) =>
    new CommandError(`cannot use ${tlsFiles(config).join(", ")} for TLS: ${reason}`);
  if (own === undefined) {
    const fault = clientCa && tlsNetwork.checkAuthorities?.(clients.clientAuthorities ?? "");
    if (fault) throw unusable(fault);
    return { credentials: clients };
  }
  const credentials = { ...own, ...clients };
  const checked = tlsNetwork.check(credentials);
  if (!checked.ok) throw unusable(checked.error);
  return { credentials, expiry: checked.value };
}

export function readPem(
  context: FileReadingContext,
  path: string,
  { isPrivate, warn }: {
    readonly isPrivate?: boolean;
    readonly warn?: WarningHandler | undefined;
  } = {},
): string {
  if (isPrivate) readOrFail(path, () => checkSecretFilePermissions(context, path, warn));
  const bytes = readOrFail(path, () => context.ports.disk.read(path, PEM_BYTES_MAX));
  const text = decodeTextFile(bytes);
  if (text.ok) return text.value;
  if (bytes[0] === DER_SEQUENCE) {
    throw new CommandError(`${path} is binary (DER or PKCS#12), not PEM; openssl converts it`);
  }
  throw new CommandError(`${path}: ${text.error}`);
}
