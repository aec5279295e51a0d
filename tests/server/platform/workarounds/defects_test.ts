/**
 * Each test fails when the pinned Deno no longer has a defect, and names the workaround that is then
 * obsolete. It stays as long as the oldest Deno on which the library runs has the defect.
 */

import assert from "node:assert/strict";
import manifest from "../../../../package.json" with { type: "json" };

/** By the name of the defect in `defects.ts`. */
const WORKAROUNDS = {
  acceptStops: "keepAccepting() in sockets.ts",
  pausedTlsReads: "stopReading() in sockets.ts",
  socketsStarve: "event_loop.ts",
  handshakeCannotBeClosed: "probeTls() in start_tls.ts",
  peerCertificateIsPrivate: "peerCertificateOf() in start_tls.ts",
  freedMemoryIsKept: "prepareTrim() in memory.ts",
  readsGetNewBuffers: "freeReadBuffer() in memory.ts",
  closedSocketsAreKept: "countClosedSocketForGc() in memory.ts",
  clientCasAreSent: "server_chain.ts",
  sigusr1IsCaught: "signals.ts",
  abortIsLost: "base/abortable_body.ts",
  datagramsAreUnstable: "--unstable-net in tools/npm/deno_options.js",
};

const OLD_WORKAROUNDS = {
  writeAfterTcpClosePanics: "the order in which makeSocketSafeToDestroy() in sockets.ts closes",
  emptyWritePanics: "the check for empty writes in net/socket_connection.ts",
};

const BY_VERSION: Record<string, Record<string, string>> = {
  "2.7.14": OLD_WORKAROUNDS,
  [manifest.dependencies.deno]: WORKAROUNDS,
};
const RUN = [Deno.execPath(), "run", "-A", "--no-check", "--v8-flags=--expose-gc"];

for (const [defect, workaround] of Object.entries(BY_VERSION[Deno.version.deno] ?? {})) {
  Deno.test(`Deno still needs ${workaround}`, { ignore: Deno.build.os !== "linux" }, async () => {
    const script = `${import.meta.dirname}/defects.ts`;
    const args = ["-c", `ulimit -n 200 && exec "$0" "$@"`, ...RUN, script, defect];
    const { stdout, stderr } = await new Deno.Command("sh", { args }).output();
    const [printed, errors] = [new TextDecoder().decode(stdout), new TextDecoder().decode(stderr)];
    if (defect.endsWith("Panics")) assert.match(errors, /panicked at/);
    else assert.equal(printed, "true\n", errors || `${workaround} is obsolete`);
  });
}
