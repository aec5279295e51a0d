/** The names of replicas, as a StatefulSet gives them: a common stem, and a number from 0. */

import type { NodeId } from "../../consensus/raft/mod.ts";

const NUMBERED = /^(?<stem>.*\D|)(0|[1-9]\d{0,3})$/;

/** The first `count` names of the series that `name` belongs to. Null if it has no number. */
export function statefulSetPodNames(name: NodeId, count: number): NodeId[] | null {
  const stem = stemOf(name);
  return stem === undefined ? null : Array.from({ length: count }, (_, at) => `${stem}${at}`);
}

export function haveSameNamePrefix(one: NodeId, other: NodeId): boolean {
  return stemOf(one) !== undefined && stemOf(one) === stemOf(other);
}

function stemOf(name: NodeId): string | undefined {
  return NUMBERED.exec(name)?.groups?.["stem"];
}
