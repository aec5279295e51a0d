/** What `keva list` and `keva get --prefix` print. */

import assert from "node:assert/strict";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { world } from "../fake_context.ts";
import { withCluster } from "../machines.ts";

const LONG = "0123456789".repeat(10);

Deno.test("list and get --prefix", (t) =>
  withCluster(async (cluster) => {
    const items = { "app/db/url": `${LONG}\n`, "app/db/user": "shop", "app/name": "ä", "top": "" };
    for (const [key, value] of Object.entries(items)) await cluster.client().put(key, value);
    let lastUrl = "";
    const fetch: Context["fetch"] = (input, init) => {
      lastUrl = String(input);
      return cluster.node("n1").fetch(input, init);
    };
    const printed = async (line: string, isTerminal = false): Promise<string> => {
      const given = world({ args: [...line.split(" "), "-e", "n1"], cluster: { fetch } });
      const exit = await run({ ...given.context, stdout: { ...given.context.stdout, isTerminal } });
      return exit === 0 ? given.stdout() : `${exit} ${given.stderr()}`;
    };

    await t.step("--delimiter prints one level", async () => {
      assert.equal(await printed("list --delimiter /"), "app/\ntop\n");
      assert.equal(await printed("list app/ --delimiter / --values"), "app/db/\napp/name ä\n");
      assert.equal(
        await printed("list app/ --delimiter /u --reverse --limit 2"),
        "app/name\napp/db/u\n",
      );
      assert.deepEqual(
        JSON.parse(await printed("list --delimiter / --limit 1 --json")),
        { key: btoa("app/"), keyText: "app/", folder: true },
      );
      assert.match(
        await printed(`list --delimiter=${"/".repeat(65)}`),
        /^2 .*--delimiter must have 1 to 64 bytes/,
      );
    });

    await t.step("list accepts --prefix as get and delete do", async () => {
      for (const line of ["list --prefix app/db", "list app/db --prefix"]) {
        assert.equal(await printed(line), "app/db/url\napp/db/user\n");
      }
    });

    await t.step("--stale asks for a stale read", async () => {
      for (const line of ["get top", "get --prefix top", "list"]) {
        await printed(`${line} --stale`);
        assert.match(lastUrl, /consistency=stale/, line);
      }
    });

    await t.step("values are cut only on a terminal", async () => {
      for (const line of ["get --prefix app/db/ur", "list app/db/ur --values"]) {
        assert.equal(await printed(line), `app/db/url ${LONG}\\n\n`);
        assert.equal(await printed(line, true), `app/db/url ${LONG.slice(0, 64)}… (101 bytes)\n`);
      }
    });

    await t.step("--json has keys and values in base64 and as text", async () => {
      for (const line of ["get app/name", "get --prefix app/n", "list app/n --values"]) {
        const { key, value, keyText, valueText } = JSON.parse(await printed(`${line} --json`));
        assert.deepEqual(
          [key, value, keyText, valueText],
          [btoa("app/name"), "w6Q=", "app/name", "ä"],
        );
      }
    });
  }));
