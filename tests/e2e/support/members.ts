/** Changes of members through the command line. */

import assert from "node:assert/strict";
import type { Cluster, Node } from "./cluster.ts";
import { textOf } from "./kv.ts";

/** Runs `keva member …` at one node, and returns its standard output. */
export async function member(cluster: Cluster, at: Node, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.keva(["member", ...args, "-e", at.endpoint]);
  assert.equal(code, 0, stderr);
  return textOf(stdout);
}

/** Invites a new node, and waits until it has all data. */
export async function addNode(
  cluster: Cluster,
  name: string,
  { at = cluster.nodes[0] as Node, flags = [] as string[] } = {},
): Promise<Node> {
  const node = cluster.newcomer(name);
  await node.join(await member(cluster, at, "invite", name), flags).line(/has all data/);
  return node;
}

/** Deletes the data of a node that was killed, and lets a new node take its name and ports. */
export async function replaceNode(cluster: Cluster, node: Node, at: Node): Promise<void> {
  await Deno.remove(node.data, { recursive: true });
  await node.join(await member(cluster, at, "replace", node.name)).line(/is a voter/);
}
