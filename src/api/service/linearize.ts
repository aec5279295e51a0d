import type { Replica } from "../../node/mod.ts";
import { readFailure, type ServiceError } from "./errors.ts";

/**
 * Waits until the state of this node reflects every write that was acknowledged before the call.
 * Resolves to null, or to the reason why that failed.
 */
export async function linearize(
  replica: Pick<Replica, "linearize">,
  deadlineAt: number,
): Promise<ServiceError | null> {
  const confirmed = await replica.linearize(deadlineAt);
  return confirmed.ok ? null : readFailure(confirmed.error);
}

/** Like `linearize`, for long work that a node should not begin if it is about to stop. */
export function linearizeInService(
  replica: Pick<Replica, "linearize" | "outage">,
  deadlineAt: number,
): Promise<ServiceError | null> {
  const { outage } = replica;
  return outage === null ? linearize(replica, deadlineAt) : Promise.resolve(readFailure(outage));
}
