/**
 * The commands of a page of the manual, by section. The test prepares the situation of each section
 * and does what the page describes without commands.
 */

import assert from "node:assert/strict";
import { ROOT } from "../../../tools/paths.ts";
import { machineNeed, ROOT_USER } from "../../support/needs.ts";
import { BINARY, type Cluster, type Node } from "./cluster.ts";
import { textOf } from "./kv.ts";
import { output, type RunningProcess } from "./process.ts";
import { type Block, blocksOf, type Step, stepsOf } from "./steps.ts";

export type Typed = { readonly code: number; readonly stdout: string; readonly stderr: string };

export class Page {
  readonly path: string;
  readonly #blocks = new Map<string, Block[]>();
  /** The steps that were not run yet, by heading. */
  readonly #steps = new Map<string, Step[]>();

  /** Only blocks of these languages have commands. A `console` block may need several machines. */
  constructor(path: string, languages: readonly string[] = ["sh"]) {
    this.path = path;
    for (const block of blocksOf(Deno.readTextFileSync(`${ROOT}/${path}`))) {
      const { heading } = block;
      this.#blocks.set(heading, [...this.#blocks.get(heading) ?? [], block]);
      this.#steps.set(heading, [...this.#steps.get(heading) ?? [], ...stepsOf(block, languages)]);
    }
  }

  /** The sections with commands that were not run yet. */
  get headings(): string[] {
    return [...this.#steps.keys()].filter((heading) => this.has(heading));
  }

  /** Commands that no test has run. */
  get left(): string[] {
    return [...this.#steps.values()].flat().map(({ command }) => command);
  }

  /** Whether a section has commands that were not run yet. */
  has(heading: string): boolean {
    return (this.#steps.get(heading)?.length ?? 0) > 0;
  }

  /** The next command of a section. */
  next(heading: string): string {
    return this.nextStep(heading).command;
  }

  nextStep(heading: string): Step {
    const step = this.#steps.get(heading)?.shift();
    assert.ok(step !== undefined, `"${heading}" in ${this.path} has no further command`);
    return step;
  }

  /** Counts the rest of a section as run. The caller says why this test does not run it. */
  leaveOut(heading: string, reason: string): void {
    assert.ok(this.has(heading), `"${heading}" in ${this.path} has nothing to leave out`);
    console.log(`not run here: "${heading}" in ${this.path}, because ${reason}`);
    this.#steps.delete(heading);
  }

  /** The text of a section's first block in a language, such as the settings that it shows. */
  block(heading: string, language: string): string {
    const block = this.#blocks.get(heading)?.find((block) => block.language === language);
    assert.ok(block !== undefined, `"${heading}" in ${this.path} has no block of ${language}`);
    return `${block.lines.join("\n")}\n`;
  }
}

/** Runs commands in the directory of a node's configuration. */
export class Operator {
  readonly #cluster: Cluster;
  readonly #node: Node;
  readonly #exports: string[] = [];

  constructor(cluster: Cluster, node: Node) {
    this.#cluster = cluster;
    this.#node = node;
  }

  /** Runs a command of the manual, which has to succeed. */
  async type(command: string): Promise<Typed> {
    const typed = await this.try(command);
    assert.equal(typed.code, 0, `$ ${command}\n${typed.stdout}${typed.stderr}`);
    return typed;
  }

  async try(command: string): Promise<Typed> {
    const here = this.#here(command);
    if (here.startsWith("export ")) this.#exports.push(here);
    const { code, stdout, stderr } = await output("sh", {
      args: ["-c", [`keva() { "${BINARY}" "$@"; }`, ...this.#exports, here].join("\n")],
      cwd: this.#cluster.directory,
    });
    console.log(`$ ${command}`);
    return { code, stdout: textOf(stdout), stderr };
  }

  /** Starts a command that runs the node. */
  start(command: string): RunningProcess {
    return this.#node.run(this.#here(command).split(/\s+/).slice(1));
  }

  /** Replaces the host, directories and ports of the manual by those of the test. */
  #here(command: string): string {
    const { name, address, userPort, data } = this.#node;
    return command
      .replaceAll("/etc/keva", this.#cluster.directory)
      .replaceAll("/var/lib/keva", data)
      .replace(/host\d:3811,host\d:3801/, this.#node.location)
      .replaceAll("host1:3801", `${address}:${userPort}`)
      .replaceAll("host1", name);
  }
}

/** The user id of the service. */
export const SERVICE_USER = 65_534;

export const AS_SERVICE_USER = [
  ROOT_USER,
  machineNeed("other users to run the binary in this directory", () => {
    const options = { args: ["--version"], cwd: "/", uid: SERVICE_USER, gid: SERVICE_USER };
    try {
      return new Deno.Command(BINARY, options).outputSync().success;
    } catch {
      return false;
    }
  }),
];
