/** Other programs use the sources of a clone, as docs/embedding.md describes it. */

import assert from "node:assert/strict";
import { KevaNode } from "../../src/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { freePort } from "../support/ports.ts";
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

Deno.test("docs/client.md: the program that reads its token from a file works", () =>
  withSources(async (folder, deno) => {
    const port = freePort();
    const config = `[access]\nclients = "authenticated"\n[[node]]\nidentity = "a"\n` +
      `address = "127.0.0.1"\nkeva_port = ${freePort()}\nuser_port = ${port}\nwait_time = 0.2\n`;
    const node = await KevaNode.open({ directory: `${folder}/data`, config, identity: "a" });
    try {
      const { token } = await node.client().createToken("ci");
      await Deno.writeTextFile(`${folder}/web.token`, `${token}\n`);
      const printed = codeOf("docs/client.md", "ts").find((code) => code.includes("token:"));
      const program = printed?.replace("https://host1:3801", `127.0.0.1:${port}`).replace(
        "keva-client",
        "keva",
      );
      const use = `await keva.put("k", "v");\nconsole.log((await keva.get("k"))?.value.length);\n`;
      await Deno.writeTextFile(`${folder}/program.ts`, `${program}${use}await keva.close();\n`);
      assert.equal(await deno("run", "-A", "program.ts"), "1\n");
    } finally {
      await node.stop();
    }
  }));
