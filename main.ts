/** The program `keva`: runs the command line with the real ports. */

import manifest from "./deno.json" with { type: "json" };
import {
  commandMayStartNode,
  type Context,
  needsSubprocessPermission,
  reportCrash,
  run,
} from "./src/apps/cli/mod.ts";
import {
  age,
  browserOpener,
  createDeadlineProgramRunner,
  createProgramFinder,
  editorRunner,
  gunzip,
  hideVariables,
  keepDebuggerClosed,
  preopenCgroupFiles,
  prepareAclCopy,
  realPorts,
  relaunchAsChildIfPid1,
  revokeSpawnPermissions,
  runGuardProcessIfRequested,
  runPrivilegedSetup,
  s3FetchAndEnvironment,
  seedTlsInBackground,
  thisProcess,
  tlsDialer,
  tlsFetch,
} from "./src/server/platform/mod.ts";
import { isForeignVariable } from "./tools/npm/deno_options.js";

// This comes first, because any signal listener hides that the process runs under `nohup`.
const process = thisProcess();
hideVariables(isForeignVariable);
keepDebuggerClosed();
await relaunchAsChildIfPid1();
await runGuardProcessIfRequested();
// Before the variables are changed below.
const [prepareProgram, findProgram] = [createDeadlineProgramRunner(), createProgramFinder()];
const [openBrowser, runEditor] = [browserOpener(), editorRunner()];
// Otherwise the runtime trusts other certificate authorities in addition to the configured ones.
Deno.env.set("DENO_TLS_CA_STORE", "");
// Otherwise requests to this machine would go through the proxy that HTTP_PROXY sets.
const noProxy = Deno.env.get("NO_PROXY") ?? Deno.env.get("no_proxy") ?? "";
Deno.env.set("NO_PROXY", `${noProxy},localhost,127.0.0.0/8,::1,0.0.0.0,::`);

preopenCgroupFiles();
if (commandMayStartNode(process.args)) runPrivilegedSetup();
else prepareAclCopy();
if (!needsSubprocessPermission(process.args)) await revokeSpawnPermissions();
const ports = realPorts();

const context: Context = {
  ...process,
  env: { ...process.env("KEVA_"), ...process.env("DKV_"), ...process.env("ETCDCTL_") },
  version: manifest.version,
  ports,
  fetch,
  tlsFetch: (trust) => {
    // The exit has to wait for the seeding, so only the owner of the process may start it.
    seedTlsInBackground();
    return tlsFetch(trust);
  },
  tlsDialer,
  outside: s3FetchAndEnvironment(),
  gunzip,
  age,
  prepareProgram,
  findProgram,
  runEditor,
  openBrowser,
  // Loaded only when it is used, because most commands need no node and start faster without it.
  startNode: async (options) => (await import("./src/server/mod.ts")).KevaNode.start(options),
};

process.onCrash((error) => reportCrash(context, error));
await process.end(await run(context));
