/**
 * Checks for notes without an issue, missing descriptions of folders, and inexact versions. Each check
 * returns a sentence for each fault.
 */

import type { Lock } from "./complete_lock.ts";

/** The required parts of the first comment in every mod.ts of a folder. */
const HEADER = ["Duty:", "Invariants:"];

// The brackets keep this line from matching itself.
const NOTE = /\b(?:TO[D]O|FIX[M]E)\b(?!\(#\d+\)| #\d+)/;

export function noteFaults(path: string, text: string): string[] {
  return text.split("\n").flatMap((line, index) =>
    NOTE.test(line) ? [`${path}:${index + 1}: a note for later names its issue, as in (#12)`] : []
  );
}

export function headerFaults(path: string, text: string): string[] {
  const comment = /^\/\*\*[^]*?\*\//.exec(text)?.[0];
  if (comment === undefined) return [`${path} does not begin with a comment: ${HEADER.join(", ")}`];
  return HEADER.filter((word) => !comment.includes(word))
    .map((word) => `${path}: its first comment does not say "${word}"`);
}

export interface Manifest {
  version: string;
  dependencies: Record<string, string>;
  devDependencies: Record<string, string>;
}

/** Checks that versions are exact, and that the lock file has the same ones. */
export function manifestFaults(manifest: Manifest, lock: Lock): string[] {
  const wanted = { ...manifest.dependencies, ...manifest.devDependencies };
  return Object.entries(wanted).flatMap(([name, version]) => {
    if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version)) {
      return [`package.json: ${name} is "${version}"; write the exact version`];
    }
    const locked = lock.packages[`node_modules/${name}`]?.version;
    return locked === version ? [] : [
      `package-lock.json has ${name} ${
        locked ?? "not at all"
      }, package.json ${version}: npm install`,
    ];
  });
}
