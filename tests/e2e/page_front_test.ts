/** How a real browser reaches the web page: from a node over TLS, and through `keva ui`. */

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { until } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { allowAll } from "./support/access.ts";
import { BINARY, type Cluster, clusterTest } from "./support/cluster.ts";
import { bytesOf } from "./support/kv.ts";
import { RunningProcess } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

const certificates = await newCertificates("page");
const tls = clientTls(certificates, [certificates.ca]);

const SCRIPT = `<script>sessionStorage.setItem("ran", "yes")</script>`;
const VALUES = {
  "text/html": `<!doctype html>${SCRIPT}`,
  "image/svg+xml": `<svg xmlns="http://www.w3.org/2000/svg">${SCRIPT}</svg>`,
};

async function start(cluster: Cluster): Promise<void> {
  writePair(cluster, "server", certificates.server);
  replaceFile(`${cluster.directory}/ca.pem`, certificates.ca.certificate);
  await cluster.start();
}

clusterTest("page: over TLS it has HTTP/2, and stored values cannot run in its origin", {
  nodes: 1,
  settings: TLS,
  tls,
  needs: [BROWSER],
}, async ({ cluster }) => {
  await start(cluster);
  const { client, userPort } = cluster.node("n1");
  const origin = `https://localhost:${userPort}`;
  await using browser = await openBrowser(`${cluster.directory}/profile`);
  const page = await browser.newPage();
  const session = await browser.newCDPSession(page);
  await session.send("Security.setIgnoreCertificateErrors", { ignore: true });
  await page.goto(origin);
  assert.equal(page.url().split("#")[0], `${origin}/ui/`);
  const protocol = `performance.getEntriesByType("navigation")[0].nextHopProtocol`;
  assert.equal(await page.evaluate(protocol), "h2");
  const watches = `Promise.all(Array.from({ length: 10 }, (_, i) =>
    fetch("/v1/storage/watch?prefix=" + i))).then((all) => (window.watches = all).length)`;
  assert.equal(await page.evaluate(watches), 10);
  assert.equal(await page.evaluate(`fetch("/livez").then(({ status }) => status)`), 200);

  for (const [type, value] of Object.entries(VALUES)) {
    const target = "/v1/storage/key/script";
    await client.request("PUT", target, {
      body: bytesOf(value),
      headers: { "content-type": type },
    });
    const response = await page.goto(origin + target);
    assert.equal(response?.headers()["content-type"], type);
    await page.goto(`${origin}/ui/`);
    assert.equal(await page.evaluate(`sessionStorage.getItem("ran")`), null, type);
  }
});

clusterTest("keva ui: opens the page logged in with a certificate, and outlives a node", {
  settings: `${TLS}[access]\nclients = "authenticated"\n`,
  tls,
  needs: [BROWSER],
}, async ({ cluster }) => {
  await start(cluster);
  await allowAll(cluster, "web");
  writePair(cluster, "web", certificates.web);
  const { directory, nodes } = cluster;
  const opener = `#!/bin/sh\nenv > variables; printf %s "$*" > next; mv next opened\n`;
  Deno.writeTextFileSync(`${directory}/xdg-open`, opener, { mode: 0o755 });
  const endpoints = nodes.map(({ userPort }) => `localhost:${userPort}`).join(",");
  const ui = new RunningProcess(BINARY, {
    args: ["ui", "--cacert", "ca.pem", "--cert", "web.pem", "--key", "web.key"],
    cwd: directory,
    env: { PATH: `${directory}:${Deno.env.get("PATH")}`, DISPLAY: ":9", KEVA_ENDPOINTS: endpoints },
  });
  try {
    await ui.line(/^http:\/\/127\.0\.0\.1:\d+\/ui\/#code=\w+$/);
    const opened = () => Deno.readTextFile(`${directory}/opened`).catch(() => "");
    await until("the browser is opened", async () => await opened() !== "");
    const file = await opened();
    assert.equal((Deno.statSync(file).mode as number) & 0o077, 0);
    assert.doesNotMatch(Deno.readTextFileSync(`${directory}/variables`), /^KEVA_/m);

    await using browser = await openBrowser(`${directory}/profile`);
    const page = await browser.newPage();
    const answering = followStatus(page);
    await page.goto(`file://${file}`, { waitUntil: "commit" });
    await until("the page has the status of n1", () => answering.has("n1"));
    assert.doesNotMatch(page.url(), /code=/);
    await cluster.node("n1").kill();
    await until("the page has the status of n2", () => answering.has("n2"));

    const second = await browser.newPage();
    await second.goto(page.url());
    await second.getByText("Press Enter in the terminal").waitFor();
    assert.equal(await second.getByLabel("Token").count(), 0);

    ui.signal("SIGINT");
    assert.equal((await ui.end()).code, 0);
    assert.throws(() => Deno.statSync(file), Deno.errors.NotFound);
  } finally {
    await ui.kill();
  }
});

/** Collects the nodes that tell the page their status. */
function followStatus(page: Page): Set<string> {
  const nodes = new Set<string>();
  page.on("response", (response) => {
    if (!response.url().includes("/v1/cluster/status") || !response.ok()) return;
    response.json().then(({ answeredBy }) => nodes.add(answeredBy), () => {});
  });
  return nodes;
}
