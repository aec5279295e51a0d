/** The lines that the load generator exchanges with NATS. */

import assert from "node:assert/strict";
import { parse, type Receiver, template } from "../../bench/nats/wire.ts";
import type { Operation } from "../../bench/workload.ts";

const KEY = "0123456789abcdef";

Deno.test("a write to NATS goes to the key's subject, and a read to the stream's leader", () => {
  const text = (operation: Operation): string => {
    const encode = template(operation, { replyTo: "in.1", valueBytes: 16 });
    return new TextDecoder().decode(encode(new TextEncoder().encode(KEY)));
  };
  assert.equal(text("write"), `PUB $KV.bench.${KEY} in.1 16\r\n${KEY}\r\n`);
  assert.equal(
    text("read"),
    `PUB $JS.API.STREAM.MSG.GET.KV_bench in.1 45\r\n{"last_by_subj":"$KV.bench.${KEY}"}\r\n`,
  );
});

Deno.test("parse() passes on each message of NATS once, wherever a read ends", () => {
  const text = "INFO {}\r\nMSG in.1 1 4\r\na\r\nb\r\nPING\r\nMSG in.2 1 reply 0\r\n\r\n";
  for (let cut = 0; cut <= text.length; cut++) {
    const seen: string[] = [];
    const receiver: Receiver = {
      message: (...parts) => seen.push(...parts),
      ping: () => seen.push("ping"),
    };
    const taken = parse(text.slice(0, cut), receiver);
    assert.equal(taken + parse(text.slice(taken), receiver), text.length);
    assert.deepEqual(seen, ["in.1", "a\r\nb", "ping", "in.2", ""]);
  }
});

Deno.test("parse() throws the errors of NATS", () => {
  assert.throws(() => parse("-ERR 'Slow Consumer'\r\n", { message() {}, ping() {} }), /Slow/);
});
