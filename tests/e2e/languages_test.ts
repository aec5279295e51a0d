/** Runs the programs of docs/languages.md against a cluster of `keva init`. */

import assert from "node:assert/strict";
import { codeOf } from "../embedding/support.ts";
import { type Need, testWith } from "../support/needs.ts";
import { GO, GO_ENV } from "./support/go.ts";
import { JAVAC } from "./support/java.ts";
import { printed } from "./support/process.ts";
import { Site } from "./support/site.ts";

const PAGE = "docs/languages.md";
const [SET_UP = "", RUN_JAVA = ""] = codeOf(PAGE, "sh");

function exampleTest(
  language: string,
  needs: readonly Need[],
  run: (site: Site, code: string) => Promise<string>,
): void {
  testWith(`${PAGE}: the program in ${language} writes and reads`, needs, async () => {
    await using site = await Site.make();
    const nodes = await site.startCluster();
    await site.shell(SET_UP);
    const [code = ""] = codeOf(PAGE, language);
    const here = code.replaceAll(/host(\d):3801/g, (_, n) => nodes[n - 1]!.endpoint);
    assert.equal(await run(site, here), "hello\n");
    assert.equal(await site.shell("keva get app/greeting"), "hello");
  });
}

exampleTest("go", GO, (site, code) => {
  // Debian has version 3.4 of the client, which has another path.
  site.write("main.go", code.replace("etcd/client/v3", "etcd/clientv3"));
  return printed("go", { args: ["run", "main.go"], cwd: site.directory, env: GO_ENV });
});

exampleTest("java", [JAVAC], (site, code) => {
  site.write("Hello.java", code);
  return printed("sh", { args: ["-ec", RUN_JAVA], cwd: site.directory });
});
