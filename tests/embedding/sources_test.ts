/** Other programs use the sources of a clone, as docs/embedding.md describes it. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { codeOf, runEmbeddingPage } from "./support.ts";

type RunDeno = (...args: string[]) => Promise<string>;

async function withSources(work: (folder: string, deno: RunDeno) => Promise<void>): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "keva-sources-" });
  try {
    const [config = ""] = codeOf("docs/embedding.md", "json");
    assert.match(config, /\.\/path\/to\/keva\//);
    await Deno.writeTextFile(`${folder}/deno.json`, config.replace("./path/to/keva", ROOT));
    await Deno.mkdir(`${folder}/node_modules/@types`, { recursive: true });
    await Deno.symlink(`${ROOT}/node_modules/@types/node`, `${folder}/node_modules/@types/node`);
    await work(folder, async (...args) => {
      const command = new Deno.Command(Deno.execPath(), { args, cwd: folder });
      const { code, stdout, stderr } = await command.output();
      assert.equal(code, 0, `deno ${args.join(" ")}\n${new TextDecoder().decode(stderr)}`);
      return new TextDecoder().decode(stdout);
    });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("docs/embedding.md: the programs work with the sources of a clone", () =>
  withSources(runEmbeddingPage));
