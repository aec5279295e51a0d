/**
 * Keva as a library: embedded nodes, test clusters and a client.
 *
 * @module
 */

export * from "./client/public.ts";
export type { Config } from "./server/config/mod.ts";
export {
  createTestCluster,
  KevaNode,
  type KevaNodeOptions,
  type OpenOptions,
  type TestCluster,
  type TestClusterOptions,
} from "./server/mod.ts";
