/** The licence texts of the packages in a bundle, which most of them require in every copy. */

const PACKAGE = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;
const LICENSE_FILE = /^(?:licen[cs]e|notice|copying)/i;

/** `inputs` are the files of the bundle, relative to `root`. Deno is part of every build. */
export function licensesOf(root: string, inputs: readonly string[]): string {
  const folders = inputs.flatMap((path) => PACKAGE.exec(path) ?? []).concat("node_modules/deno");
  const sections = new Set([...new Set(folders)].map((folder) => sectionOf(`${root}/${folder}`)));
  return ["Keva contains the following software.", ...[...sections].sort()].join("\n\n") + "\n";
}

function sectionOf(folder: string): string {
  const { name, version, license } = JSON.parse(Deno.readTextFileSync(`${folder}/package.json`));
  const files = Array.from(Deno.readDirSync(folder), (entry) => entry.name)
    .filter((file) => LICENSE_FILE.test(file)).sort();
  const texts = files.map((file) => Deno.readTextFileSync(`${folder}/${file}`).trim());
  return [`===== ${name} ${version} (${license}) =====`, ...texts].join("\n\n");
}
