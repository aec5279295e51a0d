/** The key browser of the web UI in Chromium: its folders, and the drafts of its editor. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { utf8 } from "../../src/base/mod.ts";
import { KevaClient } from "../../src/client/mod.ts";
import { until } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { Visit } from "./browser/visit.ts";
import { type Cluster, clusterTest } from "./support/cluster.ts";

const OPTIONS = { nodes: 1, needs: [BROWSER] };

async function start(cluster: Cluster, keys: readonly (string | Uint8Array)[]) {
  await cluster.start();
  const node = cluster.node("n1");
  const client = new KevaClient({ endpoints: [node.endpoint], timeoutMs: 60_000 });
  await client.txn({ then: keys.map((key) => ({ op: "put", key, value: "stored" })) });
  return { node, client };
}

/** Waits until the list has exactly these rows. */
function lists(visit: Visit, names: readonly string[]): Promise<void> {
  const lines = names.map((name) => name.replace(/[\\[\]$]/g, "\\$&")).join("\n");
  return visit.sees(new RegExp(`^${lines}$`), ".list .rows .key");
}

function row(visit: Visit, name: string) {
  return visit.page.locator(".list .rows a").filter({
    has: visit.page.getByText(name, { exact: true }),
  });
}

clusterTest("web UI: keys are browsed by folders", OPTIONS, async ({ cluster }) => {
  const users = Array.from({ length: 110 }, (_, i) => `${String(i).padStart(3, "0")}/`);
  const { node, client } = await start(cluster, [
    ...["app/db/url", "app/db/", "app/name", "top", "two words/a", "$'x'/b"],
    ...users.map((user) => `users/${user}name`),
    Uint8Array.of(0xff, ...utf8("/c")),
    utf8("deno/shop/\x02a/b\0"),
  ]);
  await using browser = await openBrowser(`${cluster.directory}/profile`);
  const visit = await Visit.open(browser, node, "#/keys");
  const { page } = visit;
  const top = ["$'x'/", "app/", "deno/", "top", "two words/", "users/", "\\xff/"];
  await lists(visit, top);
  await row(visit, "app/").click();
  await row(visit, "db/").click();
  await lists(visit, ["app/db/", "url"]);
  await row(visit, "url").click();
  await visit.sees("app/db/url", ".item h2");
  await page.reload();
  await visit.sees("stored", "pre");
  await visit.sees("All keysapp/db/", ".breadcrumbs");
  await page.goBack();
  await visit.missing("stored");
  await visit.check("folders");
  await page.goBack();
  await lists(visit, ["db/", "name"]);

  await client.put("app/cache/size", "1");
  await client.delete("app/name");
  await lists(visit, ["cache/", "db/"]);
  await until("a change is shown by its name in the folder", async () => {
    await client.put("app/cache/size", "2");
    return (await visit.text(".changes")).includes("putcache/size");
  });
  await visit.button("Flat").click();
  await lists(visit, ["app/cache/size", "app/db/", "app/db/url"]);
  await visit.button("Folders").click();
  await page.getByLabel("Search by prefix").fill("app/d");
  await lists(visit, ["db/"]);

  for (const [folder, key] of [["two words/", "a"], ["$'x'/", "b"], ["\\xff/", "c"]] as const) {
    await visit.link("All keys").click();
    await row(visit, folder).click();
    await lists(visit, [key]);
  }
  await visit.go("#/keys?prefix=deno/shop/");
  await lists(visit, ['["a/b"]']);

  await visit.go("#/keys?prefix=users/");
  for (
    const [from, button] of [
      [0, "Next"],
      [50, "Next"],
      [100, "Previous"],
      [50, "Previous"],
    ] as const
  ) {
    await lists(visit, users.slice(from, from + 50));
    await visit.button(button).click();
  }
  await lists(visit, users.slice(0, 50));
  await visit.close();
  await client.close();
});

