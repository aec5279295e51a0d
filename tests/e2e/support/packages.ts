/** Checks of what unpacked packages contain. */

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { Spec, Validation } from "@cyclonedx/cyclonedx-library";
import { hasHeading, linksOf } from "../../support/markdown.ts";

/** `folder` has the README, and is in the package that was unpacked into `root`. */
export function assertManualIsWhole(root: string, folder = root): void {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const read = (path: string) => Deno.readTextFileSync(path);
  const dead = files.filter((file) => file.endsWith(".md")).flatMap((file) => {
    const page = join(folder, file);
    return linksOf(read(page)).filter((link) => {
      const [path = "", anchor] = link.split("#");
      const target = path === "" ? page : join(dirname(page), path);
      return !target.startsWith(root) || !existsSync(target) ||
        (anchor !== undefined && !hasHeading(read(target), anchor));
    }).map((link) => `${file}: ${link}`);
  });
  assert.deepEqual(dead, []);
  assert.deepEqual(files.filter((file) => /\b(architecture|testing|performance)\./.test(file)), []);
  assert.doesNotMatch(read(`${folder}/README.md`), /npm (ci|start|test)|dist\/keva|<!--/);

  // The recipes and alerts name pages in their comments.
  const cited = files.filter((file) => /^deploy\/.*(\.yaml|\.service|Dockerfile)$/.test(file))
    .flatMap((file) => read(join(folder, file)).match(/(?<=docs\/)\w+\.md/g) ?? []);
  const pages = files.map((file) => file.replace(/^docs\//, ""));
  assert.deepEqual(cited.filter((page) => !pages.includes(page)), []);
}

/** Returns the package URLs in the SBOM of `folder`, which the official schema must accept. */
export async function purlsInSbom(folder: string): Promise<string[]> {
  const text = Deno.readTextFileSync(`${folder}/SBOM.cdx.json`);
  const validator = new Validation.JsonStrictValidator(Spec.Version.v1dot6);
  assert.equal(await validator.validate(text), null);
  const components: { purl: string; licenses: unknown[] }[] = JSON.parse(text).components;
  for (const { purl, licenses } of components) assert.equal(licenses.length, 1, purl);
  return components.map(({ purl }) => purl);
}
