/** The load generator that uses Keva's client, as the npm package has it, with default options. */

import type * as Client from "../../src/client/public.ts";
import { libraryProtocol } from "../load/library.ts";
import { serveJobs } from "../load/serve_jobs.ts";
import { CLIENT_BUNDLE } from "./client_bundle.ts";

const { KevaClient }: typeof Client = await import(CLIENT_BUNDLE.href);

await serveJobs(libraryProtocol(({ ports, token, caFile }) => {
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  const keva = new KevaClient({ endpoints, ...token && caFile && { token, caFile } });
  return {
    put: async (key, value) => (await keva.put(key, value)).revision,
    get: async (key) => (await keva.get(key))?.value ?? null,
    increment: (key) => keva.update<number>(key, (count = 0) => count + 1),
  };
}));