clusterTest("web UI: a draft is not dropped without asking", OPTIONS, async ({ cluster }) => {
  const { node, client } = await start(cluster, ["app/a", "app/b", "app/db/url"]);
  await using browser = await openBrowser(`${cluster.directory}/profile`);
  const visit = await Visit.open(browser, node, "#/keys?prefix=app/");
  const { page } = visit;
  const editor = page.locator(".editor textarea");
  const edit = async (name: string): Promise<void> => {
    await row(visit, name).click();
    await visit.sees(`app/${name}`, ".item h2");
    await visit.button("Edit").click();
    await editor.fill("draft");
  };
  const keeps = async (question: string, act: () => Promise<unknown>): Promise<void> => {
    const url = await page.evaluate("location.href");
    assert.equal(await visit.answer("dismiss", act), question, String(act));
    await until("the URL is as before", async () => await page.evaluate("location.href") === url);
    assert.equal(await editor.inputValue(), "draft", String(act));
  };
  const later = (script: string) => () => page.evaluate(`void setTimeout(() => ${script})`);
  const question = "confirm Discard your unsaved changes to app/a?";

  // Any dialog that the test does not answer is a fault, so these steps show when nobody is asked.
  await row(visit, "b").click();
  await visit.button("Edit").click();
  await edit("a");
  await page.getByLabel("Search by prefix").fill("app/a");
  await lists(visit, ["a"]);
  await page.getByLabel("Search by prefix").fill("app/");
  await lists(visit, ["a", "b", "db/"]);
  await row(visit, "a").click();

  const file = { name: "value", mimeType: "text/plain", buffer: Buffer.from("file") };
  await keeps(question, () => row(visit, "b").click());
  await keeps(question, () => row(visit, "db/").click());
  await keeps(question, () => visit.link("All keys").click());
  await keeps(question, () => visit.link("Cluster").click());
  await keeps(question, () => visit.link("Close").click());
  await keeps(question, () => visit.button("New key").click());
  await keeps(question, () => visit.button("Log in").click());
  await keeps(question, () => page.getByLabel("Or a file").setInputFiles(file));
  await keeps(question, later("location.hash = 'code=1'"));
  await keeps(question, later("history.go(-2)"));
  await keeps("beforeunload", later("location.reload()"));
  await keeps("beforeunload", () => page.close({ runBeforeUnload: true }));
  await visit.answer("accept", later("history.back()"));
  await visit.sees("app/b", ".item h2");
  assert.equal(await editor.count(), 0);

  await visit.button("New key").click();
  await page.getByLabel("Key", { exact: true }).fill("app/c");
  await editor.fill("draft");
  await keeps("confirm Discard your unsaved changes to app/c?", later("history.back()"));
  await visit.button("Save").click();
  await visit.sees("draft", "pre");

  const { token } = await client.createToken("ann");
  await visit.button("Log in").click();
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await edit("a");
  await keeps(question, () => visit.button("Log out").click());
  await client.revokeToken("ann");
  await visit.sees("The token is refused");
  await visit.missing("stored");
  assert.equal(await page.locator(".rescued textarea").inputValue(), "draft");
  await visit.check("rescued");
  assert.equal(await visit.answer("dismiss", later("location.reload()")), "beforeunload");
  await visit.button("Discard").click();
  await page.reload();
  await visit.close();
  await client.close();
});

clusterTest(
  "web UI: short values are listed, and edits keep their type",
  OPTIONS,
  async ({ cluster }) => {
    const { node, client } = await start(cluster, ["app/db/url", "app/m/a"]);
    await client.put("app/debug", "False", { contentType: "application/yaml" });
    await client.put("app/long", "x".repeat(201));
    await client.putJson("app/ports", [80, 443]);
    await client.put("app/url", `https://example.com/${"path/".repeat(20)}`);
    await using browser = await openBrowser(`${cluster.directory}/profile`);
    const visit = await Visit.open(browser, node, "#/keys");
    await visit.button("Values").click();
    await row(visit, "app/").click();
    await visit.sees(/^False\n\[80,443\]\nhttps\S+$/, ".short-value");
    await visit.check("values");
    const edit = async (name: string, text: string) => {
      await row(visit, name).click();
      await visit.sees(`app/${name}`, ".item h2");
      await visit.button("Edit").click();
      await visit.page.getByLabel("New value").fill(text);
    };
    await edit("debug", "Flase");
    await visit.button("Save").click();
    await visit.sees("app/debug holds a boolean");
    await visit.button("Save as application/yaml anyway").click();
    await visit.sees("Flase", ".short-value");
    await edit("ports", "[80,\n443,,]");
    await visit.button("Save").click();
    await visit.sees('unexpected "," in line 2, column 5');
    await visit.check("wrong-json");
    await visit.close();
    await client.close();
  },
);
