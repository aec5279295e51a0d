/**
 * One seed for clusters that form themselves. Replicas start in any order, are scaled, and lose volumes
 * and addresses, while DNS gives late and partial answers, the network splits and processes die.
 *
 * At all times there is at most one cluster. No acknowledged write is lost, and when the faults end,
 * exactly the running replicas become voters. Meanwhile the cluster is often at its quota.
 */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { Fleet, type Pod } from "./fleet.ts";
import { QuotaLoad } from "./quota.ts";
import { runSoleVoter } from "./sole_voter.ts";

const STEP_MS = 100;
const SETTLE_MS_MAX = 180_000;
const CHANGES = 4;
const SOLE_VOTER_EVERY = 15;

/** Why the seed fails, or null. */
export async function runReplicas(
  seed: number,
  onLog: (line: string) => void = () => {},
): Promise<string | null> {
  try {
    if (seed % SOLE_VOTER_EVERY === 0) await runSoleVoter(seed, onLog);
    else await new Run(seed, onLog).all();
    return null;
  } catch (error) {
    return error instanceof assert.AssertionError ? error.message : String((error as Error).stack);
  }
}

class Run {
  readonly #fleet: Fleet;
  readonly #quota: QuotaLoad;
  readonly #size: number;
  readonly #note: (what: string) => void;
  /** The replicas that the orchestrator keeps running. */
  #wanted: Pod[] = [];
  readonly #acknowledged: string[] = [];
  #writes = 0;

  constructor(seed: number, onLog: (line: string) => void) {
    this.#size = seed % 4 === 0 ? 5 : 3;
    this.#fleet = new Fleet({ seed, size: this.#size, onLog });
    this.#quota = new QuotaLoad(this.#fleet, seed);
    this.#note = (what) => onLog(`${this.#fleet.clock.now()} --- ${what}`);
  }

  async all(): Promise<void> {
    await this.#bootstrap();
    const changes = [
      () => this.#scale(),
      () => this.#scale(),
      () => this.#loseVolume(),
      () => this.#moveAll(),
    ];
    for (let count = 0; count < CHANGES; count++) {
      await this.#pick(changes)();
      await this.#storm(this.#fleet.random.below(8_000));
      await this.#settle();
    }
    await this.#until("the quota refuses a write", () => this.#quota.refusals > 0);
    await this.#shrink();
    await this.#loseMajority();
  }

  /** With up to twice as many replicas as the size, and sometimes two with the first name. */
  async #bootstrap(): Promise<void> {
    const fleet = this.#fleet;
    const { random } = fleet;
    const count = this.#size + this.#pick([0, 0, 2, this.#size]);
    this.#wanted = Array.from({ length: count }, (_, number) => fleet.add(number));
    const twins = random.chance(1, 2) ? [fleet.pods[0] as Pod, fleet.add(0)] : [];
    if (twins.length > 0) {
      // Each of them would stop at the sight of the other.
      const hidden = (asker: Pod, address: string) =>
        twins.includes(asker) && twins.some((one) => one !== asker && one.address === address);
      fleet.answer = (asker, listed) => listed.filter((address) => !hidden(asker, address));
      for (const pod of this.#wanted.slice(1)) fleet.start(pod);
      for (const pod of twins) fleet.clock.after(random.below(100), () => fleet.start(pod));
      await this.#pass(random.between(500, 5_000));
      await this.#dropTwin(twins);
    }
    await this.#storm(random.between(5_000, 30_000));
    await this.#settle();
  }

