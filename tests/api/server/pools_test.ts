/** Goes through every pool with greedy and modest callers, and accounts for every limit. */

import assert from "node:assert/strict";
import { NEARLY_FULL } from "../../../src/api/service/mod.ts";
import { limits, type PoolName, POOLS } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { withReserve } from "../../../src/base/pool.ts";
import { encodeCommand, setCommandTimestamp } from "../../../src/state/kv/mod.ts";
import type { PoolStatus } from "../../../src/model/wire/mod.ts";
import { withLimits } from "../../support/with_limits.ts";
import { Harness, request } from "../support.ts";
import * as uses from "./pool_uses.ts";
import type { Part, Use, Who } from "./pool_uses.ts";

type Limit = keyof typeof limits;
type Small = { readonly [name in Limit]?: number };

type Row = {
  /** The limits that this pool enforces, or keeps every caller far from. */
  readonly bounds: readonly Limit[];
  readonly small: Small;
  /** The limit that a lone caller can reach. */
  readonly lone: Limit;
  readonly loneShare?: number;
  readonly uses: uses.Uses;
  /** What happens to the largest caller. It gets no text where the protocol has no room for one. */
  readonly greedy: "is refused" | "is refused without a text" | "waits" | "loses" | "loses its own";
  /**
   * Who else is greedy: strangers with a new address for each request, in a cluster that needs
   * credentials or in an open one; or a few addresses or names.
   */
  readonly crowd: "strangers" | "strangers of an open cluster" | "addresses" | "names";
  /** The pool is used before credentials are read, so it knows only addresses. */
  readonly isByAddress?: true;
};

const KIB = 1024;

const ROWS: Record<PoolName, Row> = {
  connections: {
    bounds: ["connectionsMax", "connectionsPerAddressMax", "refusedConnectionsMax"],
    small: { connectionsMax: 24, connectionsPerAddressMax: 24 },
    lone: "connectionsMax",
    uses: uses.connections,
    greedy: "is refused",
    crowd: "strangers",
  },
  handshakes: {
    bounds: ["halfOpenClientsMax", "halfOpenClientsPerAddressMax"],
    small: { halfOpenClientsMax: 16, halfOpenClientsPerAddressMax: 16 },
    lone: "halfOpenClientsMax",
    uses: uses.handshakes,
    greedy: "loses",
    crowd: "addresses",
    isByAddress: true,
  },
  streams: {
    bounds: ["streamsMax"],
    small: { streamsMax: 64, streamsPerConnectionMin: 0 },
    lone: "streamsMax",
    uses: uses.streams,
    greedy: "is refused without a text",
    crowd: "strangers",
  },
  bodies: {
    bounds: ["bodyBytesInFlightMax"],
    small: { bodyBytesInFlightMax: 512 * KIB },
    lone: "bodyBytesInFlightMax",
    uses: uses.bodies,
    greedy: "is refused",
    crowd: "strangers of an open cluster",
  },
  public_bodies: {
    bounds: ["publicBodyBytesInFlightMax"],
    small: { publicBodyBytesInFlightMax: 512 * KIB },
    lone: "publicBodyBytesInFlightMax",
    uses: uses.logins(uses.BODY_BYTES),
    greedy: "is refused",
    crowd: "addresses",
    isByAddress: true,
  },
  answers: {
    bounds: ["unsentBytesMax"],
    small: { unsentBytesMax: 20 * uses.LARGE_BYTES, unsentStallMs: 100 },
    lone: "unsentBytesMax",
    uses: uses.answers,
    greedy: "loses",
    crowd: "strangers of an open cluster",
  },
  requests: {
    bounds: [
      ...["runningRequestsMax", "publicRequestsMax", "longReadsMax"] as const,
      ...["readsWaitingMax", "proposalsMax", "forwardsMax"] as const,
    ],
    small: { runningRequestsMax: 8, contendedRequestsMin: 2 },
    lone: "runningRequestsMax",
    uses: uses.requests,
    greedy: "waits",
    crowd: "strangers of an open cluster",
  },
  writes: {
    bounds: [
      ...["writeBytesMax", "contendedWriteBytesMax"] as const,
      ...["proposalBytesMax", "forwardBytesMax"] as const,
    ],
    small: { writeBytesMax: 64 * KIB, contendedWriteBytesMax: KIB },
    lone: "writeBytesMax",
    loneShare: 1 / 2,
    uses: uses.writes,
    greedy: "waits",
    crowd: "names",
  },
  watches: {
    bounds: ["watchesMax"],
    small: { watchesMax: 64 },
    lone: "watchesMax",
    uses: uses.watches,
    greedy: "is refused",
    crowd: "strangers of an open cluster",
  },
  health_watches: {
    bounds: ["readinessWatchesMax"],
    small: { readinessWatchesMax: 64 },
    lone: "readinessWatchesMax",
    uses: uses.healthWatches,
    greedy: "is refused",
    crowd: "addresses",
    isByAddress: true,
  },
  leases: {
    bounds: ["leasesMax"],
    small: { leasesMax: 64 },
    lone: "leasesMax",
    uses: uses.leases,
    greedy: "is refused",
    crowd: "strangers of an open cluster",
  },
  idempotency_keys: {
    bounds: ["requestsMax"],
    small: { requestsMax: 16 },
    lone: "requestsMax",
    uses: uses.rememberedRequests,
    greedy: "loses its own",
    crowd: "names",
  },
  idempotency_bytes: {
    bounds: ["requestsBytesMax"],
    small: { requestsBytesMax: 2 * KIB },
    lone: "requestsBytesMax",
    uses: uses.rememberedRequests,
    greedy: "loses its own",
    crowd: "names",
  },
};

