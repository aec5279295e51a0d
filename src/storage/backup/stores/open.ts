/** Opens the directory or bucket for backups that a setting or an argument names. */

import { type Clock, type Disk, type Hash, TimeLimitedFiles } from "../../../base/mod.ts";
import type { BackupLocation } from "../../../model/mod.ts";
import { DirectoryStore } from "./directory_store.ts";
import { s3Access } from "./s3_access.ts";
import type { S3Environment, S3Settings } from "./s3_sources.ts";
import { S3Store } from "./s3_store.ts";
import type { BackupStore } from "../store.ts";

export type OpenOptions = {
  readonly ports: { readonly clock: Clock; readonly disk: Disk; readonly hash: Hash };
  readonly settings: S3Settings;
  readonly outside: S3Environment;
  /** Set by CLI commands, whose input may be a pipe. Reading then has no short time limit. */
  readonly mayReadPipes?: boolean;
  /** How many parts of a file in a bucket are downloaded at once. Each takes memory. */
  readonly partsAtOnce?: number;
};

export function openStore(
  location: BackupLocation,
  { ports, settings, outside, mayReadPipes = false, partsAtOnce = 1 }: OpenOptions,
): BackupStore {
  if (location.kind === "path") return new DirectoryStore(ports, location.path, { mayReadPipes });
  const { bucket, key: prefix } = location;
  const sources = { settings, outside, files: new TimeLimitedFiles(ports) };
  const { clock, hash } = ports;
  return new S3Store({
    bucket,
    prefix,
    clock,
    hash,
    partsAtOnce,
    signingKeys: new Map(),
    access: s3Access(sources, clock),
  });
}

/** Splits the location of a file into its directory or bucket prefix, and its name. */
export function splitLocation(
  location: BackupLocation,
): { readonly place: BackupLocation; readonly name: string } {
  const whole = location.kind === "path" ? location.path : location.key;
  const at = whole.lastIndexOf("/") + 1;
  const name = whole.slice(at);
  return location.kind === "path"
    ? { place: { kind: "path", path: whole.slice(0, at) }, name }
    : { place: { ...location, key: whole.slice(0, Math.max(0, at - 1)) }, name };
}
