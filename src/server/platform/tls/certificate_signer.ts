/** The CertificateSigner port. The library for certificates is loaded at the first signature. */

import { type CertificateSigner, err, ok, parsePem, pemText } from "../../../base/mod.ts";

const P256 = { name: "ECDSA", namedCurve: "P-256" };

export const certificateSigner: CertificateSigner = {
  async newKey() {
    const pair = await crypto.subtle.generateKey(P256, true, ["sign", "verify"]);
    return {
      privateKey: pemOf("PRIVATE KEY", await crypto.subtle.exportKey("pkcs8", pair.privateKey)),
      publicKey: pemOf("PUBLIC KEY", await crypto.subtle.exportKey("spki", pair.publicKey)),
    };
  },

  async sign(request) {
    const subject = await importPublic(request.publicKey).catch(() => null);
    if (subject === null) return err("the public key must be ECDSA on the curve P-256, as PEM");
    const { publicKey, privateKey } = request.issuer;
    const der = derOf("PRIVATE KEY", privateKey);
    const issuer = {
      publicKey: await importPublic(publicKey),
      privateKey: await crypto.subtle.importKey("pkcs8", der, P256, false, ["sign"]),
    };
    const { signedCertificate } = await import("./certificate.ts");
    return ok(pemOf("CERTIFICATE", await signedCertificate(request, { subject, issuer })));
  },
};

async function importPublic(pem: string): Promise<CryptoKey> {
  return await crypto.subtle.importKey("spki", derOf("PUBLIC KEY", pem), P256, true, ["verify"]);
}

/** The bytes of the PEM block with this label, or an empty array if there is none. */
function derOf(label: string, pem: string): Uint8Array<ArrayBuffer> {
  const blocks = parsePem(pem);
  return Uint8Array.from(blocks.ok && blocks.value.find((one) => one.label === label)?.bytes || []);
}

function pemOf(label: string, der: ArrayBuffer): string {
  return pemText({ label, bytes: new Uint8Array(der), encrypted: false });
}
