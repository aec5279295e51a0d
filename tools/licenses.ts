/** The packages in a bundle, and their licence texts, which most of them require in every copy. */

import type { Metafile } from "esbuild";

export const LICENSES = "THIRD-PARTY-LICENSES.txt";

const PACKAGE = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;
const LICENSE_FILE = /^(?:licen[cs]e|notice|copying)/i;

export type BundledPackage = {
  readonly name: string;
  readonly version: string;
  /** An SPDX expression. */
  readonly license: string;
  /** The content of its licence files. */
  readonly texts: readonly string[];
};

/** The files of which the output has any code. esbuild also reads files that it then leaves out. */
export function usedInputs({ outputs }: Metafile): string[] {
  return Object.values(outputs).flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([path]) => path);
}

/** `inputs` are the files of a bundle, relative to `root`. */
export function packagesOf(root: string, inputs: readonly string[]): BundledPackage[] {
  const folders = new Set(inputs.flatMap((path) => PACKAGE.exec(path) ?? []));
  return distinct([...folders].map((folder) => packageIn(`${root}/${folder}`)));
}

/** The runtime, which is part of every build of the program. By default it has the pinned version. */
export function denoPackage(root: string, version?: string): BundledPackage {
  const pinned = packageIn(`${root}/node_modules/deno`);
  return { ...pinned, version: version ?? pinned.version };
}

/** Sorted, and each version of a package once. */
export function distinct(packages: readonly BundledPackage[]): BundledPackage[] {
  const byId = new Map(packages.map((one) => [`${one.name} ${one.version}`, one]));
  return [...byId].sort(([a], [b]) => a < b ? -1 : 1).map(([, one]) => one);
}

export function licensesOf(packages: readonly BundledPackage[]): string {
  const sections = distinct(packages).flatMap(({ name, version, license, texts }) => [
    `===== ${name} ${version} (${license}) =====`,
    ...texts,
  ]);
  return ["Keva contains the following software.", ...sections].join("\n\n") + "\n";
}

function packageIn(folder: string): BundledPackage {
  const { name, version, license } = JSON.parse(Deno.readTextFileSync(`${folder}/package.json`));
  if (typeof license !== "string") throw new Error(`${folder}/package.json names no licence.`);
  const files = Array.from(Deno.readDirSync(folder), (entry) => entry.name)
    .filter((file) => LICENSE_FILE.test(file)).sort();
  const texts = files.map((file) => Deno.readTextFileSync(`${folder}/${file}`).trim());
  return { name, version, license, texts };
}
