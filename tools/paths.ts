/** The root of this project, and paths relative to it. */

import { createHash } from "node:crypto";
import { fileURLToPath, pathToFileURL } from "node:url";

/** The root of the project, without a slash at the end. */
export const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/[/\\]$/, "");

/** Root may run what a build writes, so only its owner may change it, whatever the user's umask is. */
export function restrictUmask(): void {
  if (Deno.build.os !== "windows") Deno.umask(Deno.umask() | 0o022);
}

/** The path relative to the root. Undefined for packages and for files outside of the project. */
export function fromFileUrl(url: string): string | undefined {
  if (!url.startsWith("file:")) return undefined;
  const path = fileURLToPath(url).replaceAll("\\", "/");
  const prefix = `${ROOT.replaceAll("\\", "/")}/`;
  if (!path.startsWith(prefix)) return undefined;
  const relative = path.slice(prefix.length);
  return relative.startsWith("node_modules/") ? undefined : relative;
}

export function toFileUrl(path: string): string {
  return pathToFileURL(`${ROOT}/${path}`).href;
}

/** All files under these paths, which are relative to the root, sorted. Missing paths are ignored. */
export function filesUnder(...paths: string[]): string[] {
  return paths.flatMap((path) => {
    const status = statusOf(path);
    if (status === undefined) return [];
    if (status.isFile) return [path];
    const names = [...Deno.readDirSync(`${ROOT}/${path}`)].map(({ name }) => name).sort();
    return filesUnder(...names.map((name) => `${path}/${name}`));
  });
}

function statusOf(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(`${ROOT}/${path}`);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** A digest of `settings`, and of the paths and contents of all files under `inputs`. */
export function fingerprint(inputs: readonly string[], settings: readonly string[] = []): string {
  const hash = createHash("sha256").update(JSON.stringify(settings));
  for (const path of filesUnder(...inputs)) {
    const content = Deno.readFileSync(`${ROOT}/${path}`);
    hash.update(`${path}\n${content.length}\n`).update(content);
  }
  return hash.digest("hex");
}
