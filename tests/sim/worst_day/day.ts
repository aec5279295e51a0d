/**
 * An operator who makes mistakes, one after the other, and repairs each by the runbooks. `site.ts` has
 * what must hold meanwhile. The cases that the runbooks name as undetectable are left out.
 */

import assert from "node:assert/strict";
import { locationText } from "../../../src/base/mod.ts";
import { type NewToken, nobody } from "../../../src/api/service/mod.ts";
import { StoredBackup } from "../../support/stored_backup.ts";
import { changeAuthority } from "./authority.ts";
import { type Command, Commands } from "./commands.ts";
import { Site, type SiteOptions } from "./site.ts";

const NAMES = ["n1", "n2", "n3", "n4", "n5"];
const MISTAKES = 4;
const RULE = "p, ci, app/, write";

export async function runWorstDay(options: SiteOptions): Promise<void> {
  const site = new Site(options);
  await site.start();
  await new Operator(site).work();
}

class Operator {
  readonly #site: Site;
  readonly #commands: Commands;
  #hasToken = false;
  #hasRule = false;

  constructor(site: Site) {
    this.#site = site;
    this.#commands = new Commands(site);
  }

  async work(): Promise<void> {
    const site = this.#site;
    const mistakes = [
      () => this.#removeAndAddAgain(),
      () => this.#changeAccess(),
      () => this.#shareInvitation(),
      () => this.#drainAndUndo(),
      () => this.#wipe(),
      () => this.#rollBack(),
      () => this.#clone(),
      () => this.#restoreAll(),
      () => this.#restoreOne(),
      () => this.#harmBackups(),
    ];
    for (let count = 0; count < MISTAKES; count++) {
      await this.#growTo(site.pick([3, 3, 4]));
      await site.pick(mistakes)();
      await this.#commands.thaw();
      await this.#commands.deliverCopies();
      await site.settle();
      this.#assertAccess();
    }
    if (site.random.chance(1, 3)) {
      await this.#growTo(3);
      await changeAuthority(site, this.#commands, () => this.#restoreAll());
    }
  }

  // --- Commands that are repeated and late --------------------------------------------------------

  async #growTo(count: number): Promise<void> {
    const site = this.#site;
    while (site.members.length < count) {
      await this.#add(NAMES.find((name) => !site.members.includes(name)) as string, "invite");
      await site.settle();
    }
  }

