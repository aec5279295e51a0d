/**
 * HTTP clients that record their operations and the results. Each client sends one operation at a
 * time, always to the same node, so that a node which hangs delays only its own clients.
 */

import type { Call, Outcome } from "../../lin/history.ts";
import { Recorder } from "../../lin/recorder.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { Node } from "../support/cluster.ts";
import { type Answer, HttpClient, RequestError, type RequestOptions } from "../support/http.ts";
import { bytesOf, keyTarget, problemOf, textOf } from "../support/kv.ts";
import { pause, until } from "../../support/wait.ts";

export type ClientsOptions = {
  readonly nodes: readonly Node[];
  readonly random: SeededRandom;
  readonly perNode: number;
  /** The longest pause between two operations of a client. */
  readonly thinkMsMax: number;
};

const TIMEOUT_SECONDS = 1.5;
/** Longer than any node is frozen, because its answers after that are the most likely to be wrong. */
const PATIENCE_MS = 8_000;
/** The longest pause after a refusal. It is random, so that clients do not retry at the same time. */
const REFUSED_MS_MAX = 50;
/** How many of 100 operations use a hot key. */
const HOT_PERCENT = 40;
const READ_PERCENT = 50;
const HOT_KEYS = 4;
/**
 * After so many operations, other keys become hot. A key collects writes with unknown outcomes, and
 * too many of them would explain every wrong answer.
 */
const OPERATIONS_PER_HEAT = 20_000;
const COLD_KEYS = 1_000;
const VALUE_BYTES_MAX = 400;
const LARGE_VALUE_BYTES = 20_000;

export class Clients {
  readonly recorder = new Recorder(() => performance.now());
  /** When writes were acknowledged, in order. */
  readonly acknowledgedAt: number[] = [];
  /** How many operations had no effect or an unknown effect, by reason. */
  readonly failures = new Map<string, number>();
  readonly #options: ClientsOptions;
  readonly #running: Promise<void>[];
  /** The last known revision of each key, for conditional writes. */
  readonly #revisions = new Map<string, number>();
  #active = true;
  #begun = 0;

  constructor(options: ClientsOptions) {
    this.#options = options;
    this.#running = options.nodes.flatMap((node) =>
      Array.from({ length: options.perNode }, (_, at) => this.#run(node, `${node.name}/${at + 1}`))
    );
  }

  /** Waits until every client has finished its operation. Throws the first error of a client. */
  async stop(): Promise<void> {
    this.#active = false;
    await Promise.all(this.#running);
  }

  /** Rejects as soon as a client gets an invalid response. */
  get failed(): Promise<never> {
    return Promise.all(this.#running).then(() => new Promise<never>(() => {}));
  }

  /** Reads all keys that were used, through all nodes in turn. */
  async readAll(nodes: readonly Node[]): Promise<void> {
    const left = [...new Set(this.recorder.history().map(({ key }) => key))];
    const worker = async (node: Node): Promise<void> => {
      const http = new HttpClient(node.userPort);
      for (let key = left.pop(); key !== undefined; key = left.pop()) {
        const operation = {
          http,
          client: `last/${node.name}`,
          key,
          call: { kind: "get" },
        } as const;
        await until(
          `${key} read after the last fault`,
          async () => (await this.#operate(operation)).kind === "read",
        );
      }
      http.close();
    };
    await Promise.all(nodes.flatMap((node) => [worker(node), worker(node)]));
  }

  async #run(node: Node, client: string): Promise<void> {
    const http = new HttpClient(node.userPort);
    const random = this.#options.random.fork();
    while (this.#active) {
      const key = this.#key(random);
      const outcome = await this.#operate({ http, client, key, call: this.#call(key, random) });
      const pauseMsMax = this.#options.thinkMsMax + (outcome.kind === "none" ? REFUSED_MS_MAX : 0);
      if (pauseMsMax > 0) await pause(1 + random.below(pauseMsMax));
    }
    http.close();
  }

  #key(random: SeededRandom): string {
    if (random.below(100) >= HOT_PERCENT) return `cold/${random.below(COLD_KEYS)}`;
    const heat = Math.floor(this.#begun / OPERATIONS_PER_HEAT);
    return `hot/${heat}/${random.below(HOT_KEYS)}`;
  }

  #call(key: string, random: SeededRandom): Call {
    if (random.below(100) < READ_PERCENT) return { kind: "get" };
    const dice = random.below(10);
    if (dice === 0) return { kind: "delete" };
    const value = `${this.#begun}`;
    if (dice < 6) return { kind: "put", value };
    return { kind: "cas", value, expected: this.#revisions.get(key) ?? 0 };
  }

  async #operate(operation: OneOperation): Promise<Outcome> {
    const { http, client, key, call } = operation;
    this.#begun++;
    const begun = this.recorder.begin(client, key, call);
    const outcome = await this.#ask(http, key, call);
    this.recorder.end(begun, outcome);
    if ("revision" in outcome) {
      this.#revisions.set(key, outcome.kind === "deleted" ? 0 : outcome.revision);
    }
    if (outcome.kind === "written" || outcome.kind === "deleted") {
      this.acknowledgedAt.push(performance.now());
    }
    return outcome;
  }

  async #ask(http: HttpClient, key: string, call: Call): Promise<Outcome> {
    const target = `${keyTarget(bytesOf(key))}?timeout=${TIMEOUT_SECONDS}`;
    try {
      const answer = await http.request(methodOf(call), target, requestOf(call));
      if (answer.status < 300) return outcomeOf(call, answer);
      if (answer.status === 412) return { kind: "refused", revision: refusedRevision(answer) };
      this.#failed(problemOf(answer).code);
      return failureOf(call, answer);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      this.#failed(error.sent ? "no answer" : "cannot connect");
      return { kind: error.sent && call.kind !== "get" ? "unknown" : "none" };
    }
  }

