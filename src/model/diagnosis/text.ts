/** Times, names and numbers in the texts of findings. */

import type { Member } from "./types.ts";

const SECOND_MS = 1_000;
const TIME_UNITS = [[86_400_000, "days"], [3_600_000, "hours"], [60_000, "minutes"]] as const;

/** A duration in the largest unit that gives at least 2. */
export function durationText(ms: number): string {
  const size = Math.abs(ms);
  const [unit, name] = TIME_UNITS.find(([unit]) => size >= 2 * unit) ?? [SECOND_MS, "seconds"];
  return `${Math.round(size / unit)} ${name}`;
}

export function namesWithAddresses(members: readonly Member[]): string {
  return members.map(({ id, peerAddress }) => `${id} (${peerAddress})`).join(", ");
}

/** How many failures a cluster of so many voters survives. */
export function faultToleranceText(voters: number): string {
  if (voters === 1) return "1 voter tolerates no failure; 3 would tolerate one.";
  const failures = Math.floor((voters - 1) / 2);
  const count = failures === 0
    ? "no failure"
    : failures === 1
    ? "1 failure"
    : `${failures} failures`;
  return voters % 2 === 1
    ? `${voters} voters tolerate ${count}.`
    : `${voters} voters tolerate ${count}; one more would raise that to ${failures + 1}.`;
}

/** A member's role for people. The API keeps the released name `spare` for a learner. */
export function roleText<Role extends string | undefined>(role: Role): Role | "learner" {
  return role === "spare" ? "learner" : role;
}
