/** The web page in Chromium: with faults of the cluster, other writers, and bad data. */

import assert from "node:assert/strict";
import type { BrowserContext } from "playwright-core";
import { utf8 } from "../../src/base/mod.ts";
import { KevaClient } from "../../src/client/mod.ts";
import { testWith } from "../support/needs.ts";
import { pause, until } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { Visit } from "./browser/visit.ts";
import { type Cluster, type Node, withCluster } from "./support/cluster.ts";
import { keysFor } from "./support/keys.ts";
import { textOf } from "./support/kv.ts";
import { member } from "./support/members.ts";

const MIB = 2 ** 20;
const LARGE_VALUES = `[limits]\nvalue_bytes_max = ${8 * MIB}\n`;
const AUTHENTICATED =
  '[access]\nclients = "authenticated"\n[keys]\nauthorized_keys = "authorized.keys"\n';
const MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>";
const TIMEOUT_MS = 60_000;

type Stage = {
  readonly browser: BrowserContext;
  readonly cluster: Cluster;
  readonly client: KevaClient;
  readonly n1: Node;
};

testWith("page: in Chromium", [BROWSER], async (t) => {
  const profile = await Deno.makeTempDir({ prefix: "keva-page-" });
  const browser = await openBrowser(profile);
  try {
    await withCluster({ settings: LARGE_VALUES }, async ({ cluster }) => {
      await cluster.start();
      const client = clientOf(cluster.nodes);
      const stage = { browser, cluster, client, n1: cluster.node("n1") };
      await t.step("keys are searched, paged and followed", () => browsing(stage));
      await t.step("a version is restored, unless its key has changed", () => restoring(stage));
      await t.step("an edit never overwrites another one unnoticed", () => editing(stage));
      await t.step("an edit changes nothing else unnoticed", () => sideEffects(stage));
      await t.step("bad keys and values are shown as text, and kept exactly", () => badData(stage));
      await t.step("leases and locks are shown", () => locks(stage));
      await t.step("ten tabs work over HTTP/1.1, and a hidden one is silent", () => tabs(stage));
      await t.step(
        "a killed leader, a lost quorum, and the death of its node",
        () => faults(stage),
      );
      await t.step("a node joins", () => joining(stage));
      await t.step("its node receives a snapshot", () => catchingUp(stage));
      await client.close();
    });
    await withCluster({ nodes: 1, settings: AUTHENTICATED }, async ({ cluster }) => {
      await keysFor(cluster);
      await cluster.start();
      const n1 = cluster.node("n1");
      const client = clientOf([n1], Deno.readTextFileSync(`${n1.data}/operator.token`).trim());
      const stage = { browser, cluster, client, n1 };
      await t.step("a token for a prefix works until it is revoked", () => tokens(stage));
      await t.step("only what the caller may do is offered", () => offers(stage));
      await client.close();
    });
  } finally {
    await browser.close();
    await Deno.remove(profile, { recursive: true });
  }
});

function clientOf(nodes: readonly Node[], token?: string): KevaClient {
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  return new KevaClient({ endpoints, timeoutMs: TIMEOUT_MS, ...token && { token } });
}

async function valueOf(client: KevaClient, key: string): Promise<string | undefined> {
  const item = await client.get(key);
  return item === null ? undefined : textOf(item.value);
}

