/** Stored tokens, and invitations for them. */

import assert from "node:assert/strict";
import { ByteWriter, decode } from "../../../src/base/mod.ts";
import { packInvitation } from "../../../src/model/mod.ts";
import {
  certificatesToPem,
  loginInvitationText,
  parseLoginInvitation,
} from "../../../src/apps/cli/connect/login_invitation.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { type Login, readLogin, writeLogin } from "../../../src/api/service/auth/login_records.ts";
import {
  decodeTokenVerifier,
  encodeTokenVerifier,
} from "../../../src/api/service/auth/token_text.ts";
import type { Target } from "../target.ts";
import { expectSame } from "./check.ts";

const hashed = { salt: new Uint8Array(16).fill(1), hash: new Uint8Array(32).fill(2) };

export const tokens: Target = {
  name: "tokens",
  smokeCases: 5_000,
  seeds: () => [
    encodeTokenVerifier({ id: "0123456789ab", createdAtMs: 0, roles: [], ...hashed }),
    encodeTokenVerifier({ id: "fedcba987654", createdAtMs: 7, roles: ["a", "b.c"], ...hashed }),
  ],
  run(input) {
    const decoded = decodeTokenVerifier(input);
    if (!decoded.ok) return decoded.error;
    expectSame(encodeTokenVerifier(decoded.value), input, "written again");
    return `${decoded.value.roles.length} roles`;
  },
};

export const logins: Target = {
  name: "logins",
  smokeCases: 1_500,
  seeds: () => {
    const check = { id: "0123456789ab", createdAtMs: 7, roles: ["ops"], ...hashed };
    return [null, { name: "ann", revision: 3 }]
      .map((author) => encodeLogin({ name: "ann", check, origin: "00ff", expiresMs: 9, author }));
  },
  run(input) {
    const decoded = decode(input, (reader) => readLogin(reader, "ann"));
    if (!decoded.ok) return decoded.error;
    expectSame(encodeLogin(decoded.value), input, "written again");
    return decoded.value.author === null ? "without an author" : "with an author";
  },
};

const hash = nativeHash();

/** The input is the body of an invitation. */
export const loginInvitations: Target = {
  name: "login-invitations",
  smokeCases: 1_500,
  seeds: () => {
    const text = loginInvitationText(hash, {
      ...{ clusterName: "keva", origin: "00ff", name: "ann", secret: "secret" },
      endpoints: ["https://host1:380", "https://[::1]:3801"],
      authority: certificatesToPem([Uint8Array.of(1, 2, 3)]),
    });
    const packed = text.slice("kevalogin1_0000".length);
    return [Uint8Array.fromBase64(packed, { alphabet: "base64url" }).subarray(4)];
  },
  run(input) {
    const parsed = parseLoginInvitation(hash, packInvitation(hash, "user", input));
    if (!parsed.ok) return parsed.error;
    assert.deepEqual(parseLoginInvitation(hash, loginInvitationText(hash, parsed.value)), parsed);
    return "valid";
  },
};

function encodeLogin(login: Login): Uint8Array {
  const writer = new ByteWriter();
  writeLogin(writer, login);
  return writer.finish();
}
