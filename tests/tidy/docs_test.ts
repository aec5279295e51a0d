/** Generated pages are current, and whatever refers to a page or a heading finds it. */

import assert from "node:assert/strict";
import { posix } from "node:path";
import { filesUnder, ROOT } from "../../tools/paths.ts";
import { references } from "../../tools/references/main.ts";
import { hasHeading, linksOf } from "../support/markdown.ts";

const PAGES = [
  ...[...Deno.readDirSync(ROOT)].map(({ name }) => name),
  ...filesUnder("docs", "src", "bench", "deploy", "examples", "tools", "tests/README.md"),
].filter((path) => path.endsWith(".md"));
const SOURCES = filesUnder("src").filter((path) => path.endsWith(".ts"));

function read(path: string): string {
  return Deno.readTextFileSync(`${ROOT}/${path}`);
}

/** The first group of each match. */
function found(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, group = ""]) => group);
}

function leadsSomewhere(page: string, link: string): boolean {
  const [file = "", anchor] = link.split("#");
  const target = file === "" ? page : posix.join(posix.dirname(page), file);
  if (filesUnder(target).length === 0) return false;
  return anchor === undefined || hasHeading(read(target), anchor);
}

Deno.test("references and measured figures are current; if not, run `deno task docs`", async () => {
  for (const [path, text] of await references()) assert.equal(read(path), text);
});

Deno.test("docs/metrics.md has every metric that the source or a page names", () => {
  const inSource = SOURCES.flatMap((path) =>
    found(read(path), /\b(?:counter|gauge|histogram)\(\s*"(\w+)"/g)
  );
  const listed = found(read("docs/metrics.md"), /^\| `(\w+)`/gm);
  assert.deepEqual(listed.toSorted(), inSource.sort());
  const named = filesUnder("README.md", "docs").flatMap((path) =>
    found(read(path), /`(keva_\w+)`/g)
  );
  assert.deepEqual(named.filter((name) => name !== "keva_port" && !listed.includes(name)), []);
});

Deno.test("docs/operations.md has every kind of finding of the doctor", () => {
  const [union = ""] = found(read("src/model/diagnosis/types.ts"), /type FindingKind =([^;]+);/g);
  const kinds = found(union, /"(\w+)"/g);
  assert.ok(kinds.length > 0);
  assert.deepEqual(kinds.filter((kind) => !read("docs/operations.md").includes(`\`${kind}\``)), []);
});

Deno.test("every link between pages leads to a file, and to a heading if it names one", () => {
  const links = PAGES.flatMap((page) => linksOf(read(page)).map((link) => ({ page, link })));
  assert.ok(links.length > 0);
  assert.deepEqual(links.filter(({ page, link }) => !leadsSomewhere(page, link)), []);
});

Deno.test("the tour of the source code is short, and every file that it names exists", () => {
  const tour = read("src/README.md");
  assert.ok(tour.trimEnd().split("\n").length <= 150);
  const named = found(tour, /`(\w+\/[\w/]+\.ts)`/g);
  assert.ok(named.length > 0);
  const files = filesUnder("src", "tools").map((path) => path.replace(/^src\//, ""));
  assert.deepEqual(named.filter((path) => !files.includes(path)), []);
});

Deno.test("every runbook of an alert is a section of the manual", () => {
  const links = found(read("deploy/monitoring/alerts.yaml"), /^ *runbook: (.*)$/gm);
  assert.ok(links.length > 0);
  assert.deepEqual(links.filter((link) => !leadsSomewhere("README.md", link)), []);
});

Deno.test("the README links to every page of the manual", () => {
  const readme = read("README.md");
  const manual = PAGES.filter((path) => path.startsWith("docs/"));
  assert.deepEqual(manual.filter((path) => !readme.includes(`](${path})`)), []);
});

Deno.test("every runbook that a message of the program cites exists", () => {
  const cited = SOURCES.flatMap((path) => {
    // Long messages are written in parts.
    const text = read(path).replaceAll(/["'`] \+\s+["'`]/g, "");
    return [
      ...found(text, /"([^"\n]+)" in docs\/runbooks\.md/g),
      ...found(text, /docs\/runbooks\.md, “([^”]+)”/g),
    ];
  });
  assert.ok(cited.length > 0);
  const headings = found(read("docs/runbooks.md"), /^##+ (.*)$/gm);
  assert.deepEqual(cited.filter((heading) => !headings.includes(heading)), []);
});

Deno.test("the runbooks quote the errors of a data directory by their text, not their code", () => {
  const [section = ""] = found(read("docs/runbooks.md"), /^## .* somebody else$([^#]+)/gm);
  const quoted = found(section, /^- `([^`]+)`/gm);
  assert.ok(quoted.length > 0);
  const source = SOURCES.filter((path) => path.startsWith("src/storage/")).map(read).join("");
  assert.deepEqual(quoted.filter((text) => !text.includes(" ") || !source.includes(text)), []);
});

/** The pages for users and operators, apart from `except`. */
function guides(...except: string[]): string[] {
  const others = ["architecture", "performance", "testing", ...except];
  return PAGES.filter((path) =>
    path.startsWith("docs/") && !others.includes(posix.basename(path, ".md"))
  );
}

function occurrences(pages: readonly string[], pattern: RegExp): string[] {
  return pages.flatMap((page) =>
    (read(page).match(pattern) ?? []).map((text) => `${page}: ${text}`)
  );
}

Deno.test("only the page on upgrades speaks of older versions", () => {
  const pattern = /\b0\.[12]\.0\b|\b(?:level|format|format\s+version)\s+\d/gi;
  assert.deepEqual(occurrences(guides("upgrades"), pattern), []);
});

Deno.test("the manual calls the installed program, and not that of a clone", () => {
  assert.deepEqual(occurrences(guides("install"), /dist\/keva/g), []);
});