async function browsing({ browser, client, n1 }: Stage): Promise<void> {
  const users = Array.from({ length: 120 }, (_, i) => `users/${String(i).padStart(3, "0")}`);
  const fill = () => client.txn({ then: users.map((key) => ({ op: "put", key, value: key })) });
  await fill();
  await client.putJson("config/web", { replicas: 2 });
  const visit = await Visit.open(browser, n1, "#/keys?flat=1");
  const { page } = visit;
  await page.getByLabel("Search by prefix").fill("users/");
  await visit.missing("config/web", ".list");
  await visit.sees(/users\/000.*users\/049/, ".list");
  await visit.button("Next").click();
  await visit.sees("users/050", ".list");
  await visit.button("Next").click();
  await visit.sees("users/119", ".list");
  await visit.button("Previous").click();
  await visit.sees(/users\/050.*users\/099/, ".list");

  await visit.go("#/keys?flat=1");
  await visit.link("config/web").press("Enter");
  await visit.sees('"replicas": 2', "pre");
  await watching(visit, client, "config/ping");
  const json = '{"replicas":3,"id":12345678901234567890,"regions":["eu","us"]}';
  await client.put("config/web", json, { contentType: "application/json" });
  await visit.sees('"id": 12345678901234567890', "pre");
  await visit.sees(json, ".changes");
  await visit.sees(/− +"replicas": 2\+ +"replicas": 3,/, ".differences");
  await visit.check("keys");
  await page.locator(".history li a").nth(1).click();
  await visit.sees('"replicas": 2', ".value pre");
  await visit.sees("as it was at revision");

  await client.delete("users/007");
  await visit.link(/delete.*users\/007/).click();
  await visit.sees("It does not exist now");
  await visit.button("Restore").click();
  await until("it is restored", async () => await valueOf(client, "users/007") === "users/007");

  await until("a flood of changes leaves a marked gap", async () => {
    await Promise.all([fill(), fill(), fill()]);
    return (await visit.text(".changes")).includes("Too many to show all");
  });
  await visit.sees("Changes may be missing here", ".changes");
  assert.ok(await page.locator(".changes li").count() <= 50);
  await visit.close();
}

async function restoring({ browser, client, n1 }: Stage): Promise<void> {
  const lines = Array.from({ length: 12 }, (_, at) => `setting${at}: ${at}\n`).join("");
  const { id: lease } = await client.grantLease(3_600_000);
  await client.put("undo/leased", "held", { lease });
  await client.revokeLease(lease);
  await client.put("undo/app.yaml", lines, { contentType: "text/yaml" });
  await client.put("undo/app.yaml", lines.replace(": 6", `: ${MARKUP}\x1b`));
  const visit = await Visit.open(browser, n1, "#/keys?prefix=undo/");
  const versions = visit.page.locator(".history li a");
  await visit.sees(/delete.*leased.*lease ended/, ".changes");
  await visit.link(/delete.*leased/).click();
  await visit.button("Restore").click();
  await visit.sees("Not restored: the lease of this version has ended.");

  await visit.go("#/keys?prefix=undo/&key=undo/app.yaml");
  await visit.sees(`− setting6: 6+ setting6: ${MARKUP}\\x1b`, ".differences");
  await versions.nth(1).click();
  await visit.sees(/Restore would change.*4 unchanged lines.*\+ setting6: 6/, ".differences");
  await visit.check("restore");
  // Another client writes while the request is on its way.
  await visit.page.route("**/v1/history/revert*", async (route) => {
    await client.put("undo/app.yaml", "newer");
    await route.continue();
  }, { times: 1 });
  await visit.button("Restore").click();
  await visit.sees("Not restored: this key has changed meanwhile.");
  await visit.sees("− newer", ".differences");
  await visit.button("Restore").click();
  await visit.missing("as it was at revision");
  const restored = await client.get("undo/app.yaml");
  assert.deepEqual(
    [restored && textOf(restored.value), restored?.contentType],
    [lines, "text/yaml"],
  );
  await visit.close();
}

/** Waits until the page's watch has begun. */
async function watching(visit: Visit, client: KevaClient, key: string): Promise<void> {
  await until("a change is shown", async () => {
    await client.put(key, "ping");
    await pause(300);
    return (await visit.text(".changes")).includes(key);
  });
}

async function editing({ browser, client, n1 }: Stage): Promise<void> {
  const { id: lease } = await client.grantLease(3_600_000);
  await client.put("motd", "first", { lease, contentType: "text/markdown" });
  const visit = await Visit.open(browser, n1, "#/keys?key=motd");
  const { keyboard } = visit.page;
  await visit.sees("first", "pre");
  await visit.button("Edit").press("Enter");
  await visit.page.locator("textarea:focus").fill("mine");
  await client.put("motd", "theirs", { lease, contentType: "text/markdown" });
  await visit.sees("theirs", "pre");
  await visit.button("Save").click();
  await visit.sees("Not saved: this key has changed meanwhile.");
  assert.equal(await valueOf(client, "motd"), "theirs");
  await visit.check("conflict");
  await visit.button(/^Overwrite revision/).click();
  await visit.sees("mine", "pre");
  const item = await client.get("motd");
  assert.deepEqual([item?.lease, item?.contentType], [lease, "text/markdown"]);

  await visit.button("Delete").click();
  await client.put("motd", "newer");
  await visit.sees("newer", "pre");
  await visit.button(/^Delete revision/).click();
  await visit.sees("Not deleted");
  await visit.button("Cancel").click();

  await visit.button("New key").click();
  await visit.page.locator(".editor input:focus").fill("motd");
  await keyboard.press("Enter");
  await visit.sees("Not saved: this key exists already.");
  assert.equal(await valueOf(client, "motd"), "newer");
  await visit.button("Cancel").click();
  await visit.sees("newer", "pre");
  await visit.button("Delete").click();
  await visit.button(/^Delete revision/).click();
  await visit.sees("This key does not exist.");
  assert.equal(await valueOf(client, "motd"), undefined);
  await client.revokeLease(lease);
  await visit.close();
}

