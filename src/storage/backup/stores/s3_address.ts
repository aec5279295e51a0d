/** The URL of a bucket, at Amazon's store or at another one. */

import type { S3AddressingStyle } from "../../../model/mod.ts";

export type BucketUrlOptions = {
  /** The URL of the store. The default is Amazon S3 in the region. */
  readonly endpoint?: string | undefined;
  readonly region: string;
  readonly addressing: S3AddressingStyle;
};

/** The prefixes of Amazon's regions that have a domain other than amazonaws.com. */
const DOMAINS: readonly (readonly [regions: string, domain: string])[] = [
  ["cn-", "amazonaws.com.cn"],
  ["eusc-", "amazonaws.eu"],
  ["us-iso-", "c2s.ic.gov"],
  ["us-isob-", "sc2s.sgov.gov"],
  ["eu-isoe-", "cloud.adc-e.uk"],
  ["us-isof-", "csp.hci.ic.gov"],
];
const HOST_LABELS = /^[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63})*$/;
const IP_ADDRESS = /^[\d.]+$|^\[/;

/** The bucket's URL, without a final slash. Its name is in the host name or else in the path. */
export function bucketUrl(
  bucket: string,
  { endpoint, region, addressing }: BucketUrlOptions,
): string {
  const domain = DOMAINS.find(([regions]) => region.startsWith(regions))?.[1] ?? "amazonaws.com";
  const { protocol, host, hostname, pathname } = new URL(
    endpoint ?? `https://s3.${region}.${domain}`,
  );
  // By default, a name with dots goes into the path, as Amazon's certificates do not cover it.
  const isWanted = addressing === "auto"
    ? endpoint === undefined && !bucket.includes(".")
    : addressing === "virtual";
  const path = pathname.replace(/\/+$/, "");
  return isWanted && HOST_LABELS.test(bucket) && !IP_ADDRESS.test(hostname)
    ? `${protocol}//${bucket}.${host}${path}`
    : `${protocol}//${host}${path}/${bucket}`;
}
