/** The certificate authority of a cluster, and the client certificates that it has issued. */

export type AuthorityView = {
  /** All authorities that clients should trust, as PEM; the newest first. */
  readonly certificates: string;
  /** The cluster's unique id, once it has one. A cluster restored from a backup gets a new one. */
  readonly origin?: string;
};

export type CertificateView = {
  /** The serial number of the certificate, in hexadecimal. */
  readonly id: string;
  /** The common name in the certificate. */
  readonly name: string;
  /** The id of the authority that signed the certificate. */
  readonly authority: string;
  readonly expiresMs: number;
};

export type AuthorityIds = {
  /** The authority that signs new certificates. */
  readonly authority: string;
  /** The previous authority, until the rotation is finished. */
  readonly former: string | null;
};

export type CertificateList = AuthorityIds & { readonly certificates: readonly CertificateView[] };

type Change = {
  readonly revision: number;
  /** Nodes that may not have applied the change yet. */
  readonly pending: readonly string[];
};

export type IssuedCertificate = CertificateView & Change & {
  /** The certificate as PEM. */
  readonly certificate: string;
  /** The rules about its name, which apply to it too. */
  readonly rulesOfName?: readonly string[];
};

type Revoked = Change & { readonly revoked: readonly CertificateView[] };

/** The other fields are those of `TokenChange`, because a name ends with its token and rules. */
export type Revocation = Revoked & {
  readonly name?: string;
  readonly tokenId?: string;
  readonly rules?: readonly string[];
  readonly rulesOfName?: readonly string[];
  readonly leases?: number;
};

export type Rotation = AuthorityIds & Pick<AuthorityView, "certificates"> & Revoked & {
  /** False if the request changed nothing, because the rotation had already begun or finished. */
  readonly isChanged: boolean;
};
