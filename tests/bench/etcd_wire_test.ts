/** The prepared frames and messages of the calls to etcd. */

import assert from "node:assert/strict";
import { CallFrames, frame, opening } from "../../bench/etcd/frames.ts";
import { itemFault, KvCall, revisionOf } from "../../bench/etcd/kv.ts";
import { encodeMessage, MessageReader } from "../../src/api/protobuf/codec.ts";
import { concat, utf8 } from "../../src/base/mod.ts";

function unhex(text: string): Uint8Array {
  return Uint8Array.from(text.match(/[0-9a-f]{2}/g) ?? [], (byte) => parseInt(byte, 16));
}

function bytesField(number: number, content: Uint8Array): Uint8Array {
  return concat(encodeMessage({ content: [number, "bytes"] } as const, { content }));
}

Deno.test("frame() writes length, type, flags and stream", () => {
  const bytes = frame({ type: 1, flags: 5, stream: 0x01020304 }, Uint8Array.of(7, 8));
  assert.equal(bytes.toHex(), "000002" + "01" + "05" + "01020304" + "0708");
});

Deno.test("opening() disables the dynamic table and sets the largest windows", () => {
  const preface = utf8("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").toHex();
  const settings = "000012040000000000" + "000100000000" + "000200000000" + "00047fffffff";
  assert.equal(opening().toHex(), preface + settings + "000004080000000000" + "7fff0000");
});

Deno.test("CallFrames has headers, then the message with its length, for the given stream", () => {
  const call = new CallFrames(Uint8Array.of(0x83), Uint8Array.of(1, 2, 3));
  call.stream = 5;
  const headers = "000001" + "01" + "04" + "00000005" + "83";
  const data = "000008" + "00" + "01" + "00000005" + "0000000003" + "010203";
  assert.equal(call.bytes.toHex(), headers + data);
  assert.equal(call.bytes.subarray(call.messageAt).toHex(), "010203");
  assert.equal(call.flowBytes, 8);
});

Deno.test("CallFrames splits long messages into several frames, of which the last ends the stream", () => {
  const call = new CallFrames(Uint8Array.of(0x83), new Uint8Array(16_384));
  call.stream = 7;
  assert.equal(call.flowBytes, 16_389);
  const second = 9 + 1 + 9 + 16_384;
  assert.equal(call.bytes.subarray(10, 19).toHex(), "004000" + "00" + "00" + "00000007");
  assert.equal(
    call.bytes.subarray(second, second + 9).toHex(),
    "000005" + "00" + "01" + "00000007",
  );
  assert.equal(call.bytes.length, second + 9 + 5);
});

Deno.test("MessageReader finds fields in order, numbers beyond 32 bits, and inner messages", () => {
  const inner = "18" + "80808080808001"; // Field 3, varint 2^42.
  const message = unhex("08ffffffffffffffffff01" + "1208" + inner + "2a0161");
  const reader = new MessageReader(message, 0, message.length);
  assert.ok(reader.find(2));
  const header = reader.inner();
  assert.ok(header.find(3));
  assert.equal(header.value, 2 ** 42);
  assert.ok(!header.find(4));
  assert.ok(reader.find(5));
  assert.equal(message.subarray(reader.start, reader.end).toHex(), "61");
  assert.ok(!reader.find(6));
});

Deno.test("KvCall writes the key into its field and at the start of the value", () => {
  const key = utf8("0123456789abcdef");
  for (const [operation, length] of [["read", 18], ["write", 18 + 3 + 256]] as const) {
    const call = new KvCall(operation, { port: 1, valueBytes: 256 });
    call.key = key;
    const message = call.frames.bytes.subarray(call.frames.messageAt);
    assert.equal(message.length, length);
    const reader = new MessageReader(message, 0, message.length);
    assert.ok(reader.find(1));
    assert.deepEqual(message.subarray(reader.start, reader.end), key);
    assert.equal(reader.find(2), operation === "write");
    if (operation === "write") {
      assert.equal(reader.end - reader.start, 256);
      assert.deepEqual(message.subarray(reader.start, reader.start + 16), key);
    }
  }
});

Deno.test("itemFault() accepts only the value of the key", () => {
  const key = utf8("0123456789abcdef");
  const header = bytesField(1, unhex("1807"));
  const item = (revision: string, value: Uint8Array) =>
    bytesField(2, concat([bytesField(1, key), unhex(revision), bytesField(5, value)]));
  const value = concat([key, new Uint8Array(4)]);
  const cases: [fault: string | null, items: Uint8Array][] = [
    [null, item("1807", value)],
    ["no value", new Uint8Array()],
    ["wrong: no revision", item("1800", value)],
    ["wrong: the length of the value", item("1807", key)],
    ["wrong: the value of another key", item("1807", new Uint8Array(20))],
  ];
  for (const [fault, items] of cases) {
    const message = concat([header, items]);
    const reader = new MessageReader(message, 0, message.length);
    assert.equal(revisionOf(reader), 7);
    assert.equal(itemFault(reader, key, 20), fault);
  }
});
