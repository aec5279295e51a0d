/**
 * Three secure nodes of `keva init` under their unit, with default settings and encrypted continuous
 * backups. They have data that is older than their history, and the history is full.
 */

import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { basename } from "node:path";
import { parseMetrics } from "../../../bench/metrics.ts";
import { ETCDCTL, program, SCRIPT } from "../../support/needs.ts";
import { until } from "../../support/wait.ts";
import { BINARY } from "../support/cluster.ts";
import { ETCDCTL_TIMEOUTS } from "../support/etcd.ts";
import { FAKETIME, fakeTimeVariables } from "../support/faketime.ts";
import type { Machine } from "../support/machines.ts";
import { BALANCER, DATA, NICE_OF_NODES, SHARED, type Site } from "./site.ts";
import type { Account, Store } from "./store.ts";

export const KEVA_STORE = [FAKETIME, ETCDCTL, SCRIPT, program("age", "age-keygen", "--version")];

const BACKUPS = `${SHARED}/backups`;
const DROP_INS = "/etc/systemd/system/keva.service.d";
const OLD_ITEMS = 2_000;
const FILLER_BYTES = 256 * 1024;
const CURL =
  `curl -sS --fail --retry 9 --cacert ${DATA}/ca.pem --oauth2-bearer $(cat ${DATA}/operator.token)`;

export class KevaStore implements Store {
  readonly name = "Keva";
  readonly site: Site;
  readonly #release: string | undefined;
  readonly #accounts: Account[] = [];
  /** By its purpose, the last command that has set something up. */
  readonly #provisions = new Map<string, { machine: Machine; command: string }>();
  /** Counts the rotations, because a new token needs another name than the one that it replaces. */
  #generation = 1;
  #oldItems = "";

  /** With `release`, the nodes run that binary until they are upgraded. */
  constructor(site: Site, release?: string) {
    this.site = site;
    this.#release = release;
  }

