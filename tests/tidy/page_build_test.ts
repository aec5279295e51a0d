import assert from "node:assert/strict";
import { stop } from "esbuild";
import { buildPage } from "../../tools/page.ts";

// `stop` does not wait for the process of esbuild.
const UNCHECKED = { sanitizeOps: false, sanitizeResources: false };

Deno.test("the build fails if the web page has more than 350 KB", UNCHECKED, async () => {
  const root = await Deno.makeTempDir();
  try {
    await Deno.mkdir(`${root}/src/apps/ui`, { recursive: true });
    const write = (name: string, text: string) =>
      Deno.writeTextFile(`${root}/src/apps/ui/${name}`, text);
    for (const name of ["main.tsx", "style.css", "icon.svg"]) await write(name, "");
    await write("index.html", "x".repeat(349_000));
    const names = Object.keys((await buildPage(root)).files).sort();
    assert.deepEqual(names, ["app.css", "app.js", "icon.svg", "index.html"]);
    await write("main.tsx", `alert("${"x".repeat(1_000)}");`);
    await assert.rejects(buildPage(root), /may have 350000/);
  } finally {
    await stop();
    await Deno.remove(root, { recursive: true });
  }
});