/** The bounds that need no pool, by the reason why one caller cannot use them up for another. */
const UNSHARED: Record<string, string> = {
  "for each request, item or lease": `
    keyBytesMax valueBytesMax valueBytesCeiling contentTypeBytesMax operationsPerCommandMax
    transactionBodyBytesMax importSettingsMax importFileBytesMax
    operationsPerLargeCommandMax jsonValuesMax commandBytesMax transactionItemsMax
    transactionBytesMax transactionResultBytesMax requestNameBytesMax idempotencyKeyBytesMax
    commonNameBytesMax adminWaitMsMax ttlMsMax leaseItemsMax leasesPerCommandMax leaseTtlMsMax
    keptItemsMax keptBytesMax sortedItemsMax sortedBytesMax comparedBytesMax listItemsMax listBytesMax
    targetBytesMax headerBytesMax headerFieldsMax requestTimeoutMsMax
    transactionOperationsMax revisionChangesMax revisionBytesMax passwordBytesMax listFoldersMax
    delimiterBytesMax historySearchBytesMax revertKeysMax revertBytesMax`,
  "for each user and address": "wrongPasswordsMax",
  "for each connection or stream": `
    watchesPerStreamMax leaderlessMsMax clientChainCertificatesMax clientChainSignaturesMax
    pipelinedRequestsMax responseBatchBytes streamsPerConnectionMax headerBlockBytesMax
    headerBlockFramesMax controlFramesPerSecondMax`,
  "for each caller": "lockBytesMax",
  "the size of a step, after which the work goes on": `
    longReadBytes resumedPerStepMax forwardGatherMsMax applyEntriesPerTurnMax applyBytesPerTurnMax
    applyWorkPerTurnMax expiriesPerCommandMax rangeItemsPerTurnMax rangeChangesPerTurnMax
    streamChangesPerTurnMax watchChangesPerTurnMax watchBytesPerTurnMax turnBytesMax
    timeoutsPerTurnMax`,
  "only administrators add to it": `
    recordsMax recordNameBytesMax recordBodyBytesMax rolesPerTokenMax prefixesPerTokenMax loginMsMax
    loginsMax loginAuthorityBytesMax clientCertificatesMax clientCertificateMsMax policyRuleBytesMax
    policyRulesMax policyFileBytesMax nodesMax invitationsMax removedMembersMax prefixQuotasMax
    quotaPrefixBytesMax formerOwnersMax`,
  "between nodes": `
    callBytesMax digestsMax appendBytesMax appendEntriesMax inflightAppendsMax
    inflightAppendBytesMax logTailBytesMax logMemoryBytes peerFrameBytesMax peerQueueFramesMax
    peerQueueBytesMax halfOpenLinksMax halfOpenLinksPerAddressMax stalledAddressesMax
    handshakeBytesMax linkSilenceMsMax reconnectDelayMsMax snapshotChunkBytes`,
  "the node's own files and output": `
    snapshotBlockBytes walFrameBytesMax walRoomBytes walRoomFrameBytesMax walReserveBytes
    fileThreadsMax copiedFileBytesMax logLengthMax historyBlockBytes valueFileBytesMax
    unwrittenValueBytesMax scrubBytesPerSecond`,
  "a cache, whose loss costs only time": `
    knownTokensMax knownCallersMax clientChainsRememberedMax valueCacheBytes openValueFilesMax
    busyValueFilesMax
    historyMemoryBytes`,
  "a queue for the disk or another node, which serves all in the order of their arrival": `
    shortValueReadsMax longValueReadsMax parallelValueReadsMax valueRepairsMax`,
  "in the command line, which has one user": `
    profileEndpointsMax etcdResponseBytesMax pageSessionsMax completionsMax completionLineBytesMax
    configurationBytesMax heldRevertBytesMax`,
  // One writer does shorten the history for all. A watch that has kept up loses nothing by that.
  "the latest changes of all, whose loss a client is told of": "historyBytes",
};

