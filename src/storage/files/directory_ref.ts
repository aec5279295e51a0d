/** How the functions of single files are told their data directory, which need not be open. */

import type { Disk, Hash } from "../../base/mod.ts";

export type DirectoryRef = { readonly disk: Disk; readonly path: string };

/** For files that have a checksum. */
export type DirectoryRefWithHash = DirectoryRef & { readonly hash: Hash };
