/**
 * Each test fails when the pinned Deno no longer has a defect, and names the workaround that is then
 * obsolete. Remove both if the library need not run on older versions.
 */

import assert from "node:assert/strict";
import manifest from "../../../package.json" with { type: "json" };

/** By the name of the defect in `defects.ts`. */
const WORKAROUNDS = {
  acceptStops: "keepAccepting() in sockets.ts",
  writeAfterTcpClosePanics: "the order in which guardSocket() in sockets.ts closes",
  pausedTlsReads: "stopReading() in sockets.ts",
  socketsStarve: "event_loop.ts",
  handshakeCannotBeClosed: "probeTls() in start_tls.ts",
  peerCertificateIsPrivate: "peerCertificateOf() in start_tls.ts",
  freedMemoryIsKept: "the worker of returnMemory() in memory.ts",
  readsGetNewBuffers: "freeReadBuffer() in memory.ts",
  closedSocketsAreKept: "socketClosed() in memory.ts",
  emptyWritePanics: "the check for empty writes in net/socket_connection.ts",
  abortIsLost: "base/abortable_body.ts",
  datagramsAreUnstable: "--unstable-net in tools/npm/deno_options.js",
};

const isPinned = Deno.version.deno === manifest.dependencies.deno && Deno.build.os === "linux";
const RUN = [Deno.execPath(), "run", "-A", "--no-check", "--v8-flags=--expose-gc"];

for (const [defect, workaround] of Object.entries(WORKAROUNDS)) {
  Deno.test(`Deno still needs ${workaround}`, { ignore: !isPinned }, async () => {
    const script = `${import.meta.dirname}/defects.ts`;
    const args = ["-c", `ulimit -n 200 && exec "$0" "$@"`, ...RUN, script, defect];
    const { stdout, stderr } = await new Deno.Command("sh", { args }).output();
    const [printed, errors] = [new TextDecoder().decode(stdout), new TextDecoder().decode(stderr)];
    if (defect.endsWith("Panics")) assert.match(errors, /panicked at/);
    else assert.equal(printed, "true\n", errors || `${workaround} is obsolete`);
  });
}
