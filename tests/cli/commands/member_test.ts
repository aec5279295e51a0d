import assert from "node:assert/strict";
import { awaitRemoval } from "../../../src/cli/commands/member.ts";
import type { MemberList } from "../../../src/client/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("a removal that its node has not seen to the end is awaited until the timeout", async () => {
  for (const [goneAfterMs, isComplete] of [[9_000, true], [11_000, false]] as const) {
    const clock = new VirtualClock();
    const startedAt = clock.now();
    const members = (): Promise<MemberList> => {
      const waitedMs = clock.now() - startedAt;
      if (waitedMs < 1_000) return Promise.reject(new Error("no leader"));
      const all = [{ id: "n1", role: "voter" }, { id: "n2", role: "leaving" }] as const;
      const members = all.slice(0, waitedMs < goneAfterMs ? 2 : 1)
        .map((one) => ({ ...one, peerAddress: "", clientAddress: "", version: "" }));
      return Promise.resolve({ cluster: "c", leader: "n1", members, invitations: [] });
    };
    const answer = { name: "n2", isComplete: false, voters: ["n1"] };
    const removal = awaitRemoval(Promise.resolve(answer), {
      client: { members },
      clock,
      timeoutMs: 10_000,
    });
    await clock.advance(12_000);
    assert.deepEqual(await removal, { ...answer, isComplete });
  }
});