async function sideEffects({ browser, client, n1 }: Stage): Promise<void> {
  const { id: lease } = await client.grantLease(3_600_000);
  await client.put("plain", "first", { lease, contentType: "" });
  const visit = await Visit.open(browser, n1, "#/keys?key=plain");
  const save = async (text: string): Promise<void> => {
    await visit.button("Edit").click();
    await visit.page.locator("textarea").fill(text);
    await visit.button("Save").click();
  };
  await save("second");
  await visit.sees("second", "pre");
  const [item] = await Array.fromAsync(client.list({ prefix: "plain" }));
  assert.equal(item?.contentType, "");

  // The node stores the value, and a proxy loses its answer.
  await visit.page.route("**/key/plain*", async (route) => {
    if (route.request().method() !== "PUT") return await route.continue();
    await client.put("plain", "third", { lease });
    await route.fulfill({ status: 404 });
  });
  await save("third");
  await visit.sees("The change may have happened");
  await visit.sees("That may have been your earlier attempt.");
  await visit.missing(/idempotency|If you save it now/);

  await client.revokeLease(lease);
  await visit.sees("If you save it now, it stays until it is deleted.");

  await visit.button("Cancel").click();
  await client.put("plain", "last");
  await visit.sees("last", "pre");
  await visit.button("Delete").click();
  await client.delete("plain");
  await visit.button(/^Delete revision/).click();
  await visit.sees("This key is gone already.");
  await visit.close();
}

async function badData({ browser, client, n1 }: Stage): Promise<void> {
  const binary = Uint8Array.of(...utf8("bad/"), 0xff, 0x00);
  const large = new Uint8Array(8 * MIB).fill(0x78);
  large.set(utf8("the end"), large.length - 7);
  const visit = await Visit.open(browser, n1, "#/keys?prefix=bad/&flat=1");
  await watching(visit, client, "bad/ping");
  await client.put(`bad/${MARKUP}`, MARKUP, { contentType: "text/html" });
  await client.put("bad/\x1b[2J\n\u202e", "one\r\ntwo\x07\u202e");
  await client.put(binary, Uint8Array.of(0xc3, 0x28, 0xfe));
  await client.put(`bad/${"w".repeat(4_092)}`, "longest");
  await visit.sees(MARKUP, ".changes");
  await client.put("bad/large", large);
  const open = (name: string) => visit.page.locator(".list a", { hasText: name }).click();

  await open(MARKUP);
  await visit.sees(MARKUP, "pre");
  await visit.sees(MARKUP, ".item h2");
  assert.equal(await visit.page.locator("main img, main script").count(), 0);
  await open("bad/\\x1b[2J\\n\\xe2\\x80\\xae");
  await visit.sees("two\\x07\\xe2\\x80\\xae", "pre");
  await visit.button("Edit").click();
  await visit.button("Save").click();
  await visit.sees("Writes2", ".item");
  assert.equal(await valueOf(client, "bad/\x1b[2J\n\u202e"), "one\r\ntwo\x07\u202e");
  await open("bad/www");
  await visit.sees("longest", "pre");

  await open("bad/\\xff\\x00");
  await visit.sees("c3 28 fe", "pre");
  await visit.button("Edit").click();
  await visit.page.locator("textarea").fill("c3 28 00");
  await visit.button("Save").click();
  await visit.sees("c3 28 00", "pre");
  assert.equal(((await client.get(binary))?.value as Uint8Array).toHex(), "c32800");
  await visit.check("bad-data");

  await open("bad/large");
  await visit.sees("8 MiB", ".item");
  await visit.button("Previous part").click();
  await visit.sees("the end", "pre");
  assert.ok((await visit.text("pre")).length < 10_000);
  assert.equal(visit.requests.filter((url) => url.includes("/key/bad%2Flarge")).length, 1);
  await visit.close();
  await client.delete("bad/large");
}

