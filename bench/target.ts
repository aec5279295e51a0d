/** The interface to a system under test. To measure another store, implement it. */

import type { HttpClient } from "../tests/e2e/support/http.ts";
import type { Data, Workload } from "./workload.ts";

/** One node of the system under test. */
export type TargetNode = {
  readonly name: string;
  readonly pid: number;
};

/** A job for the load generator. */
export type LoadJob =
  /** Write every key once; nothing is measured. */
  | { readonly kind: "fill"; readonly data: Data; readonly clients: number }
  | {
    readonly kind: "round";
    readonly workload: Workload;
    readonly warmupMs: number;
    readonly measureMs: number;
    /** Whether the requests that are under way at the end count too, however long they take. */
    readonly awaitsAll?: true;
  }
  /** Try to write until the first write is acknowledged; nodes may be down. */
  | { readonly kind: "probe"; readonly data: Data };

/** What happened between the begin and the end of a round. */
export type Load = {
  /** Answered, and the answer was right. */
  readonly operations: number;
  readonly elapsedMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The longest time in which no client got a right answer. */
  readonly longestGapMs: number;
  /** The number of other answers, by description. */
  readonly errors: Readonly<Record<string, number>>;
};

/** Called when a measurement begins and ends. For a probe: at the first attempt and the first success. */
export type OnEdge = (edge: "begin" | "end") => void;

export type Metrics = ReadonlyMap<string, number>;

export const TARGETS = ["keva", "etcd", "floor"] as const;
/** `other` is another binary of Keva. */
export type TargetName = typeof TARGETS[number] | "other";

export function hasExperiments(name: TargetName): boolean {
  return name !== "floor";
}

/** Long enough to load all data. */
export const START_MS_MAX = 5 * 60_000;

/** Differences from the default cluster. */
export type Shape = {
  /** Added to the beginning of keva.toml. For Keva only. */
  readonly settings?: string;
  /** One node instead of three. */
  readonly alone?: true;
  /** Whether revisions are dropped after a minute. For etcd only, which otherwise keeps all. */
  readonly compacts?: true;
  /**
   * Whether most writes are batched. For etcd only, which keeps a number of entries in memory and
   * reads them at a start: it is told to keep as many bytes as it does with single writes.
   */
  readonly batched?: true;
  /** Whether the clients use etcd's API. For Keva only. */
  readonly isGrpc?: boolean;
  /** Whether clients use TLS and a token, and nodes authenticate and encrypt their links. */
  readonly secure?: true;
  /** The time that a relay adds to each round trip between two nodes. */
  readonly roundTripMs?: number;
};

/** A program of which clusters can be created. */
export type TargetKind = {
  readonly name: TargetName;
  /** As printed by the program. */
  readonly version: string;
  /** Creates a cluster without starting it. Its data is in `directory`. */
  make(directory: string, shape?: Shape): Target;
};

export interface Target {
  readonly name: TargetName;
  /** The directory of the nodes' data. */
  readonly directory: string;
  readonly nodes: readonly TargetNode[];
  /** The ports for clients on 127.0.0.1. */
  readonly ports: readonly number[];
  /** The program of the nodes and of the commands. For Keva only. */
  readonly binary?: string;
  /** The first node's client, with the operator's token if the nodes use TLS. For Keva only. */
  readonly operator?: HttpClient;
  /** Starts all stopped nodes. Resolves when all serve reads and writes. */
  start(): Promise<void>;
  /** The process of the workload's load generator, whose CPU time is measured separately. */
  generatorPid(workload: Workload): number;
  load(job: LoadJob, onEdge: OnEdge): Promise<Load>;
  /** The name of the leader. */
  leader(): Promise<string>;
  /** The Prometheus metrics of each node, by series. */
  metrics(): Promise<readonly Metrics[]>;
  /** Sends SIGKILL to the node with this name. */
  kill(name: string): Promise<void>;
  /**
   * Deletes the data of a killed node, and announces its replacement at the node `at`. The returned
   * function runs the new node, and resolves when it votes and serves reads.
   */
  replace(name: string, at: string): Promise<() => Promise<void>>;
  /** Ends all its processes. May be called at any time. */
  stop(): Promise<void>;
}
