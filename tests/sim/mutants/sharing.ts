/** Mistakes with which one caller could hurt another. */

import type { Swarm } from "../swarm.ts";
import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "scenario" | "suits"> {
  const suits = (swarm: Swarm) => swarm.limits.proposalsMax > 4;
  return { file: `src/${file}`, net: "sim", scenario: "sharing", suits };
}

export const SHARING_MUTANTS: readonly Mutant[] = [
  {
    name: "lock-ignores-the-queue",
    story:
      "A waiter holds the lock as soon as the key before it has gone, without reading the queue.",
    ...of("api/service/locks/contender.ts"),
    find: "this.#before = before\n",
    replace: "this.#before = before && this.revision === 0\n",
    expects: /two hold the lock/,
  },
  {
    name: "lock-withdrawn-from-holder",
    story:
      "A call that gives up deletes its key, although a repeated call has got the lock with it.",
    ...of("api/service/locks/contender.ts"),
    find: "ifStep([isAt(this.#before)], [",
    replace: "ifStep([], [",
    expects: /has taken the lock from its holder/,
  },
  {
    name: "sharing-unseen-lease-is-free",
    story: "A caller may use any lease that its node has not seen yet.",
    ...of("state/kv/executor.ts"),
    find: "owner.revision > sender.asOf;",
    replace: "false;",
    expects: /by greedy changes the lease/,
  },
  {
    name: "sharing-replicas-are-strangers",
    story: "Only the very caller that was granted a lease counts as its owner.",
    ...of("api/service/kv/leases.ts"),
    find: "access.actsFor(caller, owner);",
    replace: "false;",
    expects: /cannot use its application's lease/,
  },
  {
    name: "sharing-no-lease-reserve",
    story: "A full pool of leases refuses everybody.",
    ...of("state/kv/executor.ts"),
    find: "leases.pool.fits(sender.account, 1, sender)",
    replace: "leases.size < leases.pool.max",
    expects: /gets no lease beside the greedy caller/,
  },
  {
    name: "sharing-one-request-queue",
    story: "The requests of all callers push each other out.",
    ...of("state/kv/requests.ts"),
    find: "if (end <= 0) return NO_ACCOUNT;",
    replace: "if (end < Infinity) return NO_ACCOUNT;",
    expects: /is executed twice/,
  },
  {
    name: "sharing-prefix-starts-empty",
    story: "A quota that is set or loaded does not count the items that exist.",
    ...of("state/kv/prefix_quotas.ts"),
    find: "?? this.#measure(prefix);",
    replace: "?? 0;",
    expects: /miscounts the prefix/,
  },
];