async function locks({ browser, client, n1 }: Stage): Promise<void> {
  const ttlMs = 600_000;
  const lock = await client.lock("jobs/nightly", { ttlMs });
  const queued = Promise.withResolvers();
  const next = client.lock("jobs/nightly", { ttlMs, onWait: queued.resolve });
  await queued.promise;
  const visit = await Visit.open(browser, n1, "#/leases");
  await visit.sees("2 leases");
  await visit.sees(`jobs/nightly${lock.lease}${lock.fencingToken}1`, ".locks");
  await visit.check("leases");
  await lock.release();
  const { lease, fencingToken } = await next;
  await visit.button("Read again").click();
  await visit.sees(`jobs/nightly${lease}${fencingToken}0`, ".locks");
  await (await next).release();
  await visit.close();
}

async function tabs({ browser, client, n1 }: Stage): Promise<void> {
  await client.put("tabs/a", "before");
  const visits: Visit[] = [];
  while (visits.length < 10) {
    visits.push(await Visit.open(browser, n1, "#/keys?prefix=tabs/&flat=1&key=tabs/a"));
    await visits.at(-1)?.sees("before", "pre");
  }
  await client.put("tabs/a", "after");
  for (const visit of visits) await visit.sees("after", "pre");
  const [first, second] = visits as [Visit, Visit];
  await first.button("Follow here").click();
  await watching(first, client, "tabs/ping");

  // Without a window, Chromium hides no tab.
  const setHidden = (isHidden: boolean) =>
    second.page.evaluate(
      `Object.defineProperty(document, "hidden", { value: ${isHidden}, configurable: true });
       document.dispatchEvent(new Event("visibilitychange"));
       new Promise((resolve) => setTimeout(resolve, 300))`,
    );
  await setHidden(true);
  const [sent, polled] = [second.requests.length, first.requests.length];
  await client.put("tabs/a", "unseen");
  await until(
    "another tab has polled twice",
    () => first.requests.slice(polled).filter((url) => url.endsWith("/status")).length >= 2,
  );
  assert.deepEqual(second.requests.slice(sent), []);
  await setHidden(false);
  await second.sees("unseen", "pre");
  for (const visit of visits) await visit.close();
}

async function faults({ browser, cluster, client }: Stage): Promise<void> {
  await client.put("state", "known");
  const leader = await cluster.settledOnLeader();
  const [own, other] = await cluster.followers() as [Node, Node];
  const overview = await Visit.open(browser, own);
  const keys = await Visit.open(browser, own, "#/keys?key=state");
  await overview.sees(`${leader.name}leader`, ".picture");
  await overview.sees("Tolerates the failure of 1 node");
  await overview.sees(/Reads per secondall[\d.]*[1-9]/, ".plot");
  await overview.check("healthy");

  await leader.kill();
  await overview.sees(`${leader.name}unreachable`, ".picture");
  await overview.sees(new RegExp(`(${own.name}|${other.name})leader`), ".picture");
  await overview.sees(leader.name, ".findings");
  await overview.sees("Tolerates no failure");
  await overview.check("leader-killed");
  await keys.missing("Not current");
  await keys.sees("known", "pre");

  await other.kill();
  await overview.sees("No leader", ".banner");
  await overview.check("no-quorum");
  await keys.sees(/Not current: \d+ s old/, ".item");
  assert.ok(await keys.button("Edit").isDisabled());
  await keys.button("Show stale data").click();
  await keys.sees("stale reads", ".banner");
  await keys.sees("Stale read", ".item");
  await keys.sees("known", "pre");
  assert.ok(await keys.button("Edit").isDisabled());
  await keys.check("stale");

  own.freeze();
  await overview.sees(`${own.name} does not answer`, ".banner");
  await own.kill();
  await keys.sees(`${own.name} does not answer`, ".banner");
  await overview.sees("Not current", ".verdict");
  const link = overview.page.locator(".banner a", { hasText: other.name });
  assert.equal(await link.getAttribute("href"), `http://${other.endpoint}/ui/`);
  await overview.check("node-dead");

  await cluster.start();
  await client.put("state", "recovered");
  await keys.sees("recovered", "pre");
  await keys.missing(/Not current|Stale read|does not answer/);
  await overview.missing(/Not current|unreachable|does not answer/);
  await overview.close();
  await keys.close();
}

