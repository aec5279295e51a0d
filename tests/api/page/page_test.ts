import assert from "node:assert/strict";
import { gunzipSync, gzipSync } from "node:zlib";
import { ResponseWriter } from "../../../src/api/http1/response_writer.ts";
import { PageFiles } from "../../../src/api/page/files.ts";
import { EMPTY, latin1Text } from "../../../src/base/mod.ts";
import { Harness, request, statuses } from "../support.ts";

const HTML = "<title>Keva</title>";

function get(name: string, headers: Record<string, string> = {}) {
  const file = { type: "text/html", tag: "abc", gzip64: gzipSync(HTML).toString("base64") };
  const files = new PageFiles(() => Promise.resolve({ "index.html": file }));
  const header = (name: string) => headers[name] ?? null;
  return files.respond({ method: "GET", target: EMPTY, body: EMPTY, header }, name);
}

Deno.test("page: a file is compressed only for clients that take gzip", async () => {
  const compressed = await get("", { "accept-encoding": "br, gzip" });
  assert.equal(compressed.headers["Content-Encoding"], "gzip");
  assert.equal(gunzipSync(compressed.body as Uint8Array).toString(), HTML);
  for (const headers of [{}, { "accept-encoding": "gzip;q=0" }]) {
    const plain = await get("", headers);
    assert.equal(plain.headers["Content-Encoding"], undefined);
    assert.equal(latin1Text(plain.body as Uint8Array), HTML);
  }
});

Deno.test("page: browsers may keep a file, and get 304 while it is the same", async () => {
  const first = await get("");
  const writer = new ResponseWriter();
  writer.write(first, { headOnly: true, connection: null });
  assert.deepEqual(latin1Text(writer.take()).match(/Cache-Control: .*/g), [
    "Cache-Control: no-cache",
  ]);
  assert.equal((await get("", { "if-none-match": first.headers["ETag"] as string })).status, 304);
  assert.equal((await get("", { "if-none-match": 'W/"older"' })).status, 200);
});

Deno.test("page: other names are not found", async () => {
  for (const name of ["app.js", "../index.html", "constructor", "__proto__"]) {
    assert.equal((await get(name)).status, 404);
  }
});

Deno.test("page: browsers are sent to it without a token, and programs are not", async () => {
  const harness = await Harness.start({ authenticated: true });
  const browser = ["Accept: text/html,application/xhtml+xml,*/*;q=0.8"];
  for (const text of [request("GET /", browser), request("GET /ui")]) {
    assert.match(await harness.exchange(text), /^HTTP\/1.1 302 [^]*\r\nLocation: ui\/\r\n/);
  }
  const java = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2";
  for (const types of ["*/*", java]) {
    assert.deepEqual(statuses(await harness.exchange(request("GET /", [`Accept: ${types}`]))), [
      200,
    ]);
  }
  await harness.stop();
});

Deno.test("page: a program that runs from the sources says that it needs the build", async () => {
  const bare = { method: "GET", target: EMPTY, body: EMPTY, header: () => null };
  const { status, body } = await new PageFiles().respond(bare, "");
  assert.equal(status, 501);
  assert.match(String(body), /npm run build/);
});
