/** The values of TZ that people have. */

import assert from "node:assert/strict";
import { timeZoneOf } from "../../../src/server/platform/process/time_zone.ts";

Deno.test("timeZoneOf() understands names and paths of zones, and takes no rule for UTC", () => {
  for (const name of ["Asia/Tokyo", ":Asia/Tokyo", ":/usr/share/zoneinfo/Asia/Tokyo"]) {
    assert.equal(timeZoneOf(name), "Asia/Tokyo");
  }
  assert.equal(timeZoneOf(""), "UTC");
  for (const rule of ["UTC+3", "JST-9", "<+03>-3", "CET-1CEST,M3.5.0,M10.5.0/3", "/etc/other"]) {
    assert.equal(timeZoneOf(rule), undefined, rule);
  }
});
