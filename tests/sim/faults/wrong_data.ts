/**
 * One follower applies a command wrongly, as after a fault of its memory, which no client notices.
 * The nodes must find out which one it is, and replace its data.
 */

import assert from "node:assert/strict";
import { latin1Bytes, latin1Text, utf8 } from "../../../src/base/mod.ts";
import type { KvState } from "../../../src/state/kv/mod.ts";
import { type ActorOptions, anyOf, Repeater } from "../actor.ts";
import { TIMEOUT_MS } from "../asking.ts";
import type { Nemesis } from "./nemesis.ts";

type Options = ActorOptions & { readonly nemesis: Nemesis };

const RECORD = "simulated";
const [RIGHT, WRONG] = ["the right body", "the wrong body"];
const ACCUSATION = /^(the data of this node is wrong|nodes have different data)/;

/** Whether `state` has the mistake, which snapshots and backups pass on. */
export function isWrong(state: KvState): boolean {
  const record = state.record("setting", RECORD);
  return record !== undefined && latin1Text(record.body) === WRONG;
}

export class WrongData {
  readonly #options: Options;
  readonly #repeater: Repeater;
  #victim: string | undefined;
  #isFound = false;
  /** Whether the right data may have no majority: of two nodes, or if the victim has led and spread it. */
  #lacksMajority = false;

  constructor(options: Options) {
    this.#options = options;
    this.#repeater = new Repeater(options);
  }

  start(): void {
    if (this.#options.swarm.hasWrongData) this.#repeater.start(4, () => this.#inject());
  }

  finish(): void {
    this.#repeater.finish();
  }

  mayBeWrong(id: string): boolean {
    return id === this.#victim || this.#lacksMajority;
  }

  check(): void {
    if (this.#victim === undefined) return;
    this.#lacksMajority ||= this.#options.swarm.nodes === 2 ||
      this.#wrongNodes.some((id) => id !== this.#victim);
  }

  logged(id: string, line: string): void {
    if (!ACCUSATION.test(line) || this.#lacksMajority) return;
    // While other nodes are away, a node can see a difference without knowing who is wrong.
    if (this.#victim !== undefined && line.startsWith("nodes have")) return;
    assert.equal(id, this.#victim, `${id}, whose data is right, says: ${line}`);
    this.#isFound = true;
  }

  /** Nodes compare their data after a number of entries, so this goes on writing. */
  async awaitReplacement(
    served: (what: string, attempt: () => Promise<boolean>) => Promise<void>,
  ): Promise<void> {
    const { cluster, random } = this.#options;
    const victim = this.#victim;
    if (victim === undefined) return;
    const writeUntil = (what: string, holds: () => boolean) =>
      served(what, async () => {
        if (cluster.running.length < cluster.ids.length) return false;
        if (holds()) return true;
        const id = anyOf(random, cluster.running) as string;
        // If each side has led, no node serves until an operator starts one again.
        if (
          this.#lacksMajority && cluster.running.every((one) => cluster.node(one).outage !== null)
        ) {
          this.#options.nemesis.replaceProcess(id);
          return false;
        }
        // Without a right majority, it takes an operator to say what is right.
        await (this.#lacksMajority
          ? cluster.wait(this.#set(id, "new"))
          : cluster.put(id, "more", "x"));
        return false;
      });
    const isRight = () => this.#wrongNodes.length === 0;
    await writeUntil(`the wrong data of ${victim} is found`, () => this.#isFound || isRight());
    await writeUntil(
      `${victim} has the right data`,
      () => isRight() && cluster.running.every((id) => cluster.node(id).outage === null),
    );
  }

  get #wrongNodes(): string[] {
    const { cluster } = this.#options;
    return cluster.running.filter((id) => isWrong(cluster.node(id).state));
  }

  #inject(): void {
    const { cluster, random, swarm, trace } = this.#options;
    const leader = cluster.running.find((id) => cluster.node(id).consensus.role === "leader");
    const victim = anyOf(random, cluster.running.filter((id) => id !== leader));
    if (leader === undefined || victim === undefined) return;
    const { state } = cluster.node(victim);
    if (state.level < swarm.level) return;
    this.finish();
    this.#victim = victim;
    trace.add("fault", `${victim} will apply a command wrongly`);
    const apply = state.apply.bind(state);
    state.apply = (index, payload, values) => {
      const text = latin1Text(payload);
      return apply(
        index,
        text.includes(RIGHT) ? latin1Bytes(text.replace(RIGHT, WRONG)) : payload,
        values,
      );
    };
    cluster.host(leader).clock.soon(() => void this.#set(leader, RIGHT));
  }

  #set(id: string, body: string): Promise<unknown> {
    const { cluster } = this.#options;
    const set = { kind: "setRecord", of: "setting", name: RECORD, body: utf8(body) } as const;
    return cluster.node(id).execute(
      { checks: [], mutations: [set] },
      cluster.clock.now() + TIMEOUT_MS,
    );
  }
}
