/**
 * An operator who changes the members all the time: adds voters and spares, removes one or two at once,
 * moves nodes to other ports, and replaces nodes whose disks are lost or damaged. Names are used again.
 *
 * - Every change that has begun is finished when the faults end.
 * - A new voter has data, and a majority of the new voters has a member registry with it (M4).
 * - An invitation admits no more nodes than it was made for, no two members have one name, and a
 *   removed node never returns (M2).
 * - A removed node that can reach a member ends its process.
 */

import assert from "node:assert/strict";
import { locationText, type Result, sleep } from "../../../src/base/mod.ts";
import {
  entryOf,
  matchesRegistry,
  type StoredRegistry,
  storedRegistry,
} from "../../../src/consensus/members/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { clusterId } from "../../../src/node/core/options.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { isVoter, majority, type Membership } from "../../../src/consensus/raft/mod.ts";
import { nobody, type Service, type ServiceError } from "../../../src/api/service/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { Asking } from "../asking.ts";
import type { Audit } from "../checks/audit.ts";
import type { Nemesis } from "../faults/nemesis.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type MemberChangesOptions = {
  readonly cluster: SimCluster;
  readonly nemesis: Nemesis;
  readonly audit: Audit;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  /** The node is gone for good. Another one may take its name. */
  readonly onGone: (id: string) => void;
  readonly onWrong: (error: unknown) => void;
};

type Joining = {
  readonly how?: "invite" | "replace";
  readonly isSpare?: boolean;
  /** Absent: one is made for the name. */
  readonly invitation?: string | undefined;
};

const NAMES = ["n1", "n2", "n3", "n4", "n5", "n6", "n7"];
const MEMBERS_MAX = 5;
const POLL_MS = 100;
const CLUSTER = clusterId(nativeHash(), "sim").toHex();

