/** keva watch with prepared responses. */

import assert from "node:assert/strict";
import { run } from "../../../../src/apps/cli/mod.ts";
import { fakeCluster, problem, withoutMembers } from "../../../client/fake_cluster.ts";
import { eventStream, mark, put } from "../../../client/fake_events.ts";
import { keva, world } from "../fake_context.ts";

const EVENTS = [
  put("a\n", 3),
  mark("synced", 5),
  put("b", 6, "6.0"),
  'event: delete\nid: 7.0\ndata: {"keyBase64":"/w==","revision":7}\n\n',
  mark("progress", 8),
  mark("reset", 9),
];

/** Runs the command until the last event was printed, and then presses Ctrl-C. */
async function watched(args: string[], last: string, pieces: readonly string[] = EVENTS) {
  const cluster = withoutMembers(fakeCluster(eventStream(pieces), "hang"));
  const given = world({ args: ["watch", ...args], cluster });
  const ended = run(given.context);
  await given.untilWritten(last);
  given.raise("SIGINT");
  return { exit: await ended, stdout: given.stdout(), calls: cluster.calls };
}

Deno.test("watch prints a line for each change, with control characters escaped", async () => {
  const { exit, stdout, calls } = await watched(["a/", "--initial"], "reset");
  assert.equal(exit, 0);
  assert.equal(
    stdout,
    ["3 put $'a\\n' v3", "5 synced", "6 put b v6", `7 delete "$'\\xff'"`, "9 reset", ""].join("\n"),
  );
  assert.equal(calls[0]?.url, "http://localhost:380/v1/storage/watch?prefix64=YS8&initial=true");
});

Deno.test("watch clips no value that goes into a file", async () => {
  const value = "x".repeat(200);
  const event = put("a", 3).replace(btoa("v3"), btoa(value)).replace('"v3"', `"${value}"`);
  const { stdout, calls } = await watched(["a"], "reset", [event, mark("reset", 9)]);
  assert.equal(stdout, `3 put a ${value}\n9 reset\n`);
  assert.match(calls[0]?.url ?? "", /prefix64=YQ/);
});

Deno.test("watch --json prints all fields", async () => {
  const { stdout } = await watched(["--json"], "reset");
  const put = { kind: "put", contentType: "text/plain" };
  assert.deepEqual(stdout.trim().split("\n").map((line) => JSON.parse(line)), [
    { ...put, key: "YQo=", value: "djM=", revision: 3, keyText: "a\n", valueText: "v3" },
    { kind: "synced", revision: 5, id: "5" },
    { ...put, key: "Yg==", value: "djY=", revision: 6, id: "6.0", keyText: "b", valueText: "v6" },
    { kind: "delete", key: "/w==", revision: 7, id: "7.0" },
    { kind: "progress", revision: 8, id: "8" },
    { kind: "reset", revision: 9, id: "9" },
  ]);
});

Deno.test("watch sends its options to the node", async () => {
  for (const [args, id] of [[["--from", "7"], "6"], [["--after", "6.0"], "6.0"]] as const) {
    const { calls } = await watched([...args], "b", [put("b", 8, "8.0")]);
    assert.equal(calls[0]?.headers.get("last-event-id"), id);
  }
  for (const args of [["--from", "0"], ["--from", "x"], ["--from", "1", "--after", "1"]]) {
    assert.equal((await keva(["watch", ...args])).exit, 2);
  }
});

Deno.test("watch exits with 1 and the reason if a node refuses it", async () => {
  const cluster = withoutMembers(
    fakeCluster(problem(403, { code: "denied", detail: "No.", next: "Ask." })),
  );
  const { exit, stderr } = await keva(["watch"], { cluster });
  assert.deepEqual([exit, stderr], [1, "keva: No. Ask.\n"]);
});

Deno.test("watch ends when its output is closed", async () => {
  const cluster = withoutMembers(fakeCluster(eventStream(EVENTS)));
  const stdout = {
    isTerminal: false,
    colour: false,
    closed: true,
    send: () => Promise.resolve(),
    write: () => {},
  };
  assert.equal((await keva(["watch"], { cluster, overrides: { stdout } })).exit, 0);
});
