import assert from "node:assert/strict";
import { Accept } from "../../../src/api/http/accept.ts";

const LINES = ["application/x-ndjson", "application/jsonl"] as const;

/** Whether NDJSON is preferred to JSON. */
const PREFERRED: Readonly<Record<string, boolean>> = {
  "application/x-ndjson": true,
  "Application/X-NDJSON": true,
  " application/x-ndjson ; Q=0.5 ": true,
  "text/html, application/jsonl;q=0.5": true,
  "application/x-ndjson, application/json": true,
  "application/json,application/x-ndjson": true,
  "application/x-ndjson, */*;q=0.8": true,
  "application/x-ndjson;q=0.5, application/json;q=0": true,
  "application/x-ndjson;charset=utf-8;q=0.9, application/json;q=0.8": true,
  "application/json;q=0, */*;q=0.1": true,
  "application/json;q=0, application/x-ndjson;q=0, */*": false,
  "application/json;q=0": false,
  "application/x-ndjson;q=0.5, application/json": false,
  "application/x-ndjson; q=0.5 , APPLICATION/JSON ; q=0.51": false,
  "application/x-ndjson;q=0.5, application/*": false,
  "application/x-ndjson;q=0.5, */*": false,
  "application/x-ndjson;q=0": false,
  "application/x-ndjson;q=0.000, text/html": false,
  "application/json;q=0.1, */*": false,
  "application/x-ndjson-seq": false,
  'text/html;a="b, application/x-ndjson"': false,
  "*/*": false,
  ", ;q=1,": false,
  "": false,
};

Deno.test("Accept.prefers() compares weights, and ignores case and spaces", () => {
  for (const [field, expected] of Object.entries(PREFERRED)) {
    assert.equal(new Accept(field).prefers(LINES, "application/json"), expected, field);
  }
  assert.equal(new Accept(null).prefers(LINES, "application/json"), false);
});

Deno.test("Accept.names() is false for excluded types", () => {
  assert.ok(new Accept("text/html, Text/Event-Stream;q=0.1").names("text/event-stream"));
  assert.ok(!new Accept("text/event-stream; q=0, */*").names("text/event-stream"));
  assert.ok(!new Accept("*/*").names("text/event-stream"));
});
