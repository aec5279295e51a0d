/** Undo in the web UI, in Chromium: the reach of the history, folders, and versions. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/client/mod.ts";
import { until } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { Visit } from "./browser/visit.ts";
import { type Cluster, clusterTest } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";

const OPTIONS = { nodes: 1, needs: [BROWSER] };
const TXN = "**/v1/storage/txn*";
const REVERT = "**/v1/history/revert*";

async function start(cluster: Cluster) {
  await cluster.start();
  const node = cluster.node("n1");
  const client = new KevaClient({ endpoints: [node.endpoint], timeoutMs: 60_000 });
  const put = async (keys: readonly string[], value: string | Uint8Array) => {
    for (let at = 0; at < keys.length; at += 200) {
      await Promise.all(keys.slice(at, at + 200).map((key) => client.put(key, value)));
    }
    return await client.revision();
  };
  const items = async (prefix: string) =>
    (await Array.fromAsync(client.list({ prefix, values: true })))
      .map(({ key, value }) => `${textOf(key).slice(prefix.length)}=${value && textOf(value)}`)
      .join(" ");
  return { node, client, put, items };
}

async function preview(visit: Visit, to: number | string, from?: number): Promise<void> {
  await visit.page.getByLabel("Go back to").fill(`${to}`);
  await visit.page.getByLabel("Undo the changes up to").fill(`${from ?? ""}`);
  await visit.button("Preview").click();
}

clusterTest("web UI: a folder is reverted as previewed", OPTIONS, async ({ cluster }) => {
  const { node, client, put, items } = await start(cluster);
  const good = await put(["app/a", "app/b", "app/c", "app/d"], "good");
  await client.delete("app/d");
  await client.put("app/live", "up", { lease: (await client.grantLease(3_600_000)).id });
  const bad = await put(["app/a", "app/b", "app/c", "app/e", "other"], "bad");
  await put(["app/b"], "later");
  await using browser = await openBrowser(`${cluster.directory}/profile`);
  const visit = await Visit.open(browser, node, "#/keys?prefix=app/");
  await visit.button("Revert…").click();
  await preview(visit, "yesterday");
  await visit.sees('"yesterday" must be a revision');
  await visit.page.evaluate("delete globalThis.Temporal");
  await preview(visit, "2001-03-01 14:02");
  await visit.sees("did not exist before");
  await preview(visit, good, bad);
  await visit.sees(/app\/achange back.*app\/dcreate again.*app\/edelete/, ".revert");
  await visit.sees(/2 keys will be kept.*changed again.*app\/live.*running program/, ".revert");
  await visit.link(/app\/a.*change back/).click();
  await visit.sees("− bad+ good", ".differences");
  await visit.check("revert");
  await put(["app/c"], "later");
  await visit.button("Revert 4 keys").click();
  await visit.sees(/Reverted 3 keys.*Skipped 2 keys.*Kept 1 key/);
  assert.equal(await items("app/"), "a=good b=later c=later d=good live=up");

  await visit.button("Undo this revert…").click();
  await visit.button("Revert 3 keys").click();
  await visit.sees("Reverted 3 keys");
  assert.equal(await items("app/"), "a=bad b=later c=later e=bad live=up");

  await preview(visit, good, bad);
  await visit.sees("will be kept");
  await visit.page.getByLabel("Overwrite keys").check();
  await visit.missing("will be kept");
  await visit.page.getByLabel("Include keys").check();
  await visit.button("Preview").click();
  await visit.button("Revert 6 keys").click();
  await visit.sees("Reverted 6 keys");
  assert.equal(await items(""), "app/a=good app/b=good app/c=good app/d=good other=bad");
  await visit.close();
  await client.close();
});

clusterTest(
  "web UI: a large revert asks for parts, and shows progress",
  OPTIONS,
  async ({ cluster }) => {
    const { node, client, put, items } = await start(cluster);
    const keys = Array.from({ length: 5_100 }, (_, at) => `k${at}`);
    const good = await put(keys, "good");
    await put(keys, "bad");
    await using browser = await openBrowser(`${cluster.directory}/profile`);
    const visit = await Visit.open(browser, node, "#/keys");
    await visit.button("Revert…").click();
    await preview(visit, good);
    await visit.sees("and 4,900 more");
    const seen = Promise.withResolvers<void>();
    let parts = 0;
    await visit.page.route(TXN, async (route) => {
      if (++parts === 2) await seen.promise;
      await route.continue();
    });
    await visit.button("Revert 5,100 keys in parts").click();
    await visit.sees("64 done");
    await visit.check("revert-parts");
    await put(["between"], "others");
    seen.resolve();
    await visit.sees("Reverted 5,100 keys");
    assert.doesNotMatch(await items(""), /bad/);
    await visit.button("Undo this revert…").click();
    await visit.sees("5,100 keys will go back");

    const long = await put(keys.slice(0, 10), new Uint8Array(1_000_000));
    await put(keys.slice(0, 10), "bad");
    await preview(visit, long);
    await visit.button("Revert 10 keys").click();
    let puts = 0;
    await visit.page.route(
      (url) => url.pathname.startsWith("/v1/storage/key/"),
      (route) =>
        route.request().method() !== "PUT" || ++puts !== 9 ? route.continue() : route.fulfill({
          status: 400,
          contentType: "application/problem+json",
          json: { code: "parameterInvalid", detail: "Broken off.", effect: "none" },
        }),
    );
    await visit.button("Revert 10 keys in parts").click();
    await visit.sees("Broken off");
    await visit.button("Revert 10 keys in parts").click();
    await visit.sees("Reverted 2 keys");
    await visit.missing("Undo this revert");
    await visit.close();
    await client.close();
  },
);

clusterTest("web UI: a short history is shown, and each version is restored", {
  ...OPTIONS,
  settings: "[storage]\nhistory_bytes = 4000000\n",
}, async ({ cluster }) => {
  const { node, client, put, items } = await start(cluster);
  const old = await put(["key"], new TextEncoder().encode("old"));
  for (let left = 30; left > 0; left--) await put(["flood"], new Uint8Array(200_000));
  await client.delete("key");
  await put(["key"], "new");
  await using browser = await openBrowser(`${cluster.directory}/profile`);
  const visit = await Visit.open(browser, node);
  await visit.sees(/Historylast \d+ /, ".summary");
  await visit.sees("the history of n1 reaches back only");
  await visit.check("history-short");

  await visit.go(`#/keys?key=key&at=${old}`);
  await visit.page.route(REVERT, (route) => put(["key"], "busy").then(() => route.continue()), {
    times: 2,
  });
  await visit.button("Restore").click();
  await visit.button("Restore anyway").click();
  await visit.missing("as it was at revision");
  assert.equal(await items("key"), "=old");
  // Restore expects the revision of the facts, which the page reads apart from the history.
  const revision = (await client.get("key"))?.revision;
  await visit.sees(RegExp(`Revision${revision}Writes`), ".item .facts");
  await visit.sees(`revision ${revision}`, ".history");
  await visit.page.locator(".history .delete").click();
  await visit.button("Restore by deleting").click();
  await until("the key is gone", async () => await items("key") === "");

  const many = Array.from({ length: 5_100 }, (_, at) => `many/${at}`);
  const good = await put(many, "good");
  await put(many, new Uint8Array(600));
  await visit.go("#/keys?prefix=many/");
  await visit.button("Revert…").click();
  await preview(visit, good);
  await visit.button("Revert 5,100 keys in parts").click();
  await visit.sees("Reverted 5,100 keys");
  assert.equal((await items("many/")).match(/=good/g)?.length, 5_100);
  await visit.close();
  await client.close();
});
