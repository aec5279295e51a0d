/** `keva quota`, `keva token create --quota` and `keva usage`. */

import assert from "node:assert/strict";
import { parseByteSize } from "../../../../src/apps/cli/io/options.ts";
import { fakeCluster, problem } from "../../../client/fake_cluster.ts";
import { clientOf } from "../../../client/real_client.ts";
import { clusterOf } from "../../../model/diagnosis/support.ts";
import { keva } from "../fake_context.ts";
import { laptopTest, on, withCluster } from "../machines.ts";

Deno.test("sizes are read as people write them", () => {
  const sizes = { "0": 0, "500 B": 500, "2k": 2_048, "2kB": 2_000, "1.5Mi": 1.5 * 2 ** 20 };
  for (const [text, bytes] of Object.entries({ ...sizes, " 2 GB": 2e9, "1tib": 2 ** 40 })) {
    assert.equal(parseByteSize(text), bytes, text);
  }
  for (const text of ["", "MiB", "-1", "1.5", "5iB", "1,000", "1e3", "9999999TiB"]) {
    assert.throws(() => parseByteSize(text), /a size such as/, text);
  }
});

Deno.test("wrong arguments for quotas are refused before anything is sent", async () => {
  const complaints = {
    "quota set  1MiB": /the prefix is empty/,
    "quota set app/* 1MiB": /remove the \*/,
    "quota remove zz --key-hex": /not valid hexadecimal/,
    "token create ci --quota 1MiB": /--quota needs --prefix/,
  };
  for (const [line, complaint] of Object.entries(complaints)) {
    const { exit, stderr } = await keva(line.split(" "));
    assert.equal(exit, 2, line);
    assert.match(stderr, complaint);
  }
});

Deno.test("quota sets, lists and removes prefixes of text, of bytes, and all keys", () =>
  withCluster(async (cluster) => {
    const run = async (line: string) => {
      const { stdout, stderr } = await on(cluster, line.split(" "));
      return (stdout + stderr).replace(/ +/g, " ");
    };
    assert.equal(await run("quota list"), "No prefix has a quota.\n");
    await run("put a&b/1 x");
    assert.equal(await run("quota set * 1GiB"), "set the quota of all keys to 1 GiB\n");
    await run("quota set a&b/ 2KiB");
    await run("quota set ff00 0 --key-hex --raw-prefix");
    assert.match(
      await run("quota list"),
      /^PREFIX USED QUOTA\n'\*' (\d+ \w+) 1 GiB\n'a&b\/' \1 2 KiB\n\/wA= \(base64\) 0 \w+ 0 \w+\n$/,
    );
    await assert.rejects(clientOf(cluster).put(Uint8Array.of(0xff, 0, 1), ""), {
      code: "quotaExceeded",
      effect: "none",
      message: /quota of the prefix .*xff.*, which has 0 of its 0 bytes/,
    });
    assert.equal(await run("quota remove *"), "removed the quota of all keys\n");
    await run("quota remove /wA= --key-base64");
    assert.deepEqual((await clientOf(cluster).quotas()).map(({ prefix }) => prefix), ["a&b/"]);
    assert.match(await run("quota remove b/"), /^keva: There is no quota for the prefix b\//);
  }));

Deno.test("setQuota() is repeated if its answer was lost", () =>
  withCluster(async (cluster) => {
    let lost = 0;
    const client = clientOf(cluster, async (_, send) => {
      const response = await send();
      if (!response.ok || lost++ > 0) return response;
      await response.body?.cancel();
      throw new TypeError("connection reset");
    });
    await client.setQuota("a/", 5);
    assert.deepEqual(await client.quotas(), [{ prefix: "a/", quotaBytes: 5, usedBytes: 0 }]);
  }));

laptopTest(
  "a tenant fills its quota; usage and the doctor show it",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    await laptop.ok("token create ci --prefix a/ --prefix b/ --quota 1KiB -o ci".split(" "));
    const other = "token create other --prefix b/ --quota 2KiB".split(" ");
    assert.match(await laptop.fails(other), /another quota for the prefix b\/ already/);
    const asTenant = (line: string) => [...line.split(" "), "--token-file", "ci"];
    await laptop.ok(asTenant(`put a/1 ${"x".repeat(850)}`));
    const more = asTenant(`put a/2 ${"x".repeat(200)}`);
    assert.match(
      await laptop.fails(more),
      /quota of the prefix a\/, which has 9\d\d of its 1024 bytes/,
    );
    await laptop.ok(asTenant(`put b/2 ${"x".repeat(200)}`));
    for (const line of ["quota set a/ 1GiB", "quota remove a/", "quota list", "usage"]) {
      assert.match(await laptop.fails(asTenant(line)), /the permission "(admin|inspect)"/);
    }
    await laptop.ok(asTenant("lease grant 3600"));
    const usage = await laptop.ok(["usage"]);
    assert.match(usage, /\nall +leases +1 +100000 +0 +0 +ci: 1\n/);
    assert.match(usage, /\nAll items take [^\n]+\nTheir keys take \d+ B\.\n/);
    assert.match(usage, /\n\nPREFIX +USED +QUOTA\na\/ .* 1 KiB\nb\/ .* 1 KiB$/);
    const { stdout } = await laptop.keva(["doctor"]);
    const [, command = ""] = /the prefix a\/ takes[^]*? keva (quota set a\/ \S+)/.exec(stdout) ??
      [];
    await laptop.ok(command.split(" "));
    await laptop.ok(more);
  },
);

Deno.test("usage shows what it can get, and names what is left out", async () => {
  const largest = [{ caller: "\x1b[2J", used: 2_048 }, { address: "10.0.0.9", used: 1_024 }];
  const bodies = { name: "bodies", used: 4_096, max: 8_192, refusals: 7, users: 4, largest };
  const unused = { name: "watches", used: 0, max: 9, refusals: 0, users: 0, largest: [] };
  const status = Response.json(clusterOf({ n2: { pools: [bodies, unused] }, n3: null }));
  const cluster = fakeCluster(status, problem(404, { code: "routeUnknown", detail: "No route." }));
  const { exit, stdout, stderr } = await keva(["usage"], { cluster });
  assert.equal(exit, 1);
  assert.match(
    stdout,
    /^NODE .*\nn2 +bodies +4 KiB +8 KiB +0 +7 +\\\S+: 2 KiB, the address 10.0.0.9: 1 KiB, 2 more\n$/,
  );
  assert.match(
    stderr,
    /n1 has not reported.*\n.*n3 does not answer\n.*quotas of prefixes are left out/,
  );
});
