/** Builds the web page of src/apps/ui for browsers, as the module that replaces {@link PAGE_MODULE}. */

import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import type { EmbeddedFile } from "../src/api/page/embedded.ts";

export const PAGE_MODULE = /[\\/]src[\\/]api[\\/]page[\\/]embedded\.ts$/;

/** Of all files together, before compression. */
const PAGE_BYTES_MAX = 350_000;

const SOURCES = "src/apps/ui";
const COPIED = ["index.html", "icon.svg"];
const TYPES: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
};

export type Page = {
  readonly files: Readonly<Record<string, EmbeddedFile>>;
  /** The sources, relative to the root. */
  readonly inputs: readonly string[];
};

/** Throws if the page is too large. The caller stops esbuild. */
export async function buildPage(root: string): Promise<Page> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ["main.tsx", "style.css"].map((name) => ({
      in: `${SOURCES}/${name}`,
      out: "app",
    })),
    outdir: ".",
    write: false,
    metafile: true,
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    jsx: "automatic",
    jsxImportSource: "preact",
    legalComments: "none", // They are in the file with the licences.
    logLevel: "warning",
  });
  const contents = new Map(
    outputFiles.map(({ path, contents }) => [path.replace(/^.*[\\/]/, ""), contents]),
  );
  for (const name of COPIED) contents.set(name, await Deno.readFile(`${root}/${SOURCES}/${name}`));
  const bytes = contents.values().reduce((sum, { length }) => sum + length, 0);
  if (bytes > PAGE_BYTES_MAX) {
    throw new Error(
      `The web page has ${bytes} bytes, and may have ${PAGE_BYTES_MAX}; remove something from ${SOURCES}.`,
    );
  }
  const files = contents.entries().map(([name, content]) => [name, embed(name, content)]);
  return { files: Object.fromEntries(files), inputs: Object.keys(metafile.inputs) };
}

function embed(name: string, content: Uint8Array): EmbeddedFile {
  const type = TYPES[name.slice(name.lastIndexOf(".") + 1)];
  if (type === undefined) throw new Error(`tools/page.ts has no content type for ${name}.`);
  return {
    type,
    tag: createHash("sha256").update(content).digest("hex").slice(0, 20),
    gzip64: gzipSync(content, { level: 9 }).toString("base64"),
  };
}
