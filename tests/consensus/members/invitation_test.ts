/** Invitations as people pass them on. */

import assert from "node:assert/strict";
import { invitationText, parseInvitation } from "../../../src/consensus/members/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { INVITATION } from "./samples.ts";

const hash = nativeHash();
const text = invitationText(hash, INVITATION);
const lines = text.match(/.{1,40}/g) as string[];

Deno.test("parseInvitation() ignores line breaks, quotes and the text around it", () => {
  for (
    const given of [
      text,
      `keva join ${text}\n`,
      `Run this:\r\n  keva join "${text}" --learner\r\nRegards`,
      `${text}\nand more words`,
      lines.join("\r\n"),
      lines.join(" \\\n  "),
      lines.map((line) => `> ${line}\n`).join(""),
    ]
  ) assert.deepEqual(parseInvitation(hash, given), { ok: true, value: INVITATION }, given);
});

Deno.test("parseInvitation() tells a cut invitation from a changed one", () => {
  const errorOf = (given: string) => {
    const parsed = parseInvitation(hash, given);
    return parsed.ok ? "accepted" : parsed.error;
  };
  assert.match(errorOf("hello"), /^this is no invitation/);
  for (let at = "keva1_".length; at < text.length; at++) {
    assert.match(errorOf(text.slice(0, at)), /incomplete, perhaps cut at a line break/);
  }
  // The last character may have unused bits.
  for (let at = "keva1_0000".length; at < text.length - 1; at++) {
    const changed = text.slice(0, at) + (text[at] === "A" ? "B" : "A") + text.slice(at + 1);
    assert.match(errorOf(changed), /is damaged/);
  }
});
