/** Commands with everything that level 4 adds for several callers, and a state to apply them to. */

import { limits, utf8 } from "../../../src/base/mod.ts";
import {
  type Action,
  type Command,
  encodeCommand,
  KvState,
  type Lifetime,
  type Mutation,
  type Outcome,
  PREFIX_QUOTAS,
  raiseLevelCommand,
  setCommandTimestamp,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { applyTo } from "../../support/state.ts";

/** A state whose clock advances by a millisecond with each entry. */
export class SharedState {
  state = new KvState(nativeHash());
  timeMs = 1_000;

  constructor(level = 4) {
    this.raise(level);
  }

  raise(level: number): void {
    this.apply(raiseLevelCommand(this.state.records("setting"), level));
  }

  apply(command: Command): Outcome {
    const bytes = encodeCommand(command);
    setCommandTimestamp(bytes, this.timeMs++);
    return applyTo(this.state, this.state.applied + 1, bytes);
  }

  /** The reason of the refusal, "done" if the command was applied, or else the kind of outcome. */
  try(command: Command): string {
    const outcome = this.apply(command);
    if (outcome.kind === "refused") return outcome.reason;
    return outcome.kind.endsWith("Applied") ? "done" : outcome.kind;
  }
}

export function by(account: string, command: Command, { asOf = 0, isAdmin = false } = {}): Command {
  return { ...command, sender: { account, isAdmin, asOf } };
}

export function grant(id: bigint): { action: Action } {
  return { action: { kind: "grant", id, ttlMs: 60_000 } };
}

export function write(...mutations: Mutation[]): Command {
  return { checks: [], mutations };
}

/** A put whose item counts `bytes` towards quotas. */
export function put(key: string, bytes = 100, lifetime?: Lifetime): Mutation & { kind: "put" } {
  const value = new Uint8Array(bytes - 64 - key.length);
  return { kind: "put", key: utf8(key), value, contentType: "", ...lifetime && { lifetime } };
}

export function setQuota(prefix: string, quotaBytes: number): Command {
  return write(PREFIX_QUOTAS.set({ prefix: utf8(prefix), quotaBytes }));
}

export const LEVEL_4_COMMANDS: readonly Command[] = [
  grant(5n),
  by("ann", grant(7n), { asOf: 1 }),
  by("größe", { ...grant(8n), request: "größe\nkey" }, { asOf: 2, isAdmin: true }),
  by("bob", grant(9n)),
  setQuota("a/", 100),
  by("ann", { ...write(put("a/1", 70, { lease: 7n })), request: "ann\n1" }),
  { ...write(put("a/2", 70)), request: "ann\n2" },
  by("bob", { checks: [], steps: [put("b", 70, { lease: 7n })], elseSteps: [] }, { asOf: 2 }),
  by("ann", { action: { kind: "renew", ids: [7n] }, request: "ann\n3" }),
  { action: { kind: "revokeLeases", ids: [9n, -1n], asOf: 5 } },
];

/** The limit is so low that one of Ann's requests is forgotten. */
export function level4Run(): { readonly state: KvState; readonly outcomes: Outcome[] } {
  const shared = new SharedState();
  const { requestsMax } = limits;
  Object.assign(limits, { requestsMax: 2 });
  try {
    return { state: shared.state, outcomes: LEVEL_4_COMMANDS.map((one) => shared.apply(one)) };
  } finally {
    Object.assign(limits, { requestsMax });
  }
}