Deno.test("every pool has a row, and every bound has a pool or a reason to have none", () => {
  assert.deepEqual(Object.keys(ROWS).sort(), Object.keys(POOLS).sort());
  const assigned = [
    ...Object.values(ROWS).flatMap(({ bounds }) => bounds),
    ...Object.values(UNSHARED).flatMap((names) => names.trim().split(/\s+/)),
  ];
  const bounds = Object.keys(limits).filter((name) => /Max$|Bytes/.test(name));
  assert.deepEqual(
    bounds.filter((name) => !assigned.includes(name)),
    [],
    "Can one caller use this up for others? Then it needs a pool; if not, add it to UNSHARED.",
  );
  assert.deepEqual(assigned.sort(), bounds.sort());
});

/** A node, and the parts of its pools that callers have taken. */
class Scene {
  readonly parts: Part[] = [];

  private constructor(readonly harness: Harness) {}

  static play(small: Small, isOpen: boolean, run: (scene: Scene) => Promise<void>): Promise<void> {
    return withLimits(small, async () => {
      const valueBytesMax = uses.LARGE_BYTES;
      const harness = await Harness.start({ limits, valueBytesMax, authenticated: !isOpen });
      await harness.replica.raiseLevel(LEVELS.max, Infinity);
      uses.storeItems(harness);
      // The first write of a known caller waits for a read, which the uses do not expect.
      const operator = [`Authorization: Bearer ${harness.operatorToken}`];
      await harness.exchange(request("PUT /v1/storage/key/first", operator, ""));
      await harness.clock.advance(10);
      const scene = new Scene(harness);
      try {
        await run(scene);
      } finally {
        await scene.leave();
      }
      await scene.assertEmpty();
      await harness.stop();
      assert.deepEqual(harness.logged.filter((line) => line.startsWith("error")), []);
    });
  }

  get pools(): PoolStatus[] {
    return [...this.harness.server.pools(), ...this.harness.service.pools];
  }

  pool(name: string): PoolStatus {
    return this.pools.find((pool) => pool.name === name) ?? assert.fail(`no status of ${name}`);
  }

  async caller(name: string, host: string): Promise<Who> {
    return { name, host, token: await this.harness.token(name) };
  }

  async take(use: Use, who: Who): Promise<Part> {
    const part = await use(this.harness, who);
    this.parts.push(part);
    return part;
  }

