/** What an operator does with three nodes, whether they are Keva or etcd. */

import type { Machine } from "../support/machines.ts";
import type { Site } from "./site.ts";

/**
 * What an application may use. It finds `ca.pem` in its folder, and beside it `token`, `client.pem`,
 * or `user` and `password`.
 */
export type Account = {
  readonly folder: string;
  readonly prefixes: readonly string[];
  readonly credential: "token" | "certificate" | "password";
};

export interface Store {
  readonly name: "Keva" | "etcd";
  readonly site: Site;
  setUp(): Promise<void>;
  admit(account: Account): Promise<void>;
  /** Waits until all three nodes vote and serve. */
  healthy(): Promise<void>;
  start(node: Machine): Promise<void>;
  /** Stops the node in the orderly way. */
  stop(node: Machine): Promise<void>;
  kill(node: Machine): Promise<void>;
  setFrozen(node: Machine, isFrozen: boolean): Promise<void>;
  setDrained(node: Machine, isDrained: boolean): Promise<void>;
  /** Removes the running node, and adds one with an empty volume at its address. */
  replace(node: Machine): Promise<void>;
}
