/** Every command accepts keys in the form in which commands print them. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { on, withCluster } from "../machines.ts";

const KEYS = [
  `services/production/eu-central-1/payments/instances/${"web-".repeat(20)}1`,
  "größe",
  "two words",
  "two",
  "tab\tand\nline",
  `it's "quoted" \\ here`,
  "-k",
  "--json",
  "$'a'",
  "a=b",
  "red\x1b[31m",
  "admin\u202enimda",
  Uint8Array.of(0, 0xff),
].map((key) => typeof key === "string" ? utf8(key) : key);

Deno.test("every command accepts a key as list prints it", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    for (const key of KEYS) await client.put(key, key);
    const { stdout } = await on(cluster, ["list"]);
    const lines = stdout.trimEnd().split("\n");
    assert.equal(lines.length, KEYS.length);
    for (const line of lines) {
      const json = JSON.parse((await on(cluster, ["get", line, "--json"])).stdout);
      assert.equal(json.key, json.value, line);
      const listed = await on(cluster, ["list", line, "--start", line, "--limit", "1"]);
      assert.equal(listed.stdout, `${line}\n`);
      const exported = JSON.parse(
        (await on(cluster, ["export", line])).stdout.split("\n")[0] ?? "",
      );
      assert.equal(exported.key, exported.value);
      const shell = await on(cluster, ["shell"], { stdin: `get --json -- ${line}\n` });
      // In quotes, every shell would read this key as another one.
      if (line !== "$'$\\'a\\''") assert.equal(JSON.parse(shell.stdout).key, json.key, line);
      assert.equal((await on(cluster, ["put", line, "new"])).exit, 0, line);
      assert.equal((await on(cluster, ["delete", line])).stdout, "deleted\n");
    }
    assert.equal((await on(cluster, ["list"])).stdout, "");
  }));

Deno.test("list prints different lines for different items", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    const items = [["a", "b c"], ["a b", "c"], ["a b c", ""], ["a\tb", "c"], ["$'a", "b' c"]];
    for (const [key = "", value = ""] of items) await client.put(key, value);
    for (const args of [["list", "--values"], ["get", "--prefix", "a"], ["get", "--prefix", "$"]]) {
      const lines = (await on(cluster, args)).stdout.trimEnd().split("\n");
      assert.equal(new Set(lines).size, lines.length, lines.join("\n"));
    }
    assert.equal(
      (await on(cluster, ["list", "a", "--values"])).stdout,
      "a b c\n$'a\\tb' c\n$'a b' c\n$'a b c' \n",
    );
  }));
