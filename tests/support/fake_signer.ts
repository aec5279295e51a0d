/** A CertificateSigner whose results follow from a seed. A certificate is its request as JSON. */

import {
  type CertificateRequest,
  type CertificateSigner,
  err,
  ok,
  parsePem,
  pemText,
  type Random,
  utf8,
} from "../../src/base/mod.ts";
import { valueOf } from "./value_of.ts";

export type FakeCertificate = Omit<CertificateRequest, "issuer"> & { readonly issuer: string };

export function fakeSigner(random: Random): CertificateSigner {
  return {
    newKey: () =>
      Promise.resolve({
        privateKey: pem("PRIVATE KEY", random.bytes(16)),
        publicKey: pem("PUBLIC KEY", random.bytes(16)),
      }),
    sign: (request) => {
      if (!request.publicKey.includes("PUBLIC KEY")) return Promise.resolve(err("it is no key"));
      const content: FakeCertificate = { ...request, issuer: request.issuer.name };
      return Promise.resolve(ok(pem("CERTIFICATE", utf8(JSON.stringify(content)))));
    },
  };
}

export function fakeCertificatesIn(text: string): FakeCertificate[] {
  return valueOf(parsePem(text)).map(({ bytes }) => JSON.parse(new TextDecoder().decode(bytes)));
}

function pem(label: string, bytes: Uint8Array): string {
  return pemText({ label, bytes, encrypted: false });
}
