/** The client library runs in browsers. */

import assert from "node:assert/strict";
import { build, stop } from "esbuild";
import { ROOT } from "../../tools/paths.ts";

// The process of esbuild ends shortly after stop(), which the sanitizers would report as a leak.
const NO_SANITIZERS = { sanitizeOps: false, sanitizeResources: false };

Deno.test(
  "src/client can be built for browsers, and depends on no API of Deno or Node",
  NO_SANITIZERS,
  inBrowser,
);

async function inBrowser(): Promise<void> {
  try {
    // For this platform, esbuild reports imports of Node's modules as errors.
    const { outputFiles } = await build({
      absWorkingDir: ROOT,
      entryPoints: ["src/client/mod.ts"],
      write: false,
      bundle: true,
      format: "esm",
      platform: "browser",
      target: "es2022",
      legalComments: "none",
      logLevel: "silent",
    });
    const text = outputFiles[0]?.text ?? "";
    assert.ok(text.includes("KevaClient"));
    assert.doesNotMatch(text, /\bDeno\.|\bprocess\.|\bBuffer\.|\brequire\(/);
  } finally {
    await stop();
  }
}
