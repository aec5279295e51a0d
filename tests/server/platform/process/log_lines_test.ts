import assert from "node:assert/strict";
import { limits } from "../../../../src/base/mod.ts";
import { NonBlockingLogWriter } from "../../../../src/server/platform/process/log_lines.ts";
import { until } from "../../../support/wait.ts";

/** An output that accepts everything, a part or nothing, or never answers. */
class FakeOutput {
  text = "";
  takes: "all" | "half" | "nothing" | "never" = "all";
  #release: (() => void)[] = [];

  async write(bytes: Uint8Array): Promise<number> {
    if (this.takes === "never") {
      await new Promise<void>((resolve) => void this.#release.push(resolve));
    }
    return this.writeSync(bytes);
  }

  writeSync(bytes: Uint8Array): number {
    if (this.takes === "nothing") throw new Error("No space left on device");
    const taken = this.takes === "half" ? Math.ceil(bytes.length / 2) : bytes.length;
    this.text += new TextDecoder().decode(bytes.subarray(0, taken));
    if (this.takes === "half") this.takes = "nothing";
    return taken;
  }

  /** The reader starts to read. */
  read(): void {
    this.takes = "all";
    this.#release.forEach((resolve) => resolve());
  }
}

function opened() {
  const stream = new FakeOutput();
  const lines = new NonBlockingLogWriter({
    stream,
    describeDropped: (count) => `dropped ${count}\n`,
  });
  return { stream, lines };
}

Deno.test("LogLines writes lines in order", async () => {
  const { stream, lines } = opened();
  for (const line of ["a\n", "b\n", "c\n"]) lines.add(line);
  await lines.flush(5_000);
  assert.equal(stream.text, "a\nb\nc\n");
});

Deno.test("LogLines keeps lines while the output refuses them, and completes a started line", async () => {
  const { stream, lines } = opened();
  stream.takes = "half";
  lines.add("0123456789\n");
  lines.add("next\n");
  await until("a refusal", () => stream.takes === "nothing");
  await lines.flush(60_000); // gives up at the refusal
  assert.equal(stream.text, "012345");
  stream.takes = "all";
  await until("the rest", () => stream.text === "0123456789\nnext\n");
});

Deno.test("LogLines drops lines above the limit, and reports their number later", async () => {
  const { stream, lines } = opened();
  stream.takes = "never";
  const line = `${"x".repeat(1023)}\n`;
  const room = limits.logLengthMax / line.length;
  lines.add("first\n");
  for (let i = 0; i < room + 7; i++) lines.add(line);
  const startedAt = performance.now();
  await lines.flush(20);
  assert.ok(performance.now() - startedAt >= 20);
  assert.equal(stream.text, "");
  stream.read();
  await lines.flush(5_000);
  assert.equal(stream.text, `first\n${line.repeat(room)}dropped 7\n`);
});

Deno.test("LogLines reports dropped lines before the next line", async () => {
  const { stream, lines } = opened();
  stream.takes = "never";
  lines.add("first\n");
  lines.add(`${"x".repeat(limits.logLengthMax - 1)}\n`);
  lines.add("lost\n");
  stream.read();
  await until("room", () => stream.text.length > 10);
  lines.add("last\n");
  await lines.flush(5_000);
  assert.ok(stream.text.endsWith("x\ndropped 1\nlast\n"), stream.text.slice(-40));
});

Deno.test("LogLines flushNow() writes waiting lines, but not to a stuck output", () => {
  const { stream, lines } = opened();
  lines.add("a\n");
  lines.add("b\n");
  lines.flushNow();
  assert.equal(stream.text, "a\nb\n");
});

Deno.test("LogLines flushNow() returns when the output is stuck", async () => {
  const { stream, lines } = opened();
  stream.takes = "never";
  lines.add("a\n");
  lines.add("b\n");
  await lines.flush(150);
  stream.writeSync = () => assert.fail("it would wait for ever");
  lines.flushNow();
  assert.equal(stream.text, "");
});