export class MemberChanges {
  /** What the operator waits for; null at the end. */
  doing: string | null = null;
  /** The number of times that a leader has changed the voters. */
  count = 0;
  readonly #options: MemberChangesOptions;
  readonly #asking: Asking;
  /** The newest registry that any node has applied. */
  #newest: StoredRegistry | null = null;
  #recordsVersion = 0;
  /** The data directories of members that were leaving or gone. */
  readonly #leaving = new Set<string>();
  readonly #usedInvitations = new Map<string, string>();
  readonly #memberships = new WeakMap<Node, Membership>();
  #active = true;
  #hasLostDisk = false;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    if (this.#options.swarm.memberChanges) void this.#run().catch(this.#options.onWrong);
  }

  /** Finishes the current change, and then leaves only voters. */
  finish(): void {
    this.#active = false;
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  /** A node has ended, or does not start, and says that it was removed. */
  removed(id: string): void {
    this.check();
    assert.equal(entryOf(this.#newest, id), undefined, `the member ${id} says that it was removed`);
    this.#scrap(id);
  }

  /** Called after every event. */
  check(): void {
    const { cluster, swarm } = this.#options;
    if (!swarm.memberChanges || this.doing === null) return;
    for (const id of cluster.running) {
      const node = cluster.node(id);
      // With one disk lost and another full, no majority is left that would let the full node delete
      // its old values. So the operator adds space, as the refusal advises.
      if (this.#hasLostDisk && !this.#active && swarm.hasSmallDisks && node.parts.space.isFull) {
        cluster.disk(id).faults.capacityBytes = 2 * swarm.diskBytes;
      }
      if (node.state.recordsVersion > this.#recordsVersion) this.#checkRegistry(node);
      const before = this.#memberships.get(node);
      if (before === node.membership) continue;
      this.#memberships.set(node, node.membership);
      if (before !== undefined && node.consensus.role === "leader") this.#checkVoters(node, before);
    }
  }

  #checkRegistry({ state }: Node): void {
    this.#recordsVersion = state.recordsVersion;
    this.#newest = storedRegistry(state, CLUSTER);
    if (this.#newest === null) return;
    const { entries, removed } = this.#newest;
    assert.ok(entries.some(({ desiredRole }) => desiredRole === "voter"), "all voters are leaving");
    assert.equal(new Set(entries.map(({ id }) => id)).size, entries.length, "a name is used twice");
    for (const { id, directory, desiredRole } of [...entries, ...removed]) {
      if (desiredRole === "leaving" || desiredRole === "removed") this.#leaving.add(directory);
      else assert.ok(!this.#leaving.has(directory), `M2: ${id} has returned`);
    }
  }

  #checkVoters({ membership: { voters } }: Node, before: Membership): void {
    const { audit, nemesis, cluster } = this.#options;
    if (voters.length === before.voters.length) return;
    this.count++;
    const added = voters.find(({ id }) => !isVoter(before, id));
    if (added === undefined || nemesis.damaged.size > 0 || !cluster.ids.includes(added.id)) return;
    assert.ok(audit.lastDurable(added.id) > 0, `${added.id} becomes a voter without any data`);
    const knowing = voters.filter(({ id }) => audit.knows(id, added));
    assert.ok(
      knowing.length >= majority(voters.length),
      `M4: only ${knowing.length} of ${voters.length} voters have stored that ${added.id} exists`,
    );
  }

  async #run(): Promise<void> {
    const { cluster, random, swarm } = this.#options;
    await this.#until("a member registry", async () => {
      if (swarm.oldNodes === 0) await this.#ask(({ admin }) => admin.finishUpgrade(nobody));
      return this.#newest !== null || !this.#active;
    });
    while (this.#active) {
      await this.#act();
      this.#hasLostDisk = false;
      await this.#settle();
      const restsUntil = cluster.clock.now() + random.below(swarm.faultEveryMs);
      await this.#until("a rest", () => !this.#active || cluster.clock.now() >= restsUntil);
    }
    if (this.#newest !== null) await this.#leaveOnlyVoters();
    this.doing = null;
  }

  async #act(): Promise<void> {
    const { random, swarm } = this.#options;
    const members = this.#members();
    const dice = random.below(10);
    // A spare may replace a voter at any time. Together with a lost disk, that could be too much.
    const mayLose = this.#members("voter").length >= 3 && swarm.replaceAfterMs === 0;
    if (dice < 2 && mayLose) return await this.#replace(this.#pick(members));
    if (dice === 2) return await this.#move(this.#pick(members));
    if (dice === 3 || random.below(MEMBERS_MAX - 1) < members.length - 1) {
      const names = [this.#pick(members), ...random.chance(1, 3) ? [this.#pick(members)] : []];
      return void await Promise.all(names.map((name) => this.#remove(name)));
    }
    const free = NAMES.filter((name) => !members.includes(name));
    if (dice % 2 === 0) return await this.#add(free[0] as string);
    await this.#addSeveral(free, Math.min(2, MEMBERS_MAX - members.length));
  }

  /** `count` nodes join at once with one invitation. Then another one tries it. */
  async #addSeveral(free: readonly string[], count: number): Promise<void> {
    const { cluster, random } = this.#options;
    const [stranger, ...names] = free.slice(0, count + 1).reverse() as [string, ...string[]];
    for (const name of [stranger, ...names]) this.#scrap(name);
    let invitation: string | undefined;
    await this.#until(`an invitation for ${count} nodes`, async () => {
      invitation = (await this.#ask(({ members }) => members.inviteSeveral(nobody, { count })))
        ?.invitation.reveal();
      return invitation !== undefined;
    });
    const text = invitation as string;
    await Promise.all(
      names.map((name) => this.#join(name, { isSpare: random.chance(1, 4), invitation: text })),
    );
    if (names.every((name) => this.#usedInvitations.get(name) === text)) {
      const joined = await cluster.join(stranger, text, { timeoutMs: 0 });
      assert.ok(!joined.ok, `an invitation for ${count} nodes has admitted another one`);
      this.#scrap(stranger);
    }
    for (const name of names) this.#usedInvitations.delete(name);
  }

  async #add(name: string): Promise<void> {
    const { cluster, random } = this.#options;
    this.#scrap(name);
    const used = this.#usedInvitations.get(name);
    if (used !== undefined) {
      const joined = await cluster.join(name, used, { timeoutMs: 0 });
      assert.ok(!joined.ok, `an invitation has admitted a second ${name}`);
      this.#scrap(name);
    }
    await this.#join(name, { isSpare: random.chance(1, 4) });
  }

  async #replace(name: string): Promise<void> {
    const { cluster, nemesis, random, swarm, trace } = this.#options;
    trace.add("operator", `${name} loses its disk`);
    this.#hasLostDisk = true;
    if (swarm.faults.includes("bitFlip")) {
      nemesis.flip(name);
      await sleep(cluster.clock, random.below(2 * swarm.electionTimeoutMs));
    }
    this.#scrap(name);
    // The cluster takes this for a repeated command if the member has not recorded its version yet.
    if (entryOf(this.#newest, name)?.version !== "") {
      return await this.#join(name, { how: "replace" });
    }
    await this.#until(`the removal of ${name}`, async () => {
      await this.#remove(name);
      return entryOf(this.#newest, name) === undefined;
    });
    await this.#join(name, {});
  }

  async #join(
    name: string,
    { how = "invite", isSpare = false, invitation }: Joining,
  ): Promise<void> {
    const { cluster, nemesis, random, trace } = this.#options;
    await this.#until(`${name} joins after ${how}`, async () => {
      invitation ??= (await this.#ask(({ members }) => members[how](nobody, { name })))
        ?.invitation.reveal();
      if (invitation === undefined) return false;
      const joining = cluster.join(name, invitation, { isSpare, timeoutMs: 0 });
      const outage = random.chance(1, 4) ? [sleep(cluster.clock, random.below(100))] : [];
      const joined = await Promise.race([joining, ...outage]);
      if (joined === undefined) cluster.crash(name, "random");
      else if (!joined.ok) trace.add(name, `does not join: ${joined.error.reason}`);
      // A restart of all nodes with wrong clocks can advance the cluster time by hours.
      if (joined?.ok === false && /expired.*new one$/.test(joined.error.reason)) {
        invitation = undefined;
      }
      return joined?.ok === true;
    });
    this.#usedInvitations.set(name, invitation as string);
    nemesis.restart(name);
  }

  /** Once only. It may be refused, or take effect without an answer. */
  async #remove(name: string): Promise<void> {
    this.#options.trace.add("operator", `removes ${name}`);
    await this.#ask(({ members }) => members.remove(nobody, { name }));
  }

  async #move(name: string): Promise<void> {
    const { cluster, nemesis } = this.#options;
    const { peerPort, ...rest } = cluster.locationOf(name);
    const location = { ...rest, peerPort: peerPort + 2 };
    cluster.locations.set(name, location);
    nemesis.replaceProcess(name);
    await this.#until(`${name} moves`, async () => {
      await this.#ask(({ members }) => members.move(nobody, { name, to: locationText(location) }));
      return (entryOf(this.#newest, name)?.location ?? location).peerPort === location.peerPort;
    });
  }

  /** Waits until the voters are what the registry says, and no earlier request can take effect. */
  async #settle(): Promise<void> {
    const { cluster } = this.#options;
    const isDone = (id: string) =>
      cluster.isRunning(id) && cluster.node(id).consensus.role === "leader" &&
      matchesRegistry(this.#newest as StoredRegistry, cluster.node(id).membership);
    await this.#until("the end of the change", async () => {
      const leader = cluster.running.find(isDone);
      if (leader === undefined) return false;
      const { membership } = cluster.node(leader);
      // This is committed after the membership, and fails the checks of all older commands (M3).
      const fence = await this.#ask(({ members }) => members.invite(nobody, { name: "x" }), leader);
      return fence !== undefined && isDone(leader) &&
        cluster.node(leader).membership === membership;
    });
  }

  async #leaveOnlyVoters(): Promise<void> {
    const { cluster } = this.#options;
    await this.#until("the removal of spares", async () => {
      for (const name of this.#members("spare")) await this.#remove(name);
      return this.#members("spare").length === 0;
    });
    await this.#settle();
    const members = this.#members();
    const knowsMember = (node: Node) =>
      node.status().bookRevision !== undefined &&
      node.memberList().members.some(({ id, peerAddress }) =>
        members.includes(id) && peerAddress === `${id}:${cluster.locationOf(id).peerPort}`
      );
    for (const id of cluster.ids.filter((id) => !members.includes(id))) {
      const isOver = () => !cluster.isRunning(id) || !knowsMember(cluster.node(id));
      await this.#until(`the exit of the removed ${id}`, isOver);
      this.#scrap(id);
    }
  }

  #scrap(id: string): void {
    this.#options.nemesis.scrap(id);
    this.#options.onGone(id);
  }

  /** Undefined if it fails. A paused node is not asked, as it would act during a later change. */
  async #ask<T>(
    operation: (service: Service) => Promise<Result<T, ServiceError>>,
    id = this.#pick(this.#options.cluster.ids),
  ): Promise<T | undefined> {
    const { cluster, trace } = this.#options;
    if (!cluster.isRunning(id) || cluster.host(id).paused) return undefined;
    const answer = await this.#asking.ask(id, operation);
    if (answer?.ok) return answer.value;
    trace.add("operator", `${id}: ${answer?.error.detail ?? "no answer"}`);
    return undefined;
  }

  async #until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    this.doing = what;
    this.#options.trace.add("operator", `waits for: ${what}`);
    while (!await holds()) await sleep(this.#options.cluster.clock, POLL_MS);
  }

  #members(wanted?: "voter" | "spare"): string[] {
    const entries = this.#newest?.entries ?? [];
    return entries.filter(({ desiredRole }) => desiredRole === (wanted ?? desiredRole)).map((
      { id },
    ) => id);
  }

  #pick(ids: readonly string[]): string {
    return ids[this.#options.random.below(ids.length)] as string;
  }
}
