/**
 * Checks that election timeouts vary. A run rarely shows it if they do not, because the delays of its
 * messages also end split votes.
 */

import { LOG_START, Raft } from "../../../../src/consensus/raft/mod.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import type { Options } from "./options.ts";
import { check } from "./oracle.ts";

/** Even of two possible timeouts, so many are not equal by chance. */
const TERMS_MAX = 64;

export function checkTimeoutsVary({ electionTicks, heartbeatTicks }: Options, seed: number): void {
  const voters = ["n1", "n2"].map((id) => ({ id, directory: id }));
  const raft = new Raft(
    { id: "n2", random: new SeededRandom(seed), electionTicks, heartbeatTicks },
    {
      hard: { term: 0, vote: null, commit: 0 },
      snapshot: { position: LOG_START, membership: { voters, learners: [] } },
      entries: [],
    },
  );
  const waits = new Set<number>();
  for (let term = 1; term <= TERMS_MAX && waits.size < 2; term++) {
    raft.step({ kind: "heartbeat", from: "n1", to: "n2", term, commit: 0, round: 0 });
    const { write } = raft.take();
    if (write) raft.stored(write.id);
    let ticks = 0;
    for (; raft.leader !== null && ticks < 2 * electionTicks; ticks++) raft.tick();
    waits.add(ticks);
  }
  check(waits.size > 1, () => `a follower always waits ${[...waits]} ticks for its leader`);
}
