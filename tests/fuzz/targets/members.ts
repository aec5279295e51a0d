/** Calls between nodes, which contain member registries, and invitations. */

import assert from "node:assert/strict";
import { latin1Text, setU32At } from "../../../src/base/mod.ts";
import {
  decodeMemberRpc,
  encodeMemberRpc,
  invitationText,
  parseInvitation,
} from "../../../src/consensus/members/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { entry, INVITATION, registryOf } from "../../consensus/members/samples.ts";
import type { Target } from "../target.ts";

const hash = nativeHash();
const BASE64 = { alphabet: "base64url", omitPadding: true } as const;

export const calls: Target = {
  name: "calls",
  smokeCases: 1_500,
  seeds: () => {
    const registry = registryOf({ a: "voter", b: "spare" });
    const { location, keys, version } = entry("c");
    const { secret } = INVITATION;
    return [
      encodeMemberRpc({ kind: "introduction", location, registry }),
      encodeMemberRpc({ kind: "introduction", location, registry: null }),
      encodeMemberRpc({ kind: "application", secret, location, keys, version, isSpare: true }),
      encodeMemberRpc({ kind: "admission", registry }),
      encodeMemberRpc({ kind: "refusal", isFinal: true, reason: "no" }),
      encodeMemberRpc({ kind: "conflict", what: "address", reason: "no" }),
    ];
  },
  run: (input) => {
    const message = decodeMemberRpc(input);
    if (!message.ok) return message.error;
    assert.equal(
      encodeMemberRpc(message.value).toHex(),
      input.toHex(),
      "one encoding for each message",
    );
    return message.value.kind;
  },
};

/** The input is both the bytes inside an invitation, and its text. */
export const invitations: Target = {
  name: "invitations",
  smokeCases: 1_500,
  seeds: () => [
    Uint8Array.fromBase64(invitationText(hash, INVITATION).slice("keva1_0000".length), BASE64),
  ],
  repair: (bytes) => void (bytes.length > 4 && setU32At(bytes, 0, hash.crc32(bytes.subarray(4)))),
  run: (input) => {
    parseInvitation(hash, `keva1_0008${latin1Text(input)}`);
    const text = input.toBase64(BASE64);
    const parsed = parseInvitation(
      hash,
      `keva1_${text.length.toString(16).padStart(4, "0")}${text}`,
    );
    if (!parsed.ok) return parsed.error;
    assert.deepEqual(parseInvitation(hash, invitationText(hash, parsed.value)), parsed);
    return "valid";
  },
};