  #failed(why: string): void {
    this.failures.set(why, (this.failures.get(why) ?? 0) + 1);
  }
}

type OneOperation = {
  readonly http: HttpClient;
  readonly client: string;
  readonly key: string;
  readonly call: Call;
};

function methodOf({ kind }: Call): string {
  return kind === "get" ? "GET" : kind === "delete" ? "DELETE" : "PUT";
}

function requestOf(call: Call): RequestOptions {
  const timeoutMs = PATIENCE_MS;
  if (call.kind === "get" || call.kind === "delete") return { timeoutMs };
  const body = bodyOf(call.value);
  if (call.kind === "put") return { timeoutMs, body };
  const headers: Record<string, string> = call.expected === 0
    ? { "If-None-Match": "*" }
    : { "If-Match": `"${call.expected}"` };
  return { timeoutMs, body, headers };
}

/** The number makes a value unique, and the padding gives it a size. */
function bodyOf(value: string): Uint8Array {
  const number = Number(value);
  const length = number % 100 === 0 ? LARGE_VALUE_BYTES : number % VALUE_BYTES_MAX;
  return bytesOf(`${value};`.padEnd(length, "."));
}

function nameOf(body: Uint8Array): string {
  return textOf(body.subarray(0, body.indexOf(";".charCodeAt(0))));
}

function outcomeOf(call: Call, answer: Answer): Outcome {
  if (call.kind === "get") {
    if (answer.status === 204) return { kind: "read", value: null, revision: 0 };
    const revision = Number(answer.headers.get("keva-revision"));
    return { kind: "read", value: nameOf(answer.body), revision };
  }
  const { revision, existed, created } = JSON.parse(textOf(answer.body));
  if (call.kind === "delete") return { kind: "deleted", revision, existed };
  return { kind: "written", revision, created };
}

/** Throws if the effect contradicts the status, or if no fault explains the error. */
function failureOf(call: Call, answer: Answer): Outcome {
  const { status } = answer;
  const { code, effect, detail } = problemOf(answer);
  const isHonest = effect === (status === 504 ? "unknown" : "none");
  if (!isHonest || ![503, 504, 507].includes(status)) {
    throw new Error(`${call.kind}: ${status} ${code}, effect ${effect}: ${detail}`);
  }
  return { kind: effect === "none" || call.kind === "get" ? "none" : "unknown" };
}

function refusedRevision(answer: Answer): number {
  return JSON.parse(textOf(answer.body)).revision;
}
