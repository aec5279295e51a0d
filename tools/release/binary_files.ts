/** What archives and Debian packages say about the binary in them. */

import { denoPackage, LICENSES, licensesOf } from "../licenses.ts";
import { ROOT } from "../paths.ts";
import { versionsOf } from "../runtime.ts";
import { sbomFile } from "./sbom.ts";
import { type File, originOf, type Platform } from "./staging.ts";

/** `bytes` is the content of the platform's binary. */
export async function filesAboutBinary(platform: Platform, bytes: Uint8Array): Promise<File[]> {
  const deno = denoPackage(ROOT, versionsOf(platform.runtime).deno);
  return [
    { path: "BUILD.txt", content: originOf(platform) },
    { path: LICENSES, content: licensesOf([...platform.packages, deno]) },
    await sbomOfBinary(platform, bytes),
  ];
}

export function sbomOfBinary(
  { target, runtime, packages }: Platform,
  bytes: Uint8Array,
): Promise<File> {
  const binary = { target, bytes, runtime };
  return sbomFile({ name: "keva", type: "application", packages, binary });
}
