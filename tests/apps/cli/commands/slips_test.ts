/** Unset variables, empty input and prefixes without their slash destroy and reveal nothing. */

import assert from "node:assert/strict";
import { ok } from "../../../../src/base/mod.ts";
import type { KevaClient } from "../../../../src/client/mod.ts";
import { nativeDisk } from "../../../../src/server/platform/mod.ts";
import { textOf } from "../../../client/real_client.ts";
import type { Transcript } from "../fake_context.ts";
import { untilRegistered } from "../backup_on_disk.ts";
import { on, withCluster } from "../machines.ts";

type Keva = (line: string, stdin?: string, env?: Record<string, string>) => Promise<Transcript>;

const ITEMS = "shop-billing/key=secret shop/url=live";

/** In a line, `""` is an empty argument and `@empty` an empty file. The editor empties its draft. */
function test(name: string, body: (keva: Keva, client: KevaClient) => Promise<void>): void {
  Deno.test(name, () =>
    withCluster(async (cluster) => {
      const [client, folder] = [cluster.node("n1").client(), await Deno.makeTempDir()];
      await Deno.writeTextFile(`${folder}/empty`, "");
      await client.put("shop-billing/key", "secret");
      await client.put("shop/url", "live");
      const runEditor = (path: string) => Deno.writeTextFile(path, "").then(() => ok(undefined));
      const keva: Keva = (line, stdin = "", env = {}) =>
        on(
          cluster,
          line.split(" ").map((word) => word.replace('""', "").replace("@", `${folder}/`)),
          {
            disk: nativeDisk(),
            stdin,
            env,
            overrides: { stateDirectory: folder, runEditor },
          },
        );
      await body(keva, client).finally(() => Deno.remove(folder, { recursive: true }));
    }));
}