  /** Stops the one of two replicas with the first name that the others have not chosen. */
  async #dropTwin(twins: readonly Pod[]): Promise<void> {
    const fleet = this.#fleet;
    await this.#until("one of two founders wins", () => twins.some(({ node }) => node));
    const winner = this.#wanted[0] = twins.find(({ node }) => node) as Pod;
    const loser = twins.find((pod) => pod !== winner) as Pod;
    await this.#pass(1_000);
    fleet.kill(loser);
    fleet.pods.splice(fleet.pods.indexOf(loser), 1);
  }

  /** Down by signals or by kills that leave a majority; up on new or old volumes. */
  async #scale(): Promise<void> {
    const fleet = this.#fleet;
    const before = this.#wanted.length;
    const count = before > this.#size ? this.#size : before + fleet.random.between(1, 3);
    this.#note(`scale from ${before} to ${count}`);
    const ended = this.#wanted.splice(count);
    const isKilled = 2 * count > before && fleet.random.chance(1, 2);
    for (const pod of ended) {
      pod.isListed = false;
      if (isKilled) fleet.kill(pod);
      else fleet.stop(pod);
    }
    for (let number = before; number < count; number++) {
      const old = fleet.pods.find(({ name }) => name === `keva-${number}`);
      if (old !== undefined) old.address = fleet.newAddress();
      this.#wanted.push(old ?? fleet.add(number));
    }
    await this.#until("replicas stop", () => ended.every(({ process }) => process === undefined));
  }

  #loseVolume(): void {
    const pod = this.#pick(this.#wanted);
    this.#note(`${pod.name} loses its volume`);
    this.#fleet.loseVolume(pod);
    if (this.#fleet.random.chance(1, 2)) pod.address = this.#fleet.newAddress();
  }

  /** To new addresses, or each to that of its neighbour. */
  #moveAll(): void {
    const fleet = this.#fleet;
    this.#note("all addresses change");
    const old = this.#wanted.map(({ address }) => address);
    const isSwap = fleet.random.chance(1, 2);
    this.#wanted.forEach((pod, at) => {
      fleet.kill(pod);
      pod.address = isSwap ? old[(at + 1) % old.length] as string : fleet.newAddress();
    });
  }

  /** A replica that restarts with too little room serves no clients, and limits no other. */
  async #shrink(): Promise<void> {
    const fleet = this.#fleet;
    const pod = this.#pick(this.#wanted);
    this.#note(`${pod.name} becomes too small`);
    pod.isTooSmall = true;
    fleet.kill(pod);
    await this.#storm(fleet.random.below(4_000));
    this.#calm();
    await this.#until(
      "the small replica serves no clients",
      () => /has room for/.test(pod.node?.metrics().status.outage?.reason ?? ""),
    );
    await this.#pass(2_000);
    assert.ok(this.#wanted.every(({ node }) => node?.state.quotaBytes !== 1), "its quota applies");
    pod.isTooSmall = false;
    fleet.kill(pod);
    await this.#settle();
  }

  /** All volumes but that of one initial member are lost, while that one is down or not. */
  async #loseMajority(): Promise<void> {
    const fleet = this.#fleet;
    const survivor = this.#pick(this.#wanted.slice(0, this.#size));
    this.#note(`only ${survivor.name} keeps its volume`);
    for (const pod of fleet.pods) if (pod !== survivor) fleet.loseVolume(pod);
    this.#wanted = this.#wanted.filter((pod) => pod !== survivor);
    for (let count = 0; count < 2; count++) this.#wanted.push(fleet.add(10 + count));
    const empty = [...this.#wanted];
    fleet.kill(survivor);
    survivor.isListed = fleet.random.chance(1, 2);
    await this.#storm(10_000);
    this.#wanted.push(survivor);
    await this.#storm(10_000);
    this.#calm();
    await this.#until(
      "empty replicas name keva recover",
      () => empty.every(({ waitsFor }) => /no quorum.*"keva recover"/.test(waitsFor ?? "")),
    );
    assert.deepEqual(empty.filter(({ node }) => node).map(({ name }) => name), []);
  }

  // --- Faults, and their end --------------------------------------------------------------------

  async #storm(durationMs: number): Promise<void> {
    const fleet = this.#fleet;
    const { random, network, clock } = fleet;
    const endMs = clock.now() + durationMs;
    const faults = [
      () => fleet.start(this.#pick(this.#wanted)),
      () => fleet.start(this.#pick(this.#wanted)),
      () => this.#wanted.forEach((pod) => fleet.start(pod)),
      () => fleet.kill(this.#pick(this.#wanted)),
      () => fleet.crash(this.#pick(this.#wanted)),
      () => this.#split(),
      () => {
        fleet.answer = (_, listed) => listed.filter(() => random.chance(2, 3));
        fleet.dnsDelayMsMax = this.#pick([5, 500, 3_000]);
      },
      () => {
        network.heal();
        fleet.answer = (_, listed) => listed;
      },
    ];
    while (clock.now() < endMs) {
      this.#pick(faults)();
      await this.#pass(this.#pick([STEP_MS, 300, 1_500]));
    }
  }

  /** Two groups that see only themselves, in DNS too. */
  #split(): void {
    const fleet = this.#fleet;
    const all = fleet.pods.map(({ address }) => address);
    const side = all.filter(() => fleet.random.chance(1, 2));
    this.#note(`split off ${side}`);
    fleet.network.heal();
    fleet.network.partition(side, all.filter((one) => !side.includes(one)));
    fleet.answer = ({ address }, listed) =>
      listed.filter((one) => side.includes(one) === side.includes(address));
  }

  #calm(): void {
    const fleet = this.#fleet;
    this.#note("faults end");
    fleet.network.heal();
    fleet.answer = (_, listed) => listed;
    fleet.dnsDelayMsMax = 5;
    for (const pod of this.#wanted) fleet.start(pod);
  }

  async #settle(): Promise<void> {
    const fleet = this.#fleet;
    this.#calm();
    const names = this.#wanted.map(({ name }) => name).sort().join();
    await this.#until(`the voters are ${names}`, () => fleet.voters?.join() === names);
    const written = this.#acknowledged.length;
    await this.#until("a write succeeds", () => this.#acknowledged.length > written);
    const keys = [...this.#acknowledged];
    await this.#until(
      "all replicas have all acknowledged writes",
      () => this.#wanted.every(({ node }) => keys.every((key) => node?.state.find(utf8(key)))),
    );
  }

  // --- Time, load and the invariant -------------------------------------------------------------

  async #until(what: string, holds: () => boolean): Promise<void> {
    const { clock, pods } = this.#fleet;
    const endMs = clock.now() + SETTLE_MS_MAX;
    while (!holds()) {
      const waiting = pods.flatMap(({ name, node, waitsFor }) =>
        node ? [] : `${name}: ${waitsFor}`
      );
      assert.ok(clock.now() < endMs, `never: ${what}\n${waiting.join("\n")}`);
      await this.#pass(STEP_MS);
    }
  }

  async #pass(durationMs: number): Promise<void> {
    const fleet = this.#fleet;
    for (let left = durationMs; left > 0; left -= STEP_MS) {
      this.#write();
      this.#quota.send();
      await fleet.clock.advance(STEP_MS);
      this.#quota.check();
      assert.ok(fleet.failures.length === 0, fleet.failures.join("; "));
      assert.ok(fleet.founded.size <= 1, "a second cluster was founded");
    }
  }

  #write(): void {
    const { node } = this.#pick(this.#fleet.pods);
    const key = `key ${++this.#writes}`;
    const put = { kind: "put", key: utf8(key), value: utf8("x"), contentType: "" } as const;
    void node?.execute({ checks: [], mutations: [put] }, this.#fleet.clock.now() + 2_000)
      .then((outcome) => {
        if (!outcome.ok || outcome.value.kind !== "writeApplied") return;
        this.#acknowledged.push(key);
        if (node.membership.voters.length === 1) {
          this.#fleet.failures.push("one voter took a write");
        }
      });
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#fleet.random.below(choices.length)] as T;
  }
}
