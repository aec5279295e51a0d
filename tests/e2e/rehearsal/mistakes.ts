/** Four mistakes of an operator, the commands that Keva prints to undo them, and a model of the data. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { until } from "../../support/wait.ts";
import type { KevaStore } from "../in_use/keva_store.ts";
import { DATA, ENDPOINTS, SHARED, VOLUME_MIB } from "../in_use/site.ts";
import type { Machine } from "../support/machines.ts";

const PREFIXES = ["old/", "shop/", "config/", "files/"];
/** It was written before the history begins. */
const OLD_SETTING = "old/KEY_7";
const FILE_BYTES = 16 * 1024;
/** Most of the data, and more than the tenth of the volume that the history has for itself. */
const FILES = VOLUME_MIB * 2 ** 20 / 8 / FILE_BYTES;
/** Ends without an error when nobody reads any more. */
const ANSWERS = "{ (while sleep 1 && echo y; do :; done); true; }";

type Item = { readonly key: string; readonly value: string };

export class Mistakes {
  readonly #store: KevaStore;
  /** The values under {@link PREFIXES} if no mistake had been made. */
  readonly #model = new Map<string, string>();
  readonly #undos: string[] = [];
  #goodRevision = 0;
  #orders = 0;

  constructor(store: KevaStore) {
    this.#store = store;
  }

  async make(): Promise<void> {
    await this.#prepare();
    // A put prints no undo, so the operator looks up the good value.
    await this.#run(`keva put ${OLD_SETTING} wrong`);
    const shown = /\d+/.exec(await this.#run(`keva history ${OLD_SETTING} 2> /dev/null | tail -1`));
    await this.#noteUndo(`keva revert ${OLD_SETTING} --to ${shown} --dry-run`);
    await this.#importWrongItems();
    const settings = itemsOf("KEY_", 300).slice(100).map(({ key, value }) => `${key}=${value}\n`);
    this.#store.site.write("staging.env", settings.join(""));
    await this.#noteUndo(`keva import ${SHARED}/staging.env --prefix config/ --prune`);
    await this.#noteUndo("keva delete --prefix files/");
    // Later writes, to keys that the mistakes have changed, deleted, created and not touched.
    for (const key of ["shop/1", "shop/1500", "shop/new", "files/1", "files/new"]) {
      await this.#put(key);
    }
    for (const at of [1, 150, 250, 999]) await this.#put(`config/KEY_${at}`);
    await this.#run("keva delete shop/2");
    this.#model.delete("shop/2");
  }

  async undo(): Promise<void> {
    const { site } = this.#store;
    for (const command of this.#undos) {
      // Without --yes, it needs a terminal on which its questions are answered.
      site.write("undo.sh", command);
      const { text } = await this.#whileOrdering(
        this.#run(
          `${ANSWERS} | script -qec 'bash ${SHARED}/undo.sh' /dev/null`,
        ),
      );
      site.log("operator", [command, ...text.split("\n").slice(-5)].join("\n"));
    }
    for (const node of site.nodes) {
      await until(
        `the history before the mistakes on ${node.name}`,
        async () =>
          await this.#store.metric(node, "keva_history_oldest_revision") <= this.#goodRevision,
      );
      const found = await this.#export(node);
      const keys = new Set([...found.keys(), ...this.#model.keys()]);
      const wrong = [...keys].filter((key) => found.get(key) !== this.#model.get(key));
      assert.ok(
        wrong.length === 0,
        `${wrong.length} keys differ from the model: ${wrong.slice(0, 20)}`,
      );
    }
  }

  async #prepare(): Promise<void> {
    Deno.mkdirSync(this.#store.site.path("shop"));
    await this.#store.admit({ folder: "shop", prefixes: PREFIXES, credential: "token" });
    for (const [key, value] of await this.#export(this.#store.site.nodes[0]!)) {
      this.#model.set(key, value);
    }
    const items = itemsOf("shop/", 1_000)
      .concat(itemsOf("config/KEY_", 200), itemsOf("files/", FILES, FILE_BYTES));
    await this.#run(`keva import ${this.#fileOf(items)}`);
    for (const { key, value } of items) this.#model.set(key, value);
    this.#goodRevision = await this.#put("shop/open");
  }

  /** The items are stored one by one, so orders under the same prefix come between them. */
  async #importWrongItems(): Promise<void> {
    const { text, revisions } = await this.#whileOrdering(
      this.#noteUndo(`keva import ${this.#fileOf(itemsOf("shop/", 2_000))} --parallel 4`),
    );
    const [, first, last] = /revisions (\d+) to (\d+)/.exec(text) ?? assert.fail(text);
    const isBetween = (revision: number) => Number(first) < revision && revision < Number(last);
    assert.ok(revisions.some(isBetween), "no order was written during the import");
  }

  /** Runs a command, keeps the undo that it prints, and returns its standard error. */
  async #noteUndo(command: string): Promise<string> {
    const text = await this.#run(`${command} > /dev/null`);
    this.#store.site.log("operator", text);
    this.#undos.push(
      /^to .*?: (keva revert .*)$/m.exec(text)?.[1] ?? assert.fail(`no undo: ${text}`),
    );
    return text;
  }

  /** Writes orders until `command` has ended. Returns its output and their revisions. */
  async #whileOrdering(command: Promise<string>): Promise<{ text: string; revisions: number[] }> {
    let isRunning = true;
    void Promise.allSettled([command]).then(() => isRunning = false);
    const revisions = [];
    while (isRunning) revisions.push(await this.#put(`shop/${this.#orders++}/order`));
    return { text: await command, revisions };
  }

  /** Writes as an application with a token of its own. Returns the revision. */
  async #put(key: string): Promise<number> {
    const value = crypto.randomUUID();
    const text = await this.#store.site.servers[0]!.run(
      `keva put ${key} ${value} -e ${ENDPOINTS} --cacert ${SHARED}/shop/ca.pem --token-file ${SHARED}/shop/token`,
    );
    this.#model.set(key, value);
    return Number(/revision (\d+)/.exec(text)?.[1]);
  }

  async #export(node: Machine): Promise<Map<string, string>> {
    const commands = PREFIXES.map((prefix) => `keva export ${prefix} -w ${DATA}`);
    const lines = (await node.run(commands.join(" && "))).match(/^\{.*/gm) ?? [];
    return new Map(
      lines.map((line): Item => JSON.parse(line)).map(({ key, value }) => [key, value]),
    );
  }

  #fileOf(items: readonly Item[]): string {
    this.#store.site.write(
      "items.jsonl",
      items.map((item) => `${JSON.stringify(item)}\n`).join(""),
    );
    return `${SHARED}/items.jsonl`;
  }

  #run(command: string): Promise<string> {
    return this.#store.site.laptop.run(command);
  }
}

function itemsOf(prefix: string, length: number, valueBytes = 32): Item[] {
  const value = () => randomBytes(valueBytes / 2).toString("hex");
  return Array.from({ length }, (_, at) => ({ key: `${prefix}${at}`, value: value() }));
}
