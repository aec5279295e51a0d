/**
 * Verifies a client's certificate chain. Deno's verdict is not enough: Deno 2.9 calls every
 * resumed session authorised, even one that it has refused before, and lets anybody show an X.509 v1
 * certificate without holding its key.
 *
 * The rules are those that the runtime applies in a full handshake (RFC 5280, section 6).
 */

import { limits } from "../../../base/mod.ts";
import { type ChainCertificate, parseChainCertificate } from "./certificate.ts";
import { certificateBlocks } from "./tls_credentials.ts";

export type VerifiedChain = {
  /** The authority at which the chain ends, as PEM. */
  readonly authority: string;
  /**
   * False if the chain has name constraints or an RSA key of more than 4,096 bits, which only the
   * runtime can check.
   */
  readonly isComplete: boolean;
};

/** Authorities that may sign the certificates of clients. */
export class TrustedClientCas {
  readonly #links = new Map<string, ChainCertificate | undefined>();

  /** Parses the CA certificates in `pem`, and reuses those that `before` has already parsed. */
  constructor(pem = "", before?: TrustedClientCas) {
    for (const block of certificateBlocks(pem)) {
      this.#links.set(block, (before && before.#links.get(block)) ?? parseChainCertificate(block));
    }
  }

  has(authority: string): boolean {
    return this.#links.has(authority);
  }

  /**
   * Finds a chain from the client's certificate `own`, through the intermediates in `others`, to
   * one of these authorities. Returns null if there is none.
   */
  async verify(
    own: ChainCertificate,
    others: readonly ChainCertificate[],
  ): Promise<VerifiedChain | null> {
    if (!own.isVersion3) return null;
    for (const [authority, link] of this.#links) {
      if (link?.fingerprint === own.fingerprint) return { authority, isComplete: true };
    }
    if (own.isAuthority || !isUsable(own)) return null;
    const intermediates = others.filter((one) => one.isAuthority && isUsable(one));
    let checksLeft = limits.clientChainSignaturesMax;
    const signs = (issuer: ChainCertificate, signed: ChainCertificate) =>
      issuer.subject === signed.issuer && checksLeft-- > 0 ? signed.isSignedBy(issuer) : false;
    const extend = async (path: readonly ChainCertificate[]): Promise<VerifiedChain | null> => {
      const last = path.at(-1) as ChainCertificate;
      for (const [authority, link] of this.#links) {
        const signed = link !== undefined && await signs(link, last);
        if (signed !== false) return { authority, isComplete: isChecked(signed, link) };
      }
      for (const next of intermediates) {
        if (path.includes(next) || path.length - 1 > next.pathLengthMax) continue;
        const signed = await signs(next, last);
        const rest = signed === false ? null : await extend([...path, next]);
        if (rest === null) continue;
        return { ...rest, isComplete: rest.isComplete && isChecked(signed, next) };
      }
      return null;
    };
    return await extend([own]);
  }
}

function isUsable({ notBefore, notAfter, isForClients }: ChainCertificate): boolean {
  const now = new Date();
  return isForClients && notBefore <= now && now <= notAfter;
}

function isChecked(signed: boolean | "unknown", issuer: ChainCertificate | undefined): boolean {
  return signed === true && issuer?.constrainsNames === false;
}