  async leave(): Promise<void> {
    this.harness.replica.gate = null;
    for (const part of this.parts.splice(0)) await part.end();
    await this.harness.clock.advance(10);
  }

  async assertEmpty(): Promise<void> {
    const { clock, replica, server } = this.harness;
    await clock.advance(1_000);
    // Only a new request makes the state forget old ones. This one belongs to no caller.
    const last = encodeCommand({ checks: [], mutations: [], request: "\nlast" });
    setCommandTimestamp(last, replica.state.timeMs + limits.requestRetentionMs + 1);
    replica.state.apply(replica.state.applied + 1, last);
    for (const { name, used, users, largest, waiting } of this.pools) {
      const isLast = name.startsWith("idempotency") && users === 1 && !largest[0]?.caller;
      assert.ok(isLast || (used === 0 && users === 0 && !waiting), `${name} still has ${used}`);
    }
    assert.equal(server.counters.open, 0);
  }
}

async function assertAllWork(parts: Record<string, Part>): Promise<void> {
  for (const [name, part] of Object.entries(parts)) {
    assert.ok(await part.works(), `${name} is not served: ${(await part.heard()).slice(0, 600)}`);
  }
}

/** Lets greedy callers ask for `amount` in all. Returns the most that was used without shortage. */
async function fill(
  scene: Scene,
  { name, use, amount }: { name: string; use: Use; amount: number },
  next: (count: number) => Who,
): Promise<{ unit: number; peak: number; last: Part }> {
  const before = scene.pools.find((pool) => pool.name === name)?.used ?? 0;
  let last = await scene.take(use, next(0));
  const unit = scene.pool(name).used - before;
  assert.ok(unit > 0, `nothing is counted: ${(await last.heard()).slice(0, 600)}`);
  // Earlier callers no longer count as active after this.
  await scene.harness.clock.advance(1_000);
  let peak = 0;
  for (let count = 1; count < amount / unit + 2; count++) {
    last = await scene.take(use, next(count));
    const { used, max, refusals, waiting } = scene.pool(name);
    if (refusals === 0 && !waiting) peak = Math.max(peak, used);
    assert.ok(name === "requests" || used <= withReserve(max), `${used} are in use`);
  }
  return { unit, peak, last };
}

for (const [name, row] of Object.entries(ROWS)) {
  const { small, greedy: fate, crowd, isByAddress } = row;
  const loneMax = (small[row.lone] as number) * (row.loneShare ?? 1);

  for (const [way, use] of Object.entries(row.uses)) {
    const asked = { name, use, amount: 1.25 * loneMax };

    Deno.test(`${name}, ${way}: a lone caller gets the whole limit, and then ${fate}`, () =>
      Scene.play(small, false, async (scene) => {
        const greedy = await scene.caller("greedy", "10.0.0.1");
        const { unit, peak, last } = await fill(scene, asked, () => greedy);
        // An answer counts fully for a moment, before the socket takes its beginning.
        const stepMax = name === "answers" ? 3 * uses.LARGE_BYTES : unit;
        const freeMax = name === "answers" ? NEARLY_FULL * loneMax : loneMax;
        assert.ok(peak + stepMax > freeMax, `it got only ${peak} of ${loneMax}`);
        if (fate === "waits") await scene.harness.clock.advance(limits.requestTimeoutMs);
        const { used, max, refusals, largest } = scene.pool(name);
        assert.ok(used < loneMax + unit, `it got ${used} of ${loneMax}`);
        assert.equal(refusals > 0, fate !== "loses its own");
        const who = isByAddress ? { address: greedy.host } : { caller: "greedy" };
        assert.deepEqual(largest, [{ ...who, used }]);
        if (fate !== "is refused" && fate !== "waits") return;
        const subject = isByAddress ? `the address ${greedy.host}` : "greedy";
        const share = `${subject} has ([1-9]\\d*) of its ${max} ${POOLS[name as PoolName]}`;
        assert.match(await last.heard(), new RegExp(`"${name}\\\\?" is short: ${share}`));
      }));

    Deno.test(`${name}, ${way}: modest callers are served beside a greedy one`, () =>
      Scene.play(small, false, async (scene) => {
        const greedy = await scene.caller("greedy", "10.0.0.1");
        const near = await scene.caller("near", isByAddress ? "10.0.0.3" : greedy.host);
        const far = await scene.caller("far", "10.0.0.4");
        const earlier = await scene.take(use, await scene.caller("earlier", "10.0.0.2"));
        await fill(scene, asked, () => greedy);
        const later = { near: await scene.take(use, near), far: await scene.take(use, far) };
        for (let count = 0; count < 4; count++) await scene.take(use, greedy);
        const [{ caller, address } = {}] = scene.pool(name).largest;
        assert.equal(caller ?? address, isByAddress ? greedy.host : "greedy");
        await assertAllWork({ earlier, ...later });
      }));

    Deno.test(`${name}, ${way}: modest callers are served beside greedy ${crowd}`, () =>
      Scene.play(small, crowd === "strangers of an open cluster", async (scene) => {
        const few: Who[] = [];
        for (const id of [1, 2, 3]) few.push(await scene.caller(`greedy${id}`, `10.1.0.${id}`));
        const modest = await scene.caller("later", "10.0.0.3");
        const earlier = await scene.take(use, await scene.caller("earlier", "10.0.0.2"));
        const next = (count: number) =>
          crowd.startsWith("strangers") ? { host: `10.2.0.${count}` } : few[count % 3] as Who;
        await fill(scene, { ...asked, amount: (crowd === "names" ? 3 : 1.5) * loneMax }, next);
        assert.ok(fate === "waits" || scene.pool(name).refusals > 0, "the pool is not short");
        await assertAllWork({ later: await scene.take(use, modest), earlier });
      }));
  }
}