  async #add(name: string, how: "invite" | "replace"): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    cluster.scrap(name);
    cluster.listed.delete(name);
    const command: Command<{ invitation: { reveal(): string } }> = {
      text: `member ${how} ${name}`,
      send: ({ members }, options) => members[how](nobody, { name, ...options }),
    };
    const invited = await this.#commands.run(command);
    await this.#commands.thaw();
    const joined = await cluster.wait(cluster.join(name, invited?.invitation.reveal() as string));
    assert.ok(joined.ok, joined.ok ? "" : `${name} cannot join: ${joined.error.reason}`);
    await this.#commands.repeat(command);
    await this.#commands.deliverCopies();
    await cluster.start(name);
    site.members.push(name);
  }

  async #replace(name: string): Promise<void> {
    const site = this.#site;
    await site.until(
      "a leader",
      () =>
        site.awake.some((id) => id !== name && site.cluster.node(id).consensus.role === "leader"),
    );
    site.cluster.ended(name);
    site.giveUp(name);
    await this.#add(name, "replace");
  }

  async #removeAndAddAgain(): Promise<void> {
    const site = this.#site;
    await this.#growTo(4);
    const name = site.pick(site.members);
    site.giveUp(name);
    this.#commands.freeze(site.pick(site.members));
    const command: Command<{ isComplete: boolean }> = {
      text: `member remove ${name}`,
      send: ({ members }, options) => members.remove(nobody, { name, ...options }),
    };
    await site.until(
      `the end of ${name}`,
      async () => (await this.#commands.run(command))?.isComplete === true,
    );
    await this.#commands.repeat(command);
    await this.#add(name, "invite");
  }

  async #changeAccess(): Promise<void> {
    const site = this.#site;
    const commands = this.#commands;
    commands.freeze(site.pick(site.members));
    for (let count = 2 + site.random.below(3); count > 0; count--) {
      await commands.run<unknown>({
        text: this.#hasToken ? "token revoke ci" : "token create ci",
        send: this.#hasToken
          ? ({ auth }, options) => auth.tokens.revoke(nobody, "ci", options)
          : ({ auth }, options) => auth.tokens.create(nobody, { name: "ci", roles: [] }, options),
        done: ["tokenMissing", "tokenExists"],
      });
      this.#hasToken = !this.#hasToken;
      const change = this.#hasRule ? "remove" : "add";
      await commands.run({
        text: `policy ${change}`,
        send: ({ auth }, options) => auth.policies[change](nobody, RULE, options),
        done: ["policyMissing", "policyExists"],
      });
      this.#hasRule = !this.#hasRule;
    }
  }

  /** Two users have one invitation, and repeat their logins while a node is frozen. */
  async #shareInvitation(): Promise<void> {
    const site = this.#site;
    const commands = this.#commands;
    const name = "ann";
    const invited = await commands.run({
      text: `token invite ${name}`,
      send: ({ auth }, options) => auth.logins.invite(nobody, { name, roles: [] }, options),
    });
    const secret = invited?.secret.reveal() as string;
    const logins = ["first", "second"].map((nonce): Command<NewToken> => ({
      text: `login of the ${nonce} user`,
      send: ({ auth }) => auth.logins.redeem({ name, secret, nonce }),
    }));
    const tokens = new Set<string>();
    const refused = new Set<number>();
    await site.until("one token and one refusal", async () => {
      for (const [user, answer] of (await commands.race(logins)).entries()) {
        if (answer?.ok) tokens.add(`${user} ${answer.value.token.reveal()}`);
        else if (answer?.error.code === "loginRefused") refused.add(user);
      }
      assert.ok(tokens.size <= 1, "an invitation has given two tokens");
      assert.ok(refused.size <= 1, "a valid invitation was refused");
      return tokens.size + refused.size === 2;
    });
    commands.freeze(site.pick(site.members));
    const winner = refused.has(0) ? 1 : 0;
    const again = await commands.run(logins[winner] as Command<NewToken>);
    assert.ok(tokens.has(`${winner} ${again?.token.reveal()}`), "a repetition got another token");
    await commands.run({
      text: `token revoke ${name}`,
      send: ({ auth }, options) => auth.tokens.revoke(nobody, name, options),
      done: ["tokenMissing"],
    });
  }

  #assertAccess(): void {
    const { state } = this.#site.cluster.node(this.#site.members[0] as string);
    assert.deepEqual(
      [state.records("token").length > 0, state.records("policy").length > 0],
      [this.#hasToken, this.#hasRule],
      "a late command has changed a token or a rule",
    );
    assert.deepEqual(state.records("login"), [], "a late command has made an invitation");
  }

  /** If a late copy drains the node again, the cluster never settles. */
  async #drainAndUndo(): Promise<void> {
    const site = this.#site;
    const at = site.pick(site.members);
    for (const step of ["drain", "endDrain"] as const) {
      await this.#commands.run<unknown>({
        text: `${step} ${at}`,
        at,
        send: ({ admin }, options) => admin[step](nobody, at, options),
      });
    }
    const to = locationText(site.cluster.locationOf(at));
    await this.#commands.repeat({
      text: `member move ${at}`,
      send: ({ members }) => members.move(nobody, { name: at, to }),
    });
    await this.#commands.repeat({
      text: "upgrade finish",
      send: ({ admin }) => admin.finishUpgrade(nobody),
    });
  }

  // --- Disks --------------------------------------------------------------------------------------

  async #wipe(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    const id = site.pick(
      ["n1", site.pick(site.members)].filter((one) => site.members.includes(one)),
    );
    site.say(`starts ${id} on an empty disk`);
    cluster.crash(id);
    cluster.wipe(id);
    cluster.keys.set(id, site.random.bytes(32));
    await this.#keepStarting(id);
    await this.#replace(id);
  }

  /** The leader fails afterwards, so that only the copy and a node without the last writes are up. */
  async #rollBack(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    const leader = await cluster.leader();
    const [id, lagging] = site.members.filter((one) => one !== leader) as [string, string];
    const copy = cluster.disk(id).afterCrash("drop");
    if (site.random.chance(1, 2)) {
      cluster.kill(id);
      await cluster.start(id);
      await site.settle();
    }
    cluster.crash(lagging);
    const count = site.acknowledged.length;
    await site.until("further writes", () => site.acknowledged.length > count + 3);
    site.say(`starts ${id} on an older copy`);
    cluster.crash(id);
    cluster.copyTo(id, copy);
    await cluster.start(id);
    await site.until(`the end of ${id}`, () => !cluster.isRunning(id));
    const others = site.awake;
    for (const one of others) cluster.crash(one);
    await cluster.start(lagging);
    await this.#keepStarting(id);
    for (const one of others) await cluster.start(one);
    if (!cluster.isRunning(id)) await this.#replace(id);
  }

  async #clone(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    const id = site.pick(site.members);
    site.say(`starts a clone of ${id}`);
    cluster.names.set("clone", id);
    cluster.copyTo("clone", cluster.disk(id));
    await site.wait(site.random.below(2_000));
    await this.#keepStarting("clone");
    assert.ok(!cluster.isRunning("clone"), `the clone of ${id} runs`);
  }

  /** As a service manager does. */
  async #keepStarting(id: string): Promise<void> {
    const site = this.#site;
    for (let count = 0; count < 4; count++) {
      if (!site.cluster.isRunning(id)) await site.cluster.start(id);
      await site.wait(2 * site.cluster.electionTimeoutMs);
    }
  }

  // --- Backups ------------------------------------------------------------------------------------

  /** Takes a backup, and then all machines fail. */
  async #disaster(survivors: readonly string[]): Promise<StoredBackup> {
    const site = this.#site;
    const { cluster } = site;
    const id = site.pick(site.members);
    const saved = [...site.acknowledged];
    // A node makes no backup of a state that it has received but not stored yet.
    const isStored = () => cluster.node(id).consensus.applied === cluster.node(id).applied;
    await site.until(
      "a backup",
      async () => await cluster.get(id, "none") === undefined && isStored(),
    );
    const backup = await StoredBackup.of(cluster, id);
    for (const one of cluster.running) cluster.crash(one);
    site.replaceCluster(survivors, saved);
    return backup;
  }

  async #restoreAll(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    site.say("restores each node with its own file");
    const ids = site.members;
    const backup = await this.#disaster(ids);
    const listed = new Set<string>();
    for (const id of ids) {
      cluster.wipe(id);
      for (const founder of (await backup.restoreTo(cluster, id)).founders) listed.add(founder);
    }
    assert.deepEqual([...listed].filter((id) => !ids.includes(id)), []);
    for (const left = [...ids]; left.length > 0;) {
      await cluster.start(left.splice(site.random.below(left.length), 1)[0] as string);
      await site.wait(site.random.below(3_000));
    }
  }

  /** The other nodes return with their old data. */
  async #restoreOne(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    const id = site.pick(site.members);
    const others = site.members.filter((one) => one !== id);
    site.say(`restores only ${id}`);
    const backup = await this.#disaster([id]);
    cluster.wipe(id);
    cluster.listed.set(id, [id]);
    cluster.keysInFiles.set(id, new Map([[id, [cluster.keyOf(id)]]]));
    assert.ok((await backup.tryRestore(cluster, id, { asConfigured: true })).ok);
    await cluster.start(id);
    await site.settle();
    cluster.mayFound = site.isKeyed;
    for (const one of others) await cluster.start(one);
    await site.until("the end of the old nodes", () => cluster.running.length === 1);
    await this.#keepStarting(site.pick(others));
    for (const one of others) cluster.scrap(one);
  }

  async #harmBackups(): Promise<void> {
    const site = this.#site;
    const { cluster, neighbour, share } = site;
    const origin = cluster.node(site.members[0] as string).origin as string;
    const present = () => site.backups.get(origin)?.filter((path) => share.exists(path)) ?? [];
    const isAtRest = () =>
      cluster.running.every((id) => !cluster.node(id).status().backup?.job?.isRunning);
    await site.until("two backups", () => present().length >= 2 && isAtRest());
    site.say("cuts the newest backup short, and starts the neighbour on an empty disk");
    site.backups.set(origin, present());
    share.open(site.backups.get(origin)?.pop() as string, "write").truncate(100);
    neighbour.crash("n1");
    neighbour.wipe("n1");
    await neighbour.start("n1");
    await site.wait(30_000);
    await site.hangShare(site.random.below(20_000));
  }
}