async function joining({ browser, cluster, n1 }: Stage): Promise<void> {
  await cluster.start();
  const visit = await Visit.open(browser, n1);
  await visit.sees("n3", ".picture");
  cluster.newcomer("n4").join(await member(cluster, n1, "invite", "n4"));
  await visit.sees(/n4(follower|learner)/, ".picture");
  await visit.check("joined");
  await visit.close();
}

/** A transfer on loopback ends before the page sees it, so the status is changed on its way. */
async function catchingUp({ browser, cluster, client }: Stage): Promise<void> {
  const [own] = await cluster.followers() as [Node];
  const visit = await Visit.open(browser, own);
  const status = await client.status();
  const incomingSnapshot = { receivedBytes: MIB, sizeBytes: 100 * MIB };
  const members = status.members.map((one) =>
    one.id === own.name ? { ...one, status: { ...one.status, incomingSnapshot } } : one
  );
  const json = { ...status, members, answeredBy: own.name };
  await visit.page.route("**/v1/cluster/status", (route) => route.fulfill({ json }));
  await visit.sees(`${own.name} is catching up`, ".banner");
  await visit.check("catching-up");
  await visit.page.unroute("**/v1/cluster/status");
  await visit.missing("is catching up");
  await visit.close();
}

async function offers({ browser, client, n1 }: Stage): Promise<void> {
  const { token } = await client.createToken("mine", [], { prefixes: ["mine/"] });
  const { revision } = await client.put("theirs/a", "first");
  await client.put("theirs/a", "second");
  await client.addPolicy("p, mine, theirs/, read");
  const visit = await Visit.open(browser, n1, "#/keys?prefix=mine/");
  await visit.page.getByLabel("Token").fill(token);
  await visit.page.keyboard.press("Enter");
  await visit.sees("Revert…\nNew key", "button");
  await visit.go("#/keys");
  await visit.sees("Values\nNew key", "button");
  await visit.sees("You may read only a part", ".list");
  await visit.go("#/keys?prefix=hidden/");
  await visit.sees('the permission "read"', ".list");
  await visit.sees("You may not watch these keys", ".changes");
  const lock = await client.lock("hidden/lock");
  await visit.go("#/leases");
  await visit.sees("Locks whose keys you may not read are left out", ".locks");
  await visit.check("leases-hidden");
  await lock.release();
  for (const [at, value] of [["", "second"], [`&at=${revision}`, "first"]] as const) {
    await visit.go(`#/keys?prefix=theirs/&key=theirs/a${at}`);
    await visit.sees(value, ".value pre");
    assert.doesNotMatch(await visit.text("button"), /Revert|New key|Restore|Edit|Delete|Pause/);
  }
  await visit.close();
}

async function tokens({ browser, client, n1 }: Stage): Promise<void> {
  await client.put("app/a", "visible");
  await client.put("other", "hidden");
  const { token } = await client.createToken("app", [], { prefixes: ["app/"] });
  const visit = await Visit.open(browser, n1);
  const logIn = async (text: string): Promise<void> => {
    await visit.page.getByLabel("Token").fill(text);
    await visit.page.keyboard.press("Enter");
  };
  await logIn("wrong");
  await visit.sees("The token is refused");
  await visit.check("login");
  await logIn(token);
  await visit.sees("the permission inspect");
  await visit.go("#/keys?flat=1&key=app/a");
  await visit.page.reload();
  await visit.sees("visible", "pre");
  await visit.sees("app/a", ".list");
  assert.doesNotMatch(await visit.text(".list"), /other/);
  await watching(visit, client, "app/ping");
  await clientOf([n1], token).put("app/a", "visible again");
  await visit.sees(/putapp\d+ B/, ".history");
  await visit.sees("visible againapp", ".changes");
  assert.equal(await visit.page.evaluate("localStorage.length + document.cookie.length"), 0);

  await client.revokeToken("app");
  await visit.sees("The token is refused");
  assert.doesNotMatch(await visit.text(), /visible|app\/a/);
  assert.ok(!(await visit.page.evaluate<string>("JSON.stringify(sessionStorage)")).includes(token));
  assert.deepEqual(visit.requests.filter((url) => url.includes(token)), []);
  await visit.close();
}
