/** Reads the token, the CAs and the client certificate of a program from their files. */

import type { Credentials, CredentialSource } from "./credentials.ts";
import { builtIn } from "../runtime.ts";
import { fetchWithTls, type TlsTexts } from "./tls_fetch.ts";

export type CredentialFiles = {
  /** The file with the token. Like the other files, it is read again while the client runs. */
  readonly tokenFile?: string;
  /** The file with the CAs to trust, as written by `keva ca show`. */
  readonly caFile?: string;
  /** The file with the client certificate, as written by `keva ca issue`. */
  readonly certFile?: string;
  /** The file with the key of the client certificate. Default: `certFile`. */
  readonly keyFile?: string;
};

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g;

/** A source throws if its file is missing or evidently incomplete. */
export function credentialsInFiles(files: CredentialFiles): CredentialSource[] {
  const { tokenFile, caFile, certFile, keyFile = certFile } = files;
  let last: { readonly text: string; readonly tls: Credentials } | undefined;
  const readTls = async () => {
    const [ca, cert, key] = await Promise.all([caFile, certFile, keyFile].map(readText));
    if (ca === undefined && cert === undefined) return {};
    const text = [ca, cert, key].join();
    if (last?.text !== text) last = { text, tls: checkedTls({ ca, cert, key }, files) };
    return last.tls;
  };
  return [async () => ({ token: await readText(tokenFile) }), readTls];
}

async function readText(path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  const { readFile } = builtIn("node:fs/promises");
  const text = (await readFile(path, "utf8")).trim();
  if (text === "") throw new Error(`${path} is empty`);
  return text;
}

function checkedTls(texts: TlsTexts, { caFile, certFile, keyFile }: CredentialFiles): Credentials {
  const { ca, cert, key = "" } = texts;
  const { X509Certificate, createPublicKey } = builtIn("node:crypto");
  const parse = (pem: string) =>
    (pem.match(CERTIFICATE) ?? [pem]).map((block) => new X509Certificate(block));
  if (ca !== undefined) naming(caFile, () => parse(ca));
  const [own] = cert === undefined ? [] : naming(certFile, () => parse(cert));
  if (own !== undefined) {
    naming(keyFile ?? certFile, () => {
      const [pem = ""] = /-----BEGIN [A-Z ]*PRIVATE KEY[^]*?KEY-----/.exec(key) ?? [];
      const [derived, certified] = [createPublicKey(pem), own.publicKey]
        .map((one) => one.export({ type: "spki", format: "pem" }));
      if (derived !== certified) throw new Error("the key is not that of the certificate");
    });
  }
  return { fetch: fetchWithTls(texts), subject: own?.subject };
}

function naming<T>(path: string | undefined, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new Error(`${path} is not valid for TLS (${(cause as Error).message})`, { cause });
  }
}
