/** Directories and buckets as places for backups. */

import assert from "node:assert/strict";
import { openStore } from "../../../../src/storage/backup/mod.ts";
import type { BackupStore } from "../../../../src/storage/backup/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { nativeHash, systemClock } from "../../../../src/server/platform/mod.ts";
import { failure, ObjectStore } from "../../../support/object_store.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { bucket, content, ENDPOINT, type Given, MIB, summary, timed } from "../places.ts";

function directory(): BackupStore {
  const clock = systemClock();
  const disk = new MemoryDisk(clock);
  disk.makeDirectory("/backup");
  return openStore(
    { kind: "path", path: "/backup" },
    {
      ports: { clock, disk, hash: nativeHash() },
      settings: {},
      outside: { web: () => assert.fail("a directory needs no store"), variables: {} },
    },
  );
}

const PLACES: [string, () => BackupStore][] = [
  ["a directory", directory],
  ["a bucket", () => bucket(new ObjectStore("shop"))],
  ["a whole bucket", () => bucket(new ObjectStore("shop"), { where: "s3://shop" })],
];

for (const [place, open] of PLACES) {
  Deno.test(`${place} stores, lists, reads and removes files of any size, and replaces none`, async () => {
    const store = open();
    // Less than a part, exactly one, and several.
    const sizes = [1, 5 * MIB, 11 * MIB + 1];
    for (const size of sizes) {
      const file = await store.write(`f${size}`, content(size));
      const expected = await summary(content(size));
      assert.equal(await summary(file.read()), expected);
      await file.accept();
      assert.equal(await summary(store.read(`f${size}`)), expected);
    }
    assert.deepEqual((await store.list()).sort(), sizes.map((size) => `f${size}`).sort());
    await assert.rejects(store.write("f1", content(5)), /f1 exists already/);
    assert.equal(await summary(store.read("f1")), await summary(content(1)));
    const other = await store.write("other", content(9));
    await other.discard();
    await store.remove("f1");
    await store.remove("missing");
    assert.equal((await store.list()).length, 2);
    await assert.rejects(summary(store.read("other")), /other/);
  });

  Deno.test(`${place} keeps nothing of a file that breaks off`, async () => {
    const store = open();
    async function* broken() {
      yield* content(9 * MIB);
      throw new RangeError("cut");
    }
    await assert.rejects(store.write("f", broken()), RangeError);
    assert.deepEqual(await store.list(), []);
  });
}

Deno.test("requests are repeated with pauses while the store is overloaded or does not answer", async () => {
  const objects = new ObjectStore("shop");
  const clock = new VirtualClock();
  const store = bucket(objects, { clock });
  const faults = [
    () => failure(503, "SlowDown"),
    () => new Response("<html>", { status: 502 }),
    () => failure(200, "InternalError"),
    () => Promise.reject(new TypeError("connection reset")),
  ];
  objects.fault = () => faults.shift()?.();
  const { error, atMs } = await timed(clock, store.list());
  assert.equal(error, undefined);
  assert.ok(atMs >= 8_000, `${atMs}`);

  objects.fault = () => failure(503, "SlowDown");
  const overloaded = await timed(clock, store.list());
  assert.equal(overloaded.error, "store.test:9000 answers with 503 SlowDown: said SlowDown");
});

Deno.test("a store that does not answer is given up after a time", async () => {
  const clock = new VirtualClock();
  const objects = new ObjectStore("shop");
  const store = openStore(
    { kind: "s3", bucket: "shop", key: "" },
    {
      ports: { clock, disk: new MemoryDisk(clock), hash: nativeHash() },
      settings: {},
      outside: {
        variables: objects.variables(ENDPOINT),
        web: (_, { signal }) =>
          new Promise((_, reject) =>
            signal?.addEventListener("abort", () => reject(signal.reason))
          ),
      },
    },
  );
  const { error } = await timed(clock, store.list());
  assert.equal(error, "store.test:9000 cannot be reached: no answer within 60 seconds");
});

