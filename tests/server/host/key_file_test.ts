/** Which modes and owners a private key may have. */

import assert from "node:assert/strict";
import type { FilePermissions } from "../../../src/base/mod.ts";
import { privateKeyPem } from "../../../src/model/keys/mod.ts";
import { keva, world } from "../../apps/cli/fake_context.ts";

async function verdict(permissions: FilePermissions): Promise<string> {
  const { ports } = world({ files: { "node.key": privateKeyPem(new Uint8Array(32)) } }).context;
  const disk = { ...ports.disk, permissions: () => permissions };
  const { exit, stderr } = await keva(["keygen", "--check"], {
    overrides: { ports: { ...ports, disk } },
  });
  if (exit !== 0) return "refused";
  return stderr.includes("warning") ? "warning" : "accepted";
}

Deno.test("a private key may be open to a group only if root or the volume has chosen it", async () => {
  const own = { isOwn: true };
  const other = { isOwn: false };
  const provided = { isOwn: false, isProvided: true };
  const onVolume = { isOwn: true, hasVolumeGroup: true };
  const cases: [Omit<FilePermissions, "mode">, number, string][] = [
    [own, 0o600, "accepted"],
    [own, 0o640, "refused"],
    [own, 0o604, "refused"],
    [other, 0o600, "refused"],
    [other, 0o640, "refused"],
    [provided, 0o440, "accepted"],
    [provided, 0o644, "warning"],
    [provided, 0o666, "refused"],
    [onVolume, 0o660, "accepted"],
    [{ ...onVolume, isOwn: false }, 0o660, "accepted"],
    [onVolume, 0o664, "refused"],
  ];
  for (const [facts, mode, expected] of cases) {
    const what = `${JSON.stringify(facts)} ${mode.toString(8)}`;
    assert.equal(await verdict({ ...facts, mode }), expected, what);
  }
});
