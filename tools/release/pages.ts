/**
 * The manual as packages have it: without the pages for contributors and the text that fits only a
 * clone, and with links that lead somewhere in the package.
 */

import { posix } from "node:path";
import { filesUnder } from "../paths.ts";
import { type File, projectFiles } from "./staging.ts";

/** The place in a package for each file of the project that it has. */
export type Places = ReadonlyMap<string, string>;

const MANUAL = ["README.md", "CHANGELOG.md", "SECURITY.md", "docs", "deploy", "examples"];
const INTERNALS = /^docs\/(?:architecture|testing|performance)\./;

const FOR_CLONES = /^ *<!-- clone -->\n[^]*?^ *<!-- \/clone -->\n+/gm;
const FOR_PACKAGES = /^ *<!-- package\n([^]*?)^ *-->\n/gm;
/** Code is matched too, so that what looks like a link in it stays as it is. */
const CODE_OR_LINK =
  /^ *```[^]*?^ *```$|`[^`\n]*`|!?\[((?:[^\][`]|`[^`]*`)*)\]\((?!\w+:|#)([^)\s]+)\)/gm;
const ROW_OF_INDEX = /^(?:\||-) +\[[^\]]*\]\((?!\w+:|#)([^)\s]+)\).*\n(?: +\S.*\n)*/gm;

/**
 * The manual, with the paths that `place` gives it. `others` are further files of the package to
 * which pages may link.
 */
export function manualFiles(
  place: (path: string) => string = (path) => path,
  others: Places = new Map(["LICENSE", "keva.toml.example"].map((path) => [path, place(path)])),
): File[] {
  const pages = filesUnder(...MANUAL).filter((path) => !INTERNALS.test(path))
    .filter((path) => !path.startsWith("deploy/secrets/")); // A trial of Compose leaves these.
  const paths = [...pages, ...detailsOf(pages)];
  const places = new Map([...paths.map((path) => [path, place(path)] as const), ...others]);
  return projectFiles(...paths).map(({ path, content }) => ({
    path: place(path),
    content: path.endsWith(".md")
      ? packagedPage(new TextDecoder().decode(content), { path, places })
      : content,
  }));
}

/** The READMEs beside the code to which the manual refers for rare cases. */
function detailsOf(pages: readonly string[]): Set<string> {
  const texts = projectFiles(...pages.filter((path) => /^docs\/.*\.md$/.test(path)))
    .map(({ content }) => new TextDecoder().decode(content));
  return new Set(texts.join().match(/(?<=\]\(\.\.\/)src\/[\w/]+\/README\.md/g));
}

/** Adapts the page at `path` to a package. A link to something that is left out becomes its text. */
export function packagedPage(
  text: string,
  { path, places }: { readonly path: string; readonly places: Places },
): string {
  const from = posix.dirname(places.get(path) ?? path);
  const moved = (link: string): string | undefined => {
    const [, file = "", anchor] = /^([^#]*)(.*)$/.exec(link) ?? [];
    const to = placeOf(posix.join(posix.dirname(path), file).replace(/\/$/, ""), places);
    return to === undefined ? undefined : (posix.relative(`/${from}`, `/${to}`) || ".") + anchor;
  };
  return text.replace(FOR_CLONES, "").replace(FOR_PACKAGES, "$1")
    .replace(ROW_OF_INDEX, (row, link) => path === "README.md" && !moved(link) ? "" : row)
    .replace(CODE_OR_LINK, (whole, label: string, link: string | undefined) => {
      if (link === undefined) return whole;
      const to = moved(link);
      if (to !== undefined) return `${whole.slice(0, -link.length - 1)}${to})`;
      return whole.startsWith("!") ? "" : label;
    });
}

/** A folder is where the files in it are. */
function placeOf(path: string, places: Places): string | undefined {
  const inside = places.entries().find(([file]) => file.startsWith(`${path}/`));
  return places.get(path) ?? inside?.[1].slice(0, path.length - inside[0].length);
}