async function itemsOf(client: KevaClient): Promise<string> {
  const items = await Array.fromAsync(client.list({ values: true }));
  return items.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`).join(" ");
}

function deletion(range: Record<string, string>): string {
  return JSON.stringify({ then: [{ op: "delete-range", ...range }] });
}

test("a slip is refused before anything has changed", async (keva, client) => {
  await untilRegistered(client);
  const revision = await client.revision();
  const slips: [line: string, complaint: RegExp, stdin?: string][] = [
    ["put shop/url", /standard input is empty; .*--empty/],
    ['put shop/new ""', /add --empty/],
    ["put shop/url -", /write --file -/, "new"],
    ["export --prefix shop/ --prefix shop-billing/", /only once/],
    ["import --file @empty --file @other", /only once/],
    ["delete shop/url --profile a --profile b", /only once/],
    ["put shop/url", /standard input is empty/, "\n"],
    ['put shop/url ""', /add --empty/],
    ["put shop/url --file @empty", /empty is empty/],
    ["put shop/url new --content-type --json", /--content-type has no value/],
    ['put shop/url new --idempotency-key ""', /--idempotency-key is empty/],
    ["edit shop/url -e localhost:380", /draft is empty.* --empty --endpoints localhost:380/],
    ["import", /has no keys/],
    ["import --format env --prefix shop/", /has no keys/, "# nothing\n"],
    ["import --format env --prefix --dry-run", /--prefix has no value/, "A=1"],
    ['import --format env --prefix ""', /add --all/, "A=1"],
    ['import --format env --prefix "" --prune', /add --all/, "A=1"],
    ["import --format env --prefix shop- --prune", /add --raw-prefix/, "A=1"],
    ["revert shop --to 1h --yes", /for the folder, write shop\//],
    ["txn", /must be a list/, '{"checks": null}'],
    ["delete --prefix shop", /write shop\/ for that folder/],
    ["delete --prefix shop --dry-run", /add --raw-prefix/],
    ["delete --prefix c2hvcA== --key-base64", /add --raw-prefix/],
    ['delete --raw-prefix ""', /add --all/],
    ["revert shop --prefix --to 1h --yes", /add --raw-prefix/],
    ['revert "" --to 1h --yes', /add --all/],
    ['revert shop/ --to 1h --job "" --yes', /--job is empty/],
    ["txn", /add --raw-prefix/, deletion({ prefix: "shop" })],
    ["txn", /"all": true/, deletion({ prefixBase64: "" })],
    ["txn", /start or end/, deletion({ start: "", end: "z" })],
    ["txn", /start or end/, deletion({ start: "shop" })],
    ["quota set shop 1KiB", /add --raw-prefix/],
    ['get --prefix ""', /prefix is empty/],
    ['export ""', /add --all/],
    ["export shop", /write shop\/ for that folder/],
    ["backup print @empty shop", /write shop\/ for that folder/],
    ["export --format env", /add --all/],
    ["export all.jsonl", /put --file before it/],
    ["export ./dump/", /put --file before it/],
    ['run "" -- server', /add --all/],
    ["run shop/ --one-at-a-time turns --ready -- server", /--ready has no value/],
    ["run --register up/a= -- server", /KEY=VALUE/],
    ['elect leader "" -- server', /value is empty/],
  ];
  for (const [line, complaint, stdin] of slips) {
    const { exit, stdout, stderr } = await keva(line, stdin);
    assert.match(stderr, complaint, line);
    assert.deepEqual([exit > 0, stdout], [true, ""], line);
  }
  assert.deepEqual([await client.revision(), await itemsOf(client)], [revision, ITEMS]);
});

test("a delete of a folder without --prefix fails", async (keva) => {
  assert.match((await keva("delete shop/")).stderr, /add --prefix/);
  assert.equal((await keva("delete none/")).exit, 0);
});

test("an export of an emptied folder does not bring its neighbours", async (keva, client) => {
  await keva("export shop/ --file @nightly");
  await client.delete("shop/url");
  assert.match((await keva("export shop --file @nightly")).stderr, /write shop\/ for/);
  await keva("import @nightly");
  assert.equal(await itemsOf(client), ITEMS);
});

test("an export without items replaces no file that has some", async (keva) => {
  assert.equal((await keva("export sohp/ --file @empty")).exit, 0);
  await keva("export shop/ --file @nightly");
  assert.match((await keva("export sohp/ --file @nightly")).stderr, /nightly stays as it is/);
  assert.match((await keva("import @nightly")).stderr, /keva revert shop\//);
});

test("an undo in a shell has the flags of the shell", async (keva) => {
  const { stderr } = await keva("shell --endpoints localhost:380", "delete --prefix shop/\n");
  assert.match(stderr, /keva revert shop\/ .*--endpoints localhost:380/);
});

test("an undo names the cluster that a variable has named", async (keva) => {
  const { stderr } = await keva("delete --prefix shop/", "", { KEVA_ENDPOINTS: "localhost:380" });
  assert.match(stderr, /keva revert shop\/ .*--endpoints localhost:380/);
});

test("raw prefixes and all keys can be asked for, and their undo works", async (keva, client) => {
  const requests: [line: string, left: string, stdin?: string][] = [
    ["delete --raw-prefix shop-", "shop/url=live"],
    ['delete --prefix "" --all', ""],
    ["revert shop- --raw-prefix --to 1h --yes", "shop/url=live"],
    ["import --format env --prefix shop --raw-prefix --prune", "shopA=1", "A=1"],
    ['import --format env --prefix "" --all --prune', "A=1", "A=1"],
  ];
  for (const [line, left, stdin] of requests) {
    const { stderr } = await keva(line, stdin);
    assert.equal(await itemsOf(client), left, stderr);
    await keva(`${/: keva (revert .*)/.exec(stderr)?.[1]} --yes`);
    assert.equal(await itemsOf(client), ITEMS, line);
  }
  assert.match((await keva("export shop --raw-prefix")).stdout, /shop-billing/);
  assert.match((await keva("export shop/u")).stdout, /shop\/url/);
  await keva("txn --raw-prefix", deletion({ prefix: "shop-" }));
  await keva("put shop/url -- -");
  assert.equal(await itemsOf(client), "shop/url=-");
  await keva('put shop/url "" --empty');
  assert.equal(await itemsOf(client), "shop/url=");
});

test(
  "without a terminal, previews and warnings have values only on request",
  async (keva, client) => {
    const { revision } = await client.put("shop/text", "1\nsecret\n");
    await client.put("shop/text", "1\nsecret too\n");
    for (
      const line of [
        "import --format env --prefix shop/ --prune --dry-run",
        `revert shop/ --to ${revision} --dry-run`,
      ]
    ) {
      const { stdout, stderr } = await keva(line, "text=next");
      assert.match(stdout, /^- shop\/text\n\+ shop\/text\n/);
      assert.doesNotMatch(stdout + stderr, /secret|live|next/);
      assert.match((await keva(`${line} --values`, "text=next")).stdout, /secret/);
    }
    assert.doesNotMatch((await keva(`revert shop/ --to ${revision} --yes`)).stdout, /secret/);
    await client.put("shop/pin", "12345678901234567891", { contentType: "application/json" });
    const { stderr } = await keva("export shop/ --format toml --file @out.toml");
    assert.match(stderr, /shop\/pin has a number/);
    assert.doesNotMatch(stderr, /12345/);
  },
);