for (const [way, use] of Object.entries(uses.answers)) {
  Deno.test(`answers, ${way}: a lone caller that keeps reading loses none`, () =>
    Scene.play(
      { unsentBytesMax: 32 * uses.LARGE_BYTES, unsentStallMs: 60_000 },
      false,
      async (scene) => {
        const reader = await scene.caller("reader", "10.0.0.1");
        const { answers } = scene.harness.service.scheduler;
        const isWaitedFor = () => answers.used > NEARLY_FULL * answers.max;
        while (!isWaitedFor()) await scene.take(use, reader);
        for (let count = 0; count < 8; count++) await scene.take(use, reader);
        await assertAllWork({ ...scene.parts as object });
        assert.equal(scene.pool("answers").refusals, 0);
      },
    ));
}

for (const [way, use] of Object.entries(uses.logins(1))) {
  Deno.test(`public_bodies, ${way}: no number of strangers blocks a login`, () =>
    Scene.play({ publicBodyBytesInFlightMax: 0 }, false, async (scene) => {
      await assertAllWork({ login: await scene.take(use, { host: "10.0.0.1" }) });
    }));
}

Deno.test("connections: a modest caller is served from an address that has all it may have", () =>
  Scene.play({ connectionsPerAddressMax: 8 }, false, async (scene) => {
    const use = uses.connections["HTTP/1.1"] as Use;
    const [greedy, modest] = [await scene.caller("greedy", "a"), await scene.caller("modest", "a")];
    await fill(scene, { name: "connections", use, amount: 8 }, () => greedy);
    await assertAllWork({ modest: await scene.take(use, modest) });
    assert.equal(scene.pool("connections").used, 8);
  }));

Deno.test("a thousand callers come and go, and leave nothing in any pool", () =>
  Scene.play({}, false, async (scene) => {
    const all = Object.values(ROWS).flatMap((row) => Object.values(row.uses));
    for (let id = 0; id < 1_000; id++) {
      const caller = await scene.caller(`caller${id}`, `10.0.${id >> 8}.${id & 255}`);
      await scene.take(all[id % all.length] as Use, caller);
      await scene.leave();
      for (const { name, users, largest } of scene.pools) {
        assert.ok(name.startsWith("idempotency") ? largest.length <= 5 : users === 0, name);
      }
    }
  }));