Deno.test("a store says in one sentence what is wrong, without the secret key", async () => {
  const objects = new ObjectStore("shop");
  const good = objects.variables(ENDPOINT);
  const cases: [Given, RegExp][] = [
    [
      { variables: { ...good, AWS_ACCESS_KEY_ID: "other" } },
      /refuses the credentials \(InvalidAcc/,
    ],
    [
      { variables: { ...good, AWS_SECRET_ACCESS_KEY: "hidden" } },
      /\(SignatureDoesNotMatch\): check/,
    ],
    [
      { variables: { AWS_ENDPOINT_URL: ENDPOINT } },
      /^there are no credentials .* AWS_ACCESS_KEY_ID/,
    ],
    [{ where: "s3://other/x" }, /^store\.test:9000 has no bucket other: create it/],
    [
      { settings: { credentials: "/none" } },
      /^the credentials for the object storage in \/none cannot be u/,
    ],
  ];
  for (const [given, says] of cases) {
    await assert.rejects(bucket(objects, given).list(), ({ message }: Error) => {
      assert.match(message, says);
      assert.doesNotMatch(message, /hidden|\n/);
      return true;
    });
  }
  const answers: [Response, RegExp][] = [
    [
      failure(403, "AccessDenied"),
      /denies access to the bucket shop: the credentials need .* those of AWS_ACCESS/,
    ],
    [failure(403, "RequestTimeTooSkewed"), /refuses the time of this machine: set its clock/],
    [
      new Response(null, { status: 301, headers: { "x-amz-bucket-region": "eu-west-9" } }),
      /shop is in the region eu-west-9, not us-east-1: set backup\.region/,
    ],
    [failure(403, "SecondLevelDomainForbidden"), /wants the bucket in the host name: set backup/],
    [
      new Response(
        '\n <e:Error xmlns:e="urn:e"><e:Code>Odd</e:Code><e:Message><![CDATA[<a>]]> &amp; b</e:Message></e:Error>',
      ),
      /answers with 200 Odd: <a> & b$/,
    ],
    [new Response("<ListBucketResult><Contents><Key>f</Key>"), /does not answer like S3/],
    [new Response("<html>hello"), /does not answer like S3 object storage/],
    [new Response("no", { status: 404 }), /answers with 404, and not like S3 object storage/],
    [new Response(new Uint8Array(5 * MIB)), /sends more than was asked for/],
  ];
  for (const [answer, says] of answers) {
    objects.fault = () => answer;
    await assert.rejects(bucket(objects).list(), says);
  }
});

Deno.test("a store that sends other parts than those that were asked for is noticed", async () => {
  const objects = new ObjectStore("shop");
  const store = bucket(objects);
  await store.write("f", content(9 * MIB));
  objects.fault = () =>
    new Response(new Uint8Array(5), { status: 206, headers: { "Content-Range": "bytes 0-4/9" } });
  await assert.rejects(
    summary(store.read("f")),
    /sends another part of s3:\/\/shop\/\S.*f than was/,
  );
  objects.fault = () => new Response(new Uint8Array(5));
  await assert.rejects(summary(store.read("f")), /sends another part/);
});

/** A store that answers each request for a list with the next page. Returns the names and queries. */
async function listed(...pages: string[]): Promise<{ names: string[]; queries: string[] }> {
  const objects = new ObjectStore("shop");
  const queries: string[] = [];
  objects.fault = ({ url }) => {
    queries.push(url.replace(/.*prefix=&?/, ""));
    const page = pages.length > 1 ? pages.shift() : pages[0];
    return new Response(`<ListBucketResult xmlns="urn:s3">${page}</ListBucketResult>`);
  };
  return { names: await bucket(objects, { where: "s3://shop" }).list(), queries };
}

const file = (key: string) => `<Contents><Key>${key}</Key></Contents>`;
const token = (text: string) => `<NextContinuationToken>${text}</NextContinuationToken>`;
const truncated = (is: boolean) => `<IsTruncated>${is}</IsTruncated>`;

Deno.test("a list ends at an empty token, and goes on as long as the store has more", async () => {
  for (const end of [token(""), "<NextContinuationToken/>", token("x") + truncated(false)]) {
    assert.deepEqual(await listed(file("a") + end), { names: ["a"], queries: [""] });
  }
  assert.deepEqual(
    await listed(file("a") + token("1&amp;2"), file("b") + truncated(true) + token(""), file("c")),
    { names: ["a", "b", "c"], queries: ["", "continuation-token=1%262", "start-after=b"] },
  );
  await assert.rejects(listed(file("a") + token("same")), /does not continue its list/);
  await assert.rejects(listed(file("a") + truncated(true)), /does not continue its list/);
});

Deno.test("names in a list are decoded as XML, and as a URL if the store says so", async () => {
  const names = async (page: string) => (await listed(page)).names;
  assert.deepEqual(await names(file("a&amp;b&#xFC;+%41") + `<!-- ${file("c")} -->`), ["a&bü+%41"]);
  assert.deepEqual(await names(`${file("a+b%2B%01")}<EncodingType>url</EncodingType>`), [
    "a b+\x01",
  ]);
  const store = bucket(new ObjectStore("shop"));
  await store.write("a&b <c>+.snap", content(1));
  await assert.rejects(store.write("a&b <c>+.snap", content(2)), /exists already/);
});

Deno.test("answers are known by their content, whatever their root element is called", async () => {
  const objects = new ObjectStore("shop");
  const store = bucket(objects);
  objects.fault = async (request) => {
    const answer = await objects.serve(request);
    if (answer.status === 206 || answer.body === null) return answer;
    const text = (await answer.text()).replaceAll(/(?<=<\/?)(\w+Result|Error)\b/g, "Other");
    return new Response(
      text.replace("<EncodingType>", "<IsTruncated>false</IsTruncated>$&"),
      answer,
    );
  };
  assert.deepEqual(await store.list(), []);
  const file = await store.write("f", content(6 * MIB));
  assert.deepEqual(await store.list(), ["f"]);
  await assert.rejects(summary(store.read("g")), /there is no s3:/);
  objects.requests.length = 0;
  await file.discard();
  assert.equal(objects.requests.length, 1, "the finished upload is not aborted");
  // Neither may pass for an empty bucket.
  for (const text of ["<html><p>hello</p></html>", "<ListAllMyBucketsResult/>"]) {
    objects.fault = () => new Response(text);
    await assert.rejects(store.list(), /does not answer like S3/);
  }
});
