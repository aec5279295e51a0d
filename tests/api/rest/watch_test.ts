/** Watches by an `EventSource` lose no change when the connection breaks. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { Harness } from "../support.ts";

const HEAD = "Host: n1\r\nAccept: text/event-stream\r\n";

function get(parameters: string, more = ""): string {
  return `GET /v1/storage/watch${parameters} HTTP/1.0\r\n${HEAD}${more}\r\n`;
}

function change(harness: Harness, kind: "put" | "delete", key: string): void {
  const item = { value: utf8("v"), contentType: "" };
  harness.replica.change(
    kind === "put" ? { kind, key: utf8(key), ...item } : { kind, key: utf8(key) },
  );
}

/** The `Last-Event-ID` that `EventSource` sends after it has received `text`. */
function resumes(text: string): string {
  let id = "";
  for (const block of text.split("\r\n\r\n").slice(1).join("").split("\n\n").slice(0, -1)) {
    for (const line of block.split("\n")) if (line.startsWith("id:")) id = line.slice(3).trim();
  }
  return id === "" ? "" : `Last-Event-ID: ${id}\r\n`;
}

/** The kinds and keys of the events in `text`. */
function told(text: string): string[] {
  return [...text.matchAll(/event: (\w+)\n(?:id.*\n|retry.*\n)*data: (.*)\n/g)]
    .map(([, kind, data]) => [kind, JSON.parse(data as string).key].filter(Boolean).join(" "));
}

Deno.test(
  "a watch that breaks before its first event continues from its beginning",
  async () => {
    const harness = await Harness.start();
    const first = await harness.connect();
    const text = await first.exchange(get(""));
    assert.deepEqual(told(text), ["progress"]);
    first.close();
    change(harness, "put", "a");
    const again = await harness.connect();
    assert.deepEqual(told(await again.exchange(get("", resumes(text)))), ["put a"]);
    await harness.stop();
  },
);

Deno.test(
  "a watch that breaks during its initial items starts again with a reset",
  async () => {
    const harness = await Harness.start();
    for (const key of ["a", "b", "c"]) change(harness, "put", key);
    for (const parameters of ["?initial=true", "?initial=true&prefix=b"]) {
      const first = await harness.connect();
      const whole = await first.exchange(get(parameters));
      first.close();
      // Breaks after each event before `synced`. The next watch must begin with a reset.
      const blocks = whole.split("\n\n");
      for (let count = 1; count < blocks.length - 1; count++) {
        assert.equal(resumes(`${blocks.slice(0, count).join("\n\n")}\n\n`), "");
      }
      assert.notEqual(resumes(whole), "");
      assert.equal(told(whole)[0], "reset");
      assert.equal(told(whole).at(-1), "synced");
    }
    await harness.stop();
  },
);

Deno.test("a watch that breaks during the items after a reset starts again", async () => {
  const harness = await Harness.start();
  change(harness, "put", "old");
  harness.replica.state.history.bytesMax = 0;
  for (let left = 3; left > 0; left--) change(harness, "put", "new");
  for (const [parameters, id] of [["?initial=true", ""], ["?initial=true&from=1", "0"]] as const) {
    const client = await harness.connect();
    const text = await client.exchange(get(parameters, id === "" ? "Last-Event-ID: 1\r\n" : ""));
    assert.deepEqual(told(text), ["reset", "put new", "put old", "synced"]);
    const reset = `${text.split("\n\n")[0]}\n\n`;
    assert.equal(resumes(reset), id === "" ? "" : `Last-Event-ID: ${id}\r\n`);
    client.close();
  }
  await harness.stop();
});

Deno.test(
  "a watch continues after the cluster was restored from an older backup",
  async () => {
    const harness = await Harness.start();
    change(harness, "put", "a");
    const cases = [["", "reset"], ["?initial=true", "reset, put a, synced"]] as const;
    for (const id of ["2", "99.3", "999999999999999"]) {
      for (const [parameters, events] of cases) {
        const client = await harness.connect();
        const text = await client.exchange(get(parameters, `Last-Event-ID: ${id}\r\n`));
        assert.match(text, /^HTTP\/1.1 200 OK\r\n/);
        assert.equal(told(text).join(", "), events);
        assert.equal(resumes(text), "Last-Event-ID: 1\r\n");
        client.close();
      }
    }
    for (const id of ["x", "-1", "1.x"]) {
      assert.match(await harness.exchange(get("", `Last-Event-ID: ${id}\r\n`)), /^HTTP\/1.1 400 /);
    }
    await harness.stop();
  },
);

Deno.test("a watch gets a response and waits while there is no leader", async () => {
  const harness = await Harness.start();
  change(harness, "put", "a");
  // The last one begins in the future: it gets one `closed` event, and its stream ends.
  for (
    const [parameters, more] of [["", ""], ["", "Last-Event-ID: 1\r\n"], ["?from=99", ""]] as const
  ) {
    const gate = Promise.withResolvers<void>();
    harness.replica.failure = { code: "noLeader", effect: "none", reason: "None.", leader: null };
    const client = await harness.connect();
    // The first attempt fails; the second waits for the leader.
    const { linearize } = harness.replica;
    let calls = 0;
    harness.replica.linearize = async (deadlineMs) => {
      if (++calls > 1) await gate.promise;
      return await linearize.call(harness.replica, deadlineMs);
    };
    const head = await client.exchange(get(parameters, more));
    assert.match(head, /^HTTP\/1.1 200 OK\r\n/);
    assert.deepEqual(told(head), []);
    harness.replica.failure = null;
    gate.resolve();
    await harness.clock.settle();
    change(harness, "put", "b");
    await harness.clock.advance(10);
    const isRefused = parameters !== "";
    assert.equal(told(client.take()).at(-1), isRefused ? "closed" : "put b");
    assert.equal(client.ended, isRefused);
    harness.replica.linearize = linearize;
    client.close();
  }
  await harness.stop();
});
