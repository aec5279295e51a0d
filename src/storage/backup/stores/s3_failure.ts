/** Why a request to a store has failed, what the user can do, and whether to send it again. */

import { printableText } from "../../../base/mod.ts";
import { StoreError } from "../store.ts";

type Traits = Partial<Pick<S3Failure, "code" | "isTransient" | "isInDoubt">>;

export class S3Failure extends StoreError {
  /** The error code of the store. Empty if it has not given one. */
  readonly code: string;
  /** Whether the failure is temporary, so that another attempt may succeed. */
  readonly isTransient: boolean;
  /** Whether the store may have carried out the request, or may still do so. */
  readonly isInDoubt: boolean;
  override readonly isPlaceGone: boolean;

  constructor(message: string, { code = "", isTransient = false, isInDoubt = false }: Traits = {}) {
    super(message);
    this.code = code;
    this.isTransient = isTransient;
    this.isInDoubt = isInDoubt;
    this.isPlaceGone = code === "NoSuchBucket";
  }

  get isAboutCredentials(): boolean {
    return CREDENTIAL_CODES.includes(this.code);
  }
}

const RETRIED_STATUS = [408, 429, 500, 502, 503, 504];
/** The S3 error codes that are retried. `BadDigest` means damage in transit. */
const RETRIED_CODES = [
  "BadDigest",
  "InternalError",
  "RequestTimeout",
  "ServiceUnavailable",
  "SlowDown",
];
const CREDENTIAL_CODES = [
  "InvalidAccessKeyId",
  "SignatureDoesNotMatch",
  "InvalidToken",
  "ExpiredToken",
];

export type ErrorResponse = {
  readonly status: number;
  readonly code: string;
  readonly message: string;
  /** The region of the bucket, if the store names it. */
  readonly region: string;
};

export type RequestTarget = {
  readonly host: string;
  readonly bucket: string;
  readonly region: string;
  /** Where the credentials come from. */
  readonly credentials: string;
};

export function responseFailure(answer: ErrorResponse, asked: RequestTarget): S3Failure {
  const { status, code } = answer;
  const isRefusal = (status >= 300 && status < 500) || code === "SlowDown";
  return new S3Failure(explained(answer, asked), {
    code,
    isTransient: RETRIED_STATUS.includes(status) || RETRIED_CODES.includes(code),
    isInDoubt: !isRefusal,
  });
}

function explained({ status, code, message, region }: ErrorResponse, asked: RequestTarget): string {
  const { host, bucket, credentials } = asked;
  if (CREDENTIAL_CODES.includes(code)) {
    return `${host} refuses the credentials (${code}): check ${credentials}`;
  }
  switch (code) {
    case "AccessDenied":
      return `${host} denies access to the bucket ${bucket}: the credentials need permission ` +
        `to list, read, write and delete there, and are those of ${credentials}`;
    case "NoSuchBucket":
      return `${host} has no bucket ${bucket}: create it, or correct the name`;
    case "RequestTimeTooSkewed":
      return `${host} refuses the time of this machine: set its clock`;
    case "PathStyleDomainForbidden":
    case "SecondLevelDomainForbidden":
      return `${host} wants the bucket in the host name: set backup.addressing or ` +
        'AWS_S3_ADDRESSING_STYLE to "virtual"';
  }
  if (region !== "" && region !== asked.region) {
    return `the bucket ${bucket} is in the region ${printableText(region)}, not ` +
      `${asked.region}: set backup.region or AWS_REGION`;
  }
  if (code === "") {
    return `${host} answers with ${status}, and not like S3 object storage: check the endpoint`;
  }
  return `${host} answers with ${status} ${printableText(`${code}: ${message}`.slice(0, 300))}`;
}

/** Patterns of the runtime's errors about TLS certificates, each with an explanation for users. */
const CERTIFICATE_FAULTS: readonly (readonly [says: RegExp, means: string])[] = [
  [
    /CaUsedAsEndEntity/,
    "is marked as a certificate authority (CA:TRUE), which that of a server must not be: make it again " +
    'with "openssl req -x509 … -addext basicConstraints=critical,CA:FALSE", and name it in ' +
    "AWS_CA_BUNDLE",
  ],
  [
    /UnknownIssuer|BadSignature/,
    "is not from a trusted CA: set AWS_CA_BUNDLE to a file with its CA, or with " +
    "the certificate itself if it is self-signed",
  ],
  [
    /NotValidForName|not valid for name/,
    "does not have this host in its subjectAltName: use a name that it has, or make it again",
  ],
  [/expired|not ?valid ?yet/i, "is not valid at this time: renew it, or set this machine's clock"],
  [/UnsupportedCertVersion/, "is of version 1: make it again with a subjectAltName"],
];

/** Explains an error that `fetch` has thrown. */
export function connectionFailure(host: string, error: unknown): S3Failure {
  const { message, cause } = error as { message?: string; cause?: { message?: string } };
  const said = cause?.message ?? message ?? String(error);
  const reason = printableText(said.replace(/^error sending request .*?\): /, ""));
  const [, fault] = /invalid peer certificate: (.*)/.exec(reason) ?? [];
  if (fault !== undefined) {
    const means = CERTIFICATE_FAULTS.find(([says]) => says.test(fault))?.[1];
    return new S3Failure(`the certificate of ${host} ${means ?? `is refused: ${fault}`}`);
  }
  if (/\(Connect\).*InvalidContentType/.test(reason)) {
    return new S3Failure(`${host} does not use TLS: check whether the endpoint needs http://`);
  }
  const traits = { isTransient: true, isInDoubt: !reason.includes("(Connect)") };
  return new S3Failure(`${host} cannot be reached: ${reason}`, traits);
}
