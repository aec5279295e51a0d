/** Revisions, ages and times as people write them. */

import assert from "node:assert/strict";
import { err, ok } from "../../src/base/mod.ts";
import { parseMoment, timeText } from "../../src/model/mod.ts";

const ZONE = "Europe/Berlin";

Deno.test("parseMoment() reads revisions, ages, and times with and without a zone", () => {
  assert.deepEqual(parseMoment("4711"), ok(4711));
  for (const text of ["1h30m", "90m ago"]) {
    assert.deepEqual(parseMoment(text), ok({ ageMs: 5_400_000 }));
  }
  const timeMs = Date.UTC(2026, 2, 1, 13, 2, 10);
  const times = ["2026-03-01 14:02:10", "2026-03-01T13:02:10Z", "2026-03-01t13:02:10.000z"]
    .concat("2026-03-01 13:02:10 UTC", "2026-03-01 08:02:10-05:00", "2026-03-01 14:02:10 +0100");
  for (const text of times) assert.deepEqual(parseMoment(text, ZONE), ok({ timeMs }), text);
  for (const zone of [ZONE, "UTC", "Asia/Kathmandu"]) {
    assert.deepEqual(parseMoment(timeText(timeMs + 5, zone)), ok({ timeMs: timeMs + 5 }));
  }
});

Deno.test("parseMoment() refuses what is not exactly one moment", () => {
  assert.deepEqual(
    parseMoment("2026-10-25 02:30", ZONE),
    err("occurred twice in Europe/Berlin; add +02:00 for the first, or +01:00"),
  );
  const problem = (text: string, zone?: string) => {
    const parsed = parseMoment(text, zone);
    return parsed.ok ? "" : parsed.error;
  };
  assert.match(problem("2026-03-29 02:30", ZONE), /^does not exist/);
  assert.match(problem("2026-03-01 14:02"), /must end with its time zone/);
  for (const text of ["2026-02-30", "2026-03-01 25:00Z", "2026-03-01 10:00+99:00"]) {
    assert.match(problem(text, ZONE), /calendar/, text);
  }
  for (const text of ["", "0", "-5", "1.5", "6M", "14:02", "01.03.2026"]) {
    assert.match(problem(text, ZONE), /^must be a revision/, text);
  }
});
