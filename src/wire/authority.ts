/** The certificate authority of a cluster, and the client certificates that it has issued. */

export type AuthorityView = {
  /** All authorities that clients should trust, as PEM; the newest first. */
  readonly certificates: string;
  /** The origin of the cluster, once it has one. A restored copy has the same authority, but not this. */
  readonly origin?: string;
};

export type CertificateView = {
  /** Its serial number, in hexadecimal. */
  readonly id: string;
  /** Its common name. */
  readonly name: string;
  /** The id of the authority that has signed it. */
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
};

export type Revocation = Change & { readonly revoked: readonly CertificateView[] };

export type Rotation = AuthorityIds & Pick<AuthorityView, "certificates"> & Revocation & {
  /** False if the rotation had already been begun, or finished. */
  readonly isChanged: boolean;
};
