/**
 * An operator who replaces the keys of running nodes as the manual says: the new key is authorised in
 * the files of all nodes, and then its node reloads. No node may end up locked out.
 */

import { type ActorOptions, anyOf, Repeater } from "../actor.ts";

export class KeyChanges {
  readonly #options: ActorOptions;
  readonly #repeater: Repeater;
  readonly #authorised: Map<string, Uint8Array[]>;

  constructor(options: ActorOptions) {
    const { cluster } = this.#options = options;
    this.#repeater = new Repeater(options);
    this.#authorised = new Map(cluster.ids.map((id) => [id, [cluster.keyOf(id)]]));
  }

  start(): void {
    const { isKeyed, memberChanges } = this.#options.swarm;
    if (isKeyed && !memberChanges) this.#repeater.start(4, () => this.#change());
  }

  finish(): void {
    this.#repeater.finish();
  }

  #change(): void {
    const { cluster, random, trace } = this.#options;
    // A node that is starting has read its files already, and cannot be told to reload them yet.
    if (cluster.running.length < cluster.ids.length) return;
    const [id, key] = [anyOf(random, cluster.ids) as string, random.bytes(32)];
    trace.add("operator", `gives ${id} a new key`);
    const files = new Map(this.#authorised.set(id, [...this.#authorised.get(id) ?? [], key]));
    for (const one of cluster.ids) {
      cluster.keysInFiles.set(one, files);
      cluster.host(one).clock.soon(() => cluster.node(one).authorise(files));
    }
    cluster.keys.set(id, key);
    const [node, endpoint] = [cluster.node(id), cluster.endpoints.get(id)];
    cluster.host(id).clock.soon(async () => {
      await node.announceKey(key);
      if (cluster.keyOf(id) !== key) return;
      endpoint?.hold(key);
      node.renewLinks();
    });
  }
}
