/**
 * Sends administrative commands as a client does, and keeps a copy of each. The copies arrive at any
 * later time: with their stamps at any node, and without them at a node that was frozen meanwhile.
 */

import assert from "node:assert/strict";
import { limits, type Result } from "../../../src/base/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { PolicyInForce, Service, type ServiceError } from "../../../src/api/service/mod.ts";
import { fakeSigner } from "../../support/fake_signer.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import type { Site } from "./site.ts";

type Answer<T> = Result<T, ServiceError>;

export type Command<T> = {
  readonly text: string;
  /** The only node that takes it. */
  readonly at?: string;
  readonly send: (service: Service, options: { asOf?: string | undefined }) => Promise<Answer<T>>;
  /** Errors that show that an earlier attempt has done it. */
  readonly done?: readonly ServiceError["code"][];
};

const PATIENCE_MS = 8_000;

export class Commands {
  readonly #site: Site;
  readonly #services = new WeakMap<Node, Promise<Service>>();
  readonly #copies: { readonly command: Command<unknown>; readonly asOf: string }[] = [];
  #frozen:
    | { readonly id: string; readonly at: number; readonly waiting: Command<unknown>[] }
    | null = null;

  constructor(site: Site) {
    this.#site = site;
  }

  /** Repeats it until it is done. Undefined if the answer to the successful attempt was lost. */
  async run<T>(command: Command<T>): Promise<T | undefined> {
    const site = this.#site;
    site.say(command.text);
    let asOf = "now";
    let value: T | undefined;
    await site.until(command.text, async () => {
      const answer = await this.#send(command, command.at ?? site.pick(site.awake), asOf);
      if (answer === null) return false;
      if (!answer.ok && answer.error.asOf !== undefined) {
        asOf = answer.error.asOf;
        this.#copies.push({ command, asOf });
      }
      if (answer.ok) value = answer.value;
      const isLost = site.random.chance(1, 5);
      return !isLost && (answer.ok || command.done?.includes(answer.error.code) === true);
    });
    if (command.at === undefined) this.#frozen?.waiting.push(command);
    if (site.random.chance(1, 2)) await this.deliverCopies();
    return value;
  }

  /** The operator types it again, and does not mind a refusal. */
  async repeat(command: Command<unknown>): Promise<void> {
    const site = this.#site;
    site.say(`again: ${command.text}`);
    const first = await this.#send(command, site.pick(site.awake), "now");
    if (first?.ok === false) await this.#send(command, site.pick(site.awake), first.error.asOf);
  }

  /** Some of them, and the newest. They may arrive again later. */
  async deliverCopies(): Promise<void> {
    const site = this.#site;
    const older = this.#copies.slice(0, -1).filter(() =>
      site.random.chance(3, this.#copies.length + 2)
    );
    for (const { command, asOf } of [...older, ...this.#copies.slice(-1)]) {
      const id = command.at ?? site.pick(site.awake);
      site.say(`late: ${command.text}`);
      if (site.awake.includes(id)) await this.#send(command, id, asOf);
    }
  }

  /** All commands until `thaw` also wait at this node. */
  freeze(id: string): void {
    const { cluster } = this.#site;
    this.#site.say(`${id} is frozen`);
    cluster.host(id).pause();
    this.#frozen = { id, at: cluster.clock.now(), waiting: [] };
  }

  async thaw(): Promise<void> {
    const site = this.#site;
    if (this.#frozen === null) return;
    const { id, at, waiting } = this.#frozen;
    this.#frozen = null;
    const { cluster } = site;
    const service = await this.#serviceOf(id);
    await site.wait(at + 2 * limits.adminWaitMsMax - cluster.clock.now());
    site.say(`${id} thaws`);
    cluster.host(id).resume();
    for (const command of waiting) void command.send(service, {});
    await site.wait(2 * cluster.electionTimeoutMs);
  }

  /** Sends them at the same moment, each to any node. Null for those without an answer. */
  async race<T>(commands: readonly Command<T>[]): Promise<(Answer<T> | null)[]> {
    const site = this.#site;
    const services = [];
    for (const _ of commands) services.push(await this.#serviceOf(site.pick(site.awake)));
    const answers: (Answer<T> | null)[] = commands.map(() => null);
    for (const [at, command] of commands.entries()) {
      site.say(command.text);
      void command.send(services[at] as Service, {}).then((answer) => answers[at] = answer);
    }
    const endMs = site.cluster.clock.now() + PATIENCE_MS;
    while (answers.includes(null) && site.cluster.clock.now() < endMs) await site.wait(20);
    return answers;
  }

  /** Null without an answer. */
  async #send<T>(command: Command<T>, id: string, asOf?: string): Promise<Answer<T> | null> {
    const site = this.#site;
    const endMs = site.cluster.clock.now() + PATIENCE_MS;
    let answer = null as Answer<T> | null;
    void command.send(await this.#serviceOf(id), { asOf }).then((one) => answer = one);
    while (answer === null && site.cluster.clock.now() < endMs) await site.wait(20);
    if (answer?.ok === false) site.say(`${id}: ${answer.error.detail}`);
    return answer;
  }

  #serviceOf(id: string): Promise<Service> {
    const { cluster, random } = this.#site;
    const replica = cluster.node(id);
    const open = async () => {
      const { clock } = cluster.host(id);
      const parts = { replica, clock, log: new MemoryLog(), hash: nativeHash(), random };
      const policy = await PolicyInForce.open(parts);
      assert.ok(policy.ok);
      const auth = { ...parts, policy: policy.value, required: true };
      const authority = { ...parts, certificateSigner: fakeSigner(random) };
      return new Service({ ...parts, auth, authority });
    };
    if (!this.#services.has(replica)) this.#services.set(replica, open());
    return this.#services.get(replica) as Promise<Service>;
  }
}
