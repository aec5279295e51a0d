/** The client's calls as the README and its page show them, with types and a token for a prefix. */

import assert from "node:assert/strict";
import { connect } from "../../src/client/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { withSite } from "../apps/cli/secure_site.ts";
import { codeOf } from "../embedding/support.ts";
import { until } from "../support/wait.ts";
import { output } from "./support/process.ts";

const HEAD = `import { z } from "zod";
import { connect } from "${ROOT}/src/client/mod.ts";
const [schema, url] = [z.object({}), "here"];
const report = () => {};
const resize = (pool: number) => pool;
const migrate = (signal: AbortSignal, token: number) => console.log(!signal.aborted && token > 0);`;

// The connections of a client with its own CA stay open for a while.
Deno.test(
  "the manual's calls of the client have types, and work",
  { sanitizeResources: false },
  () =>
    withSite(async ({ directory, endpoint, keva }) => {
      const [tokenFile, caFile] = [`${directory}/shop.token`, `${directory}/shop-ca.pem`];
      Deno.writeTextFileSync(`${directory}/shop.yaml`, "db:\n  pool: 20\n");
      await keva("import", `${directory}/shop.yaml`, "--prefix", "shop/config/");
      await keva("token", "create", "shop", "--prefix", "shop/", "--out", tokenFile);
      await keva("ca", "show", "--out", caFile);
      const calls = codeOf("docs/client.md", "ts").filter((code) => code.includes('"shop/')).join(
        "\n",
      );
      const program = `${HEAD}
      { ${codeOf("README.md", "ts")[0]}\n void [config, me]; }
      { await using keva = await connect(); ${calls}\n console.log(visits, web.value["a"]); void me; }`;
      const path = `${ROOT}/dist/manual-${crypto.randomUUID()}.ts`;
      Deno.mkdirSync(`${ROOT}/dist`, { recursive: true });
      Deno.writeTextFileSync(path, program);
      const env = {
        KEVA_ENDPOINTS: endpoint,
        KEVA_TOKEN_FILE: tokenFile,
        KEVA_CACERT: caFile,
        NO_COLOR: "1",
        DENO_DIR: `${directory}/deno`,
      };
      const { stdout, stderr } = await output(Deno.execPath(), {
        args: ["run", "-A", "--check", path],
        env,
      }).finally(() => Deno.removeSync(path));
      assert.equal(
        new TextDecoder().decode(stdout),
        "true\n20\ntrue\n2 http://10.0.0.5:8080\n",
        stderr,
      );

      await using shop = await connect({
        endpoints: [endpoint],
        tokenFile,
        caFile,
        timeoutMs: 60_000,
      });
      assert.deepEqual((await shop.live("shop/web")).value, {});
      await assert.rejects(shop.live("other/"), { status: 403 });
      // An import needs the quota of the whole cluster too, which is stored once there is some data.
      for (let at = 0; at < 17; at++) await shop.put(`shop/large/${at}`, new Uint8Array(2 ** 20));
      await until(
        "the quota is known",
        async () => (await shop.historyRoom({ prefix: "shop/" })).quotas?.length === 1,
      );
      assert.deepEqual((await shop.historyRoom({ prefix: "other/" })).quotas, []);
    }),
);
