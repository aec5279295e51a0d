import assert from "node:assert/strict";
import { manualFiles, packagedPage } from "../../tools/release/pages.ts";

/** As in the Debian package, where the pages are next to the README. */
const places = new Map([
  ["README.md", "doc/README.md"],
  ["docs/a.md", "doc/a.md"],
  ["deploy/monitoring/alerts.yaml", "doc/deploy/monitoring/alerts.yaml"],
  ["LICENSE", "doc/copyright"],
]);

Deno.test("packagedPage() moves links with their files, and turns the others into text", () => {
  const cases = {
    "[a](../README.md#start), [b](../LICENSE)": "[a](README.md#start), [b](copyright)",
    "[`x[0]`](../deploy/monitoring/)": "[`x[0]`](deploy/monitoring)",
    "see [two\nlines](testing.md#seeds).": "see two\nlines.",
    "![chart](performance.svg)": "",
    "- [Testing](testing.md) says more\n": "- Testing says more\n",
  };
  const unchanged = ["[a](#here) [b](https://example.com)", "`f[0](x)`", "```\nf[0](x)\n```"];
  const page = (text: string) => packagedPage(text, { path: "docs/a.md", places });
  for (const [text, expected] of Object.entries(cases)) assert.equal(page(text), expected);
  for (const text of unchanged) assert.equal(page(text), text);
});

Deno.test("packagedPage() leaves out what is for clones, and rows of the index without a page", () => {
  const readme = [
    "<!-- clone -->\n\nnpm ci\n\n<!-- /clone -->\n",
    "<!-- package\nkeva dev\n-->\n",
    "| [A](docs/a.md) | kept |",
    "| [Testing](docs/testing.md) | gone |",
    "- [Sources](src/README.md), in\n  two lines\n",
  ].join("\n");
  assert.equal(
    packagedPage(readme, { path: "README.md", places }),
    "keva dev\n\n| [A](a.md) | kept |\n",
  );
});

Deno.test("packages have the details to which the manual links, but no tour of the code", () => {
  const paths = manualFiles().map(({ path }) => path);
  assert.ok(paths.includes("src/storage/backup/README.md"));
  assert.ok(!paths.includes("src/README.md"));
});
