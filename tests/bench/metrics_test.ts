/** Reading the metrics of nodes and of the system. */

import assert from "node:assert/strict";
import { growthOf, parseMetrics } from "../../bench/metrics.ts";
import { deviceBytesOf, flushesOf, usageOf } from "../../bench/usage.ts";
import { LINUX, testWith } from "../support/needs.ts";

Deno.test("parseMetrics() reads series with and without labels", () => {
  const text = '# HELP a b.\n# TYPE a counter\na_total 12\nb{le="0.1",x="y z"} 1.5e3\n';
  assert.deepEqual([...parseMetrics(text)], [["a_total", 12], ['b{le="0.1",x="y z"}', 1500]]);
});

Deno.test("growthOf() compares each node, and names missing metrics", () => {
  const before = [parseMetrics("a 1\n"), parseMetrics("a 5\n")];
  const after = [parseMetrics("a 4\n"), parseMetrics("a 5\n")];
  assert.deepEqual(growthOf("a", before, after), [3, 0]);
  assert.throws(() => growthOf("b", before, after), /a node has no metric b/);
});

testWith("the resources of a process are read from /proc", [LINUX], () => {
  const { cpuSeconds, rssBytes, anonymousBytes } = usageOf(Deno.pid);
  assert.ok(cpuSeconds > 0 && rssBytes > anonymousBytes && anonymousBytes > 2 ** 20);
  for (const count of [deviceBytesOf("."), flushesOf(".")]) {
    assert.ok(Number.isNaN(count) || count >= 0, "not every file system has a device");
  }
});