  async setUp(): Promise<void> {
    await this.#configure();
    await this.#found();
    const items = Array.from(
      { length: OLD_ITEMS },
      (_, at) => `KEY_${at}=${`${at}`.repeat(200)}\n`,
    );
    this.site.write("old.env", items.join(""));
    await this.#provide(
      "old items",
      `keva import --prefix old/ --file ${SHARED}/old.env --in-parts`,
    );
    this.#oldItems = await this.#run("keva list old/ --values | sha256sum");
    await this.#onAll(`kill $(cat /run/keva.pid); until [ -e /run/keva.code ]; do sleep 0.1; done`);
    await this.#onAll(`rm ${DROP_INS}/past.conf; systemctl daemon-reload; systemctl start keva`);
    await this.healthy();
    await this.#fillHistory();
  }

  async admit(account: Account): Promise<void> {
    const { folder, prefixes, credential } = account;
    this.#accounts.push(account);
    await this.#handOutCa(account);
    if (credential === "certificate") {
      await this.#provide(
        `rules of ${folder}`,
        `for prefix in ${prefixes.join(" ")}; do for action in read watch write; do
          case $prefix in */) exact= ;; *) exact=", exact" ;; esac
          keva policy add "p, ${folder}, $prefix, $action$exact"; done; done`,
      );
    } else if (credential === "password") {
      const grants = prefixes.map((one) =>
        `role grant-permission ${folder} readwrite ${one} --prefix`
      );
      await this.#provide(`role of ${folder}`, etcdctl(`role add ${folder}`, ...grants));
    }
    await this.#issue(account);
  }

  async healthy(): Promise<void> {
    await until("three voters that serve", async () => {
      const { code, text } = await this.site.laptop.try(
        "curl -sS --fail --fail-early -m 5 --cacert ca.pem 'https://host[1-3]:3801/readyz' && keva status",
      );
      return code === 0 && text.includes("3 voters tolerate 1 failure.");
    });
  }

  async start(node: Machine): Promise<void> {
    await node.run("systemctl start keva");
  }

  async stop(node: Machine): Promise<void> {
    await node.run("systemctl stop keva");
  }

  kill(node: Machine): Promise<void> {
    return node.crash();
  }

  async setFrozen(node: Machine, isFrozen: boolean): Promise<void> {
    await node.run(`kill -${isFrozen ? "STOP" : "CONT"} $(cat /run/keva.pid)`);
  }

  async setDrained({ name }: Machine, isDrained: boolean): Promise<void> {
    await this.#run(`keva drain ${name} ${isDrained ? "" : "--undo"}`);
  }

  async replace(node: Machine): Promise<void> {
    await this.#run(`keva member remove ${node.name}`);
    await this.stop(node);
    await this.site.newVolume(node);
    await this.#join(node, await this.#run(`keva member invite ${node.name}`));
  }

  /** Keeps the node away until the others have deleted the log that it lacks. */
  async reboot(node: Machine): Promise<void> {
    await this.stop(node);
    const others = this.site.nodes.filter((other) => other !== node);
    const ofOthers = (name: string) => Promise.all(others.map((one) => this.metric(one, name)));
    const last = Math.max(...await ofOthers("keva_raft_last_index"));
    // The branch that is not taken fills the log but not the history. Enough real changes for three
    // snapshots would exceed the history's share of these small volumes.
    const key = btoa("filler");
    this.site.write(
      "txn.json",
      JSON.stringify({
        compare: [{ key, target: "VERSION", result: "GREATER", version: 0 }],
        success: [{ request_put: { key } }],
        failure: [{ request_put: { key, value: new Uint8Array(FILLER_BYTES).toBase64() } }],
      }),
    );
    const writer = others[0] as Machine;
    await until(`a log that begins after ${last}`, async () => {
      await writer.run(
        `${CURL} -d @${SHARED}/txn.json 'https://${writer.name}:3801/v3/kv/txn#[1-20]'`,
      );
      return Math.min(...await ofOthers("keva_raft_first_index")) > last + 1;
    });
    await this.start(node);
    await this.healthy();
    const received = await this.metric(node, "keva_snapshots_received_total");
    assert.ok(received > 0, `${node.name} has caught up without a snapshot`);
    this.site.log("operator", `bytes of history: ${await ofOthers("keva_history_changes_bytes")}`);
  }

  async metric(node: Machine, name: string): Promise<number> {
    const metrics = parseMetrics(
      await node.run(`${CURL} https://${node.name}:3801/metrics?etcd=true`),
    );
    return metrics.get(name) ?? assert.fail(`${node.name} has no metric ${name}`);
  }

  /** Restarts the node with this priority as leader. */
  async setPriority(node: Machine, priority: number): Promise<void> {
    await node.run(
      `printf '[Service]\\nEnvironment=KEVA_CLUSTER_LEADER_PRIORITY=${priority}\\n' > ${DROP_INS}/priority.conf
      systemctl daemon-reload; systemctl restart keva`,
    );
  }

  async upgrade(node: Machine): Promise<void> {
    await this.setDrained(node, true);
    await node.run(
      `ln -sf /opt/keva/${basename(BINARY)} /usr/local/bin/keva; systemctl restart keva`,
    );
  }

  /** `reload` is called while both the old and the new files are valid. */
  async rotateCa(reload: () => Promise<void>): Promise<void> {
    const handOut = async () => {
      await this.#run("keva ca show --out ca.pem");
      for (const account of this.#accounts) await this.#handOutCa(account);
    };
    await this.#run("keva ca rotate");
    await handOut();
    for (const one of this.#accounts) if (one.credential === "certificate") await this.#issue(one);
    await reload();
    await this.#run("keva ca rotate --finish");
    await handOut();
  }

  /** Replaces all tokens and users. `reload` is called while both the old and the new are valid. */
  async rotateTokens(reload: () => Promise<void>): Promise<void> {
    const accounts = this.#accounts.filter(({ credential }) => credential !== "certificate");
    const old = this.#generation++;
    for (const account of accounts) await this.#issue(account);
    await reload();
    for (const { folder, credential } of accounts) {
      const name = `${folder}-${old}`;
      await this.#run(
        credential === "token" ? `keva token revoke ${name}` : etcdctl(`user delete ${name}`),
      );
    }
  }

  /** A command may refuse to repeat its work, as long as it harms nothing. */
  async provideAgain(): Promise<void> {
    for (const { machine, command } of this.#provisions.values()) {
      const { code, text } = await machine.try(command);
      this.site.log("operator", `${text}exit code ${code}`);
    }
  }

  /** Checks the old items, the doctor's verdict, and that the backups reach the present. */
  async check(): Promise<void> {
    assert.equal(await this.#run("keva list old/ --values | sha256sum"), this.#oldItems);
    await this.#run("keva put old-enough yes");
    const backups = `--age-identity backup.key ${BACKUPS}`;
    await until("the last write in the backups", async () => {
      const { code, text } = await this.site.laptop.try(
        `keva backup print ${backups} old --raw-prefix`,
      );
      return code === 0 && text.match(/^\{"key"/gm)?.length === OLD_ITEMS + 1;
    });
    this.site.log("operator", await this.#run(`keva backup verify ${backups}`));
    const { code, text } = await this.site.laptop.try("keva doctor");
    this.site.log("operator", text);
    assert.ok(code <= 1, text); // A busy machine causes warnings.
  }

  /** The first start is two days ago, which is longer than the history lasts. */
  async #configure(): Promise<void> {
    const key = await this.#run("age-keygen -o backup.key 2> /dev/null; age-keygen -y backup.key");
    this.site.write(
      "keva.toml",
      `[http]\nhosts = ["${BALANCER}"]\n[backup]\nto = "${BACKUPS}"\nage_recipients = ["${key.trim()}"]\n`,
    );
    this.site.write("clock", "-2d");
    const past = Object.entries(fakeTimeVariables(`${SHARED}/clock`)).map((pair) => pair.join("="));
    await this.#onAll(`install -d -o keva -g keva ${BACKUPS}; mkdir ${DROP_INS}
      cp ${SHARED}/keva.toml /etc/keva
      printf '[Service]\\nNice=${NICE_OF_NODES}\\n' > ${DROP_INS}/site.conf
      printf '[Service]\\nEnvironment=${past.join(" ")}\\n' > ${DROP_INS}/past.conf`);
    if (this.#release === undefined) return;
    await this.site.install(this.#release, "keva-released");
    // A launcher needs its folder next to it.
    const library = `${this.#release}.lib`;
    if (existsSync(library)) {
      cpSync(library, this.site.path("bin/keva-released.lib"), { recursive: true });
    }
    await this.#onAll(`ln -sf ${SHARED}/bin/keva-released /usr/local/bin/keva`);
  }

  async #found(): Promise<void> {
    const [first, ...others] = this.site.nodes as [Machine, ...Machine[]];
    const printed = await this.#provideNode(first, "keva init");
    for (const node of others) await this.#join(node, printed);
    await this.#provide("login", `${/keva login keva\S+/.exec(printed)}`);
    await this.#run("keva ca show --out ca.pem");
    await this.healthy();
  }

  async #join(node: Machine, printed: string): Promise<void> {
    await this.#provideNode(node, `${/keva join keva\S+/.exec(printed)}`);
  }

  #provideNode(node: Machine, command: string): Promise<string> {
    const whole = `${command} --no-serve -w ${DATA} && systemctl enable --now keva`;
    return this.#provide(node.name, whole, node);
  }

  async #fillHistory(): Promise<void> {
    const first = Number(/revision (\d+)/.exec(await this.#run("keva put filler first"))?.[1]);
    const node = this.site.nodes[0] as Machine;
    await node.run(`head -c ${FILLER_BYTES} /dev/urandom > filler`);
    await until("a full history", async () => {
      await node.run(
        `${CURL} -X PUT --data-binary @filler 'https://host1:3801/v1/storage/key/filler#[1-20]'`,
      );
      return await this.metric(node, "keva_history_oldest_revision") > first;
    });
  }

  async #handOutCa({ folder }: Account): Promise<void> {
    await this.#provide(`CA of ${folder}`, `keva ca show --out ${SHARED}/${folder}/ca.pem`);
  }

  async #issue({ folder, prefixes, credential }: Account): Promise<void> {
    const [name, path] = [`${folder}-${this.#generation}`, `${SHARED}/${folder}`];
    const password = crypto.randomUUID();
    const commands = {
      token: `keva token create ${name} --prefix ${
        prefixes.join(" --prefix ")
      } --out ${path}/token`,
      certificate: `keva ca issue ${folder} --out ${path}/client.pem`,
      password: `echo ${name} > ${path}/user; echo ${password} > ${path}/password
        ${etcdctl(`user add ${name}:${password}`, `user grant-role ${name} ${folder}`)}`,
    };
    await this.#provide(`credential of ${folder}`, commands[credential]);
  }

  #provide(purpose: string, command: string, machine = this.site.laptop): Promise<string> {
    this.#provisions.set(purpose, { machine, command });
    return machine.run(command);
  }

  #run(command: string): Promise<string> {
    return this.site.laptop.run(command);
  }

  async #onAll(command: string): Promise<void> {
    await Promise.all(this.site.nodes.map((node) => node.run(command)));
  }
}

function etcdctl(...commands: string[]): string {
  const lines = commands.map((command) => `etcdctl ${command} ${ETCDCTL_TIMEOUTS.join(" ")}`);
  return `(eval "$(keva profile env)"; ${lines.join("; ")})`;
}
