/**
 * A whole node.
 *
 * Duty: starts and stops the replica, the service and its protocols together, from a configuration;
 * for `keva serve`, for a program that embeds a node, and for tests that need a cluster.
 * Invariants: none of its own; it joins the parts and decides nothing about data.
 */

export type { OpenOptions } from "./embedded_options.ts";
export { KevaNode } from "./keva_node.ts";
export type { KevaNodeOptions } from "./options.ts";
export { createTestCluster, type TestCluster, type TestClusterOptions } from "./test_cluster.ts";
