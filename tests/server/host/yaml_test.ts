/** A YAML file that is given as the configuration. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { keva } from "../../apps/cli/fake_context.ts";

const MOKV = `# A node of mökv
data-dir: /srv/kv
node-name: "second"
bind-addr: "10.0.0.2:8401"
start-join-addrs:
  - "10.0.0.1:8401"
`;

async function complaint(file: string | Uint8Array): Promise<string> {
  const { exit, stderr } = await keva(["check-config", "-c", "c.yaml"], {
    files: { "c.yaml": file },
  });
  assert.equal(exit, 1);
  return stderr;
}

Deno.test("a configuration of mökv gets one message, in any encoding", async () => {
  const message = await complaint(MOKV);
  const [, heading, page] =
    /^keva: c\.yaml: this is a configuration of mökv.* "(.*)" in (\S+)\n$/.exec(message) ?? [];
  assert.ok(
    Deno.readTextFileSync(new URL(`../../../${page}`, import.meta.url)).includes(`# ${heading}\n`),
  );
  const utf32 = Buffer.from(Uint32Array.from(`\ufeff${MOKV}`, (char) => char.charCodeAt(0)).buffer);
  const files = [
    `---\n${MOKV}`,
    `\ufeff${MOKV.replaceAll("\n", "\r\n")}`,
    MOKV.replaceAll("\n", "\r"),
    Buffer.from(MOKV, "latin1"),
    Buffer.from(`\ufeff${MOKV}`, "utf16le"),
    Buffer.from(MOKV, "utf16le").swap16(),
    utf32,
    Buffer.from(utf32).swap32(),
  ];
  for (const [at, file] of files.entries()) {
    assert.equal(await complaint(file), message, `file ${at}`);
  }
});

Deno.test("other YAML is not taken for that of mökv", async () => {
  for (const file of ["name: etcd1\ndata-dir: /srv/etcd\nlog-level: info\n", "- a\n- b\n"]) {
    assert.match(
      await complaint(file),
      /^keva: c\.yaml: this looks like YAML, .* must be TOML.*\n$/,
    );
  }
});
