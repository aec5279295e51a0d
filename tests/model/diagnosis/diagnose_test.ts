/** Each rule on both sides of its threshold, and the picture of the cluster. */

import assert from "node:assert/strict";
import { ClusterHealthSummary } from "../../../src/apps/cli/commands/status.ts";
import type { ClusterStatus } from "../../../src/client/mod.ts";
import { type Cluster, diagnose } from "../../../src/model/diagnosis/mod.ts";
import { type Change, clusterOf, everywhere, GIB, NOW_MS, withMember } from "./support.ts";

const DAY_MS = 86_400_000;

/** As in `warning memory n2`. */
function found(cluster: Cluster): string {
  return diagnose(cluster).findings
    .map(({ severity, kind, nodes }) => [severity, kind, ...nodes].join(" ")).join(", ");
}

function commandOf(cluster: Cluster): string | undefined {
  return diagnose(cluster).findings[0]?.command;
}

const certificate = (leftMs: number, isRenewed = false) => ({
  certificate: { expiresMs: NOW_MS + leftMs, isRenewed },
});
const files = (max: number, open = 0, openFiles = 30) => ({
  openFiles,
  openFilesMax: 2_000,
  connections: { open, max, configured: 4_000 },
});
const clients = (open: number) => ({ connections: { open, max: 4_000, configured: 4_000 } });
const large = { diskSizeBytes: 1_000 * GIB };

/** What is found for a change of n2, and the nearest change for which it is not. */
const LIMITS: readonly (readonly [finding: string, Change, harmless: Change])[] = [
  ["warning diskLow", { diskFreeBytes: 5 * GIB - 1 }, { diskFreeBytes: 5 * GIB }],
  [
    "warning diskLow",
    { ...large, diskFreeBytes: 10 * GIB - 1 },
    { ...large, diskFreeBytes: 10 * GIB },
  ],
  ["warning diskLow", { dataBytes: 40 * GIB + 1 }, { dataBytes: 40 * GIB }],
  [
    "warning diskLow",
    { dataBytes: 41 * GIB },
    {
      dataBytes: 41 * GIB,
      history: {
        oldestRevision: 0,
        sizeBytes: 0,
        limitBytes: GIB,
        periodMs: 0,
        fileBytes: GIB,
        endedBy: "start",
      },
    },
  ],
  ["critical diskFull", { diskFull: true, diskFreeBytes: 0 }, {}],
  [
    "warning erasure",
    { erasure: { revision: 9, doneRevision: 0, step: "it rewrites files of values" } },
    { erasure: { revision: 9, doneRevision: 9 } },
  ],
  ["warning diskSlow", { fsyncP50Ms: 100 }, { fsyncP50Ms: 99.9, fsyncP99Ms: 5_000 }],
  ["critical diskStalled", { diskStalledMs: 2_001, fsyncP50Ms: 500 }, {}],
  ["warning processSlow", { loopDelayP99Ms: 500 }, { loopDelayP99Ms: 499 }],
  [
    "warning processSlow",
    { loopDelayP99Ms: 900, uptimeMs: 60_000 },
    { loopDelayP99Ms: 900, uptimeMs: 59_999 },
  ],
  ["warning memory", { residentBytes: 17 * GIB }, { residentBytes: 17 * GIB - 1 }],
  [
    "warning memory",
    { residentBytes: 1, memoryLimitBytes: GIB / 4 - 1 },
    { residentBytes: 1, memoryLimitBytes: GIB / 4 },
  ],
  ["warning connections", clients(3_200), clients(3_199)],
  ["warning clockSkew", { wallTimeMs: NOW_MS + 2_000 }, { wallTimeMs: NOW_MS + 1_999 }],
  ["warning clockSkew", { wallTimeMs: NOW_MS - 2_000 }, { wallTimeMs: NOW_MS - 1_999 }],
  [
    "hint clockSet",
    { clockSet: { byMs: 5_000, agoMs: DAY_MS - 1 } },
    { clockSet: { byMs: 5_000, agoMs: DAY_MS } },
  ],
  ["warning certificate", certificate(14 * DAY_MS - 1), certificate(14 * DAY_MS)],
  ["warning certificate", certificate(1), certificate(1, true)],
  ["critical certificate", certificate(0), {}],
  ["critical wrongData", { wrongData: { index: 9, agoMs: 0, isReplaced: false } }, {}],
  ["warning fileDamaged", { damage: { found: 2, unrepaired: 0, reason: "f", agoMs: 0 } }, {}],
  ["critical fileDamaged", { damage: { found: 2, unrepaired: 1, reason: "f", agoMs: 0 } }, {}],
  ["warning dataReplaced", { wrongData: { index: 9, agoMs: 0, isReplaced: true } }, {}],
  ["critical disputedData", { disputedAt: 1_024 }, {}],
  ["critical outage", { outage: { reason: "why", isPlanned: false } }, {}],
  ["hint drained", { drained: true }, {}],
  ["warning seed", { seedProblems: ["the seed a does not resolve"] }, {}],
];

Deno.test("diagnose: a healthy cluster has no findings", () => {
  const { findings, leader, members, links, voters, failed, tolerates } = diagnose(
    clusterOf({}, 5),
  );
  assert.deepEqual([findings, leader, voters, failed, tolerates], [[], "n1", 5, [], 2]);
  assert.deepEqual(members.map(({ state }) => state), Array(5).fill("healthy"));
  assert.deepEqual(links.map(({ state }) => state), Array(10).fill("working"));
});

Deno.test("diagnose: each rule about one node begins at its threshold", () => {
  for (const [finding, change, harmless] of LIMITS) {
    assert.equal(found(clusterOf({ n2: change })), `${finding} n2`, JSON.stringify(change));
    assert.equal(found(clusterOf({ n2: harmless })), "", JSON.stringify(harmless));
  }
});

Deno.test("diagnose: a low limit on files is a hint until it is very low or nearly reached", () => {
  for (const change of [files(1_000), files(1_500, 1_199), files(1_500, 0, 1_599)]) {
    assert.equal(found(clusterOf({ n2: change })), "hint fileLimit n2");
  }
  for (const change of [files(999), files(1_500, 1_200), files(1_500, 0, 1_600)]) {
    assert.equal(found(clusterOf({ n2: change })), "warning fileLimit n2");
  }
});

Deno.test("diagnose: the quota is a warning, then critical, and names the smallest member", () => {
  const using = (usedBytes: number) =>
    found(clusterOf({ n1: { usedBytes, quotaBytes: 1_000 }, n2: { ownQuotaBytes: 1_000 } }));
  assert.deepEqual(
    [799, 800, 989, 990].map(using),
    ["", "warning quota n2", "warning quota n2", "critical quota n2"],
  );
});

Deno.test("diagnose: a full quota names what limits it, the disk or the memory", () => {
  const findingOf = (n1: object, n2: object) => diagnose(clusterOf({ n1, n2 })).findings[0];
  const data = { usedBytes: 900, quotaBytes: 1_000 };
  assert.match(findingOf(data, {})?.fix ?? "", /larger disks/);
  const keys = findingOf({ usedKeyBytes: 995, keyQuotaBytes: 1_000 }, { ownKeyQuotaBytes: 1_000 });
  assert.deepEqual([keys?.kind, keys?.severity, keys?.nodes], ["quota", "critical", ["n2"]]);
  assert.match(`${keys?.problem} ${keys?.fix}`, /^the keys take .* more memory/);
});

Deno.test("diagnose: deleting items is advised only for a full disk that still takes deletes", () => {
  const fixOf = (n2: object) => diagnose(clusterOf({ n2 })).findings[0]?.fix ?? "";
  assert.match(fixOf({ diskFull: true, acceptsDeletes: true }), /^Delete items/);
  assert.match(fixOf({ diskFull: true }), /^Free or add space/);
});

Deno.test("diagnose: lag is a hint, and then a warning", () => {
  const lagging = (lag: number) => found(withMember(clusterOf(), "n2", { lag }));
  assert.deepEqual(
    [999, 1_000, 49_999, 50_000].map(lagging),
    ["", "hint lagging n2", "hint lagging n2", "warning lagging n2"],
  );
});

Deno.test("diagnose: a node that catches up by a snapshot is named, also with little lag", () => {
  const problemAt = (receivedBytes: number) => {
    const cluster = clusterOf({ n2: { incomingSnapshot: { receivedBytes, sizeBytes: 2 ** 30 } } });
    assert.deepEqual([found(cluster), diagnose(cluster).tolerates], ["warning lagging n2", 0]);
    return diagnose(cluster).findings[0]?.problem ?? "";
  };
  assert.match(problemAt(2 ** 20), /^n2 .* has received 1 MiB of a snapshot of 1 GiB$/);
  assert.match(problemAt(2 ** 30), /^n2 .* is loading a snapshot of 1 GiB$/);
});

Deno.test("diagnose: a failure is critical when the next one would stop writes", () => {
  assert.equal(found(clusterOf({ n2: null })), "critical unreachable n2");
  assert.equal(found(clusterOf({ n2: null }, 5)), "warning unreachable n2");
  assert.equal(
    found(withMember(clusterOf({ n4: null }, 4), "n4", { isVoter: false })),
    "warning unreachable n4",
  );
  const two = diagnose(clusterOf({ n2: null, n3: { diskFull: true } }, 5));
  assert.deepEqual([two.failed, two.tolerates], [["n2", "n3"], 0]);
  assert.deepEqual(two.links[0], { from: "n1", to: "n2", state: "broken" });
  const alone = clusterOf({ n1: { role: "candidate", leader: null }, n2: null, n3: null });
  assert.equal(found(alone), "critical noLeader, critical unreachable n2 n3");
  assert.doesNotMatch(JSON.stringify(diagnose(alone)), /member replace/, "it needs a quorum");
});

Deno.test("diagnose: the most important finding is first", () => {
  const cluster = clusterOf({
    n1: { drained: true, fsyncP50Ms: 300 },
    n3: { ...certificate(-DAY_MS), residentBytes: 19 * GIB },
  });
  assert.equal(
    found(cluster),
    "critical certificate n3, warning diskSlow n1, warning memory n3, hint drained n1",
  );
});

Deno.test("diagnose: a node on an emptied directory needs the runbook, not a check of links", () => {
  const linkFailures = [{ to: "n3", reason: "n3 is bound to data directory 01, not 02" }];
  const { findings: [finding] } = diagnose(clusterOf({
    n2: { linked: ["n1"], linksTo: ["n1"], linksFrom: ["n1"], linkFailures },
    n3: { linked: ["n1"], linksTo: ["n1"], linksFrom: ["n1"], isOnOtherDirectory: true },
  }));
  assert.match(finding?.fix ?? "", /^Start n3 .*"A node lost its data"/);
  assert.equal(finding?.command, undefined);
});

Deno.test("diagnose: a link that works in one direction", () => {
  const linkFailures = [{ to: "n3", reason: "refused" }];
  const followers = clusterOf({
    n2: { linked: ["n1"], linksTo: ["n1"], linkFailures },
    n3: { linked: ["n1"], linksFrom: ["n1"] },
  });
  assert.equal(found(followers), "warning oneWayLink n2 n3");
  const { links, findings: [finding] } = diagnose(followers);
  assert.deepEqual(links[2], { from: "n3", to: "n2", state: "oneWay" });
  assert.deepEqual([finding?.command, finding?.runOn], ["nc -vz 10.0.0.3 3811", "n2"]);
  assert.match(finding?.cause ?? "", /n2 says: refused/);
  // The leader cannot ask n3 then.
  const leader = clusterOf({ n1: { linked: ["n2"], linksTo: ["n2"] } });
  const { status: _, ...n3 } = { ...leader.members[2] as Cluster["members"][0], reachable: false };
  assert.equal(
    found({ ...leader, members: leader.members.with(2, n3) }),
    "critical oneWayLink n1 n3",
  );
});

Deno.test("diagnose: a link that is broken in both directions", () => {
  const only = (id: string) => ({ linked: [id], linksTo: [id], linksFrom: [id] });
  assert.equal(found(clusterOf({ n2: only("n1"), n3: only("n1") })), "warning brokenLink n2 n3");
  assert.equal(found(clusterOf({ n1: only("n2"), n3: only("n2") })), "critical cutOff n3");
});

Deno.test("diagnose: a node that calls the others but cannot be called has a wrong address", () => {
  const others = {
    n1: { linked: ["n2"], linksTo: ["n2"] },
    n2: { linked: ["n1"], linksTo: ["n1"] },
  };
  const n3 = { linked: [], linksFrom: [] };
  const moved = clusterOf({ ...others, n3: { ...n3, location: "10.0.0.9:3811,10.0.0.9:3801" } });
  assert.equal(found(moved), "critical wrongAddress n3");
  assert.equal(commandOf(moved), "keva member move n3 --to 10.0.0.9:3811,10.0.0.9:3801");
  assert.match(commandOf(clusterOf({ ...others, n3 })) ?? "", /--to HOST:PORT,HOST:PORT$/);
  const linksFrom = ["n1", "n2", "n3"];
  const silent = clusterOf({ n1: { linksFrom }, n2: { linksFrom }, n3: null });
  assert.equal(found(silent), "critical wrongAddress n3");
});

Deno.test("diagnose: an address for clients is wrong only if those of other nodes work", () => {
  const asked = (...answers: (string | null)[]) =>
    answers.reduce((cluster, answeredBy, at) =>
      withMember(cluster, `n${at + 1}`, {
        direct: answeredBy === null ? { failure: "refused" } : { answeredBy },
      }), clusterOf());
  assert.equal(found(asked("n1", "n2", "n3")), "");
  assert.equal(found(asked("n1", null, "n3")), "warning clientAddress n2");
  assert.match(diagnose(asked("n1", null, "n3")).findings[0]?.fix ?? "", /DNS/);
  assert.equal(found(asked("n1", "n1", "n3")), "warning clientAddress n2");
  const joining = withMember(asked("n1", null, "n3"), "n2", { role: "joining" });
  assert.doesNotMatch(found(joining), /clientAddress/);
  assert.equal(found(asked(null, null, null)), "hint notDirect n1 n2 n3");
});

Deno.test("diagnose: the clock that differs from the others is wrong, also if it set cluster time", () => {
  const behind = { wallTimeMs: NOW_MS - 60_000 };
  assert.equal(
    found(clusterOf({ n2: behind, n3: behind })),
    "warning clockSkew n1, warning clusterTime n2, warning clusterTime n3",
  );
});

Deno.test("diagnose: cluster time that is ten seconds off the clocks is a warning", () => {
  const cases = [[1_999, ""], [9_999, "hint"], [10_000, "warning"], [-10_000, "warning"]] as const;
  for (const [offMs, severity] of cases) {
    const text = found(clusterOf(everywhere({ wallTimeMs: NOW_MS + offMs })));
    assert.equal(text.split(" ")[0], severity);
  }
});

Deno.test("diagnose: backups", () => {
  const everyMs = 3_600_000;
  const aged = (ageMs: number) => ({
    backup: { everyMs, last: { atMs: NOW_MS - ageMs, revision: 9, path: "/b", by: "n2" } },
  });
  const cases: [Change, string][] = [
    [aged(1.5 * everyMs), ""],
    [aged(1.5 * everyMs + 1), "warning backupMissing"],
    [{ backup: { ...aged(0).backup, problem: "denied" } }, "warning backupMissing"],
    [{ backup: { everyMs }, uptimeMs: 1.5 * everyMs }, ""],
    [{ backup: { everyMs }, uptimeMs: 1.5 * everyMs + 1 }, "warning backupMissing"],
    [{ backup: undefined }, "hint noBackups"],
    [{ backup: { ...aged(0).backup, continuous: { lossMs: 30_000 } } }, ""],
    [{ backup: { ...aged(0).backup, continuous: { lossMs: 30_001 } } }, "warning backupBehind"],
    [{ backup: { ...aged(0).backup, continuous: { problem: "unseen" } } }, "hint backupNotShared"],
    [
      { backup: { ...aged(0).backup, continuous: { lossMs: 1, problem: "gone" } } },
      "warning backupBehind",
    ],
    [{ backup: { ...aged(0).backup, keysId: "a" } }, ""],
  ];
  const sound = { ...aged(0).backup, location: "/b", keepMs: [1, 2, 0] };
  for (
    const [id, change, wanted] of [
      ["n3", { accessProblem: "denied" }, "warning backupAccess n3"],
      ["n3", { job: { id: "1", isRunning: false, problem: "denied" } }, "hint backupAccess n3"],
      ["n2", { pruneProblem: "denied" }, "warning backupCleanup n2"],
      ["n3", { pruneProblem: "denied" }, ""],
      ["n3", { damaged: "/b/a.snap" }, "warning backupDamaged n3"],
      ["n3", { isLessEncrypted: true }, "warning backupUnencrypted n3"],
      ["n3", { keepMs: [1, 0, 0] }, "warning backupSettings n3"],
      ["n3", { everyMs: 2 * everyMs }, "warning backupSettings n3"],
      ["n3", { location: "s3://b" }, "warning backupSettings n3"],
      ["n3", { location: "/mnt/b" }, ""],
    ] as const
  ) {
    assert.equal(
      found(
        clusterOf({ ...everywhere({ backup: sound }), [id]: { backup: { ...sound, ...change } } }),
      ),
      wanted,
    );
  }
  const silent = clusterOf(everywhere({ backup: { ...sound, accessProblem: "no answer" } }));
  assert.match(diagnose(silent).findings[0]?.fix ?? "", /the network/);
  const failed = { ...sound, problem: "denied" };
  assert.match(
    found(
      clusterOf({
        ...everywhere({ backup: failed }),
        n1: { backup: { ...failed, accessProblem: "denied" } },
      }),
    ),
    /backupAccess n1/,
  );
  const encrypting = { backup: { ...aged(0).backup, keysId: "a" } } as const;
  const mixed = clusterOf({ ...everywhere(encrypting), n3: aged(0) });
  assert.equal(found(mixed), "warning backupKeys n3");
  for (const backup of [undefined, { ...aged(0).backup, isFullOnly: true } as const]) {
    for (const id of ["n1", "n3"]) {
      const uneven = clusterOf({ ...everywhere(aged(0)), [id]: { backup } });
      assert.equal(found(uneven), `warning backupSettings ${id}`);
    }
  }
  for (const [change, wanted] of cases) assert.equal(found(clusterOf(everywhere(change))), wanted);
  const trial = clusterOf(everywhere({ backup: undefined }));
  const members = trial.members.map((one, at) => ({ ...one, peerAddress: `127.0.0.1:381${at}` }));
  assert.equal(found({ ...trial, members }), "");
});

Deno.test("diagnose: upgrades, and the number of voters", () => {
  const begun = everywhere({ level: 4 });
  assert.equal(found(clusterOf({ ...begun, n3: { level: 4, levelMax: 4 } })), "warning upgrade n3");
  assert.equal(commandOf(clusterOf(begun)), "keva upgrade finish");
  assert.deepEqual(
    [1, 2, 3, 4].map((size) => found(clusterOf({}, size))),
    ["", "warning evenVoters", "", "warning evenVoters"],
  );
  const growing = withMember(clusterOf(), "n3", { role: "joining", isVoter: false });
  assert.equal(found(growing), "hint memberChange n3");
  assert.equal(found(clusterOf({ n1: { lacksVoters: true } }, 1)), "critical loneFounder n1");
});

Deno.test("diagnose: what nodes report cannot control a terminal or a shell", () => {
  const directory = "/data/it's; reboot";
  assert.equal(
    commandOf(clusterOf({ n2: { diskFull: true, directory } })),
    "df -h '/data/it'\\''s; reboot'",
  );
  const outage = { reason: "\x1b[2J", isPlanned: false };
  assert.doesNotMatch(JSON.stringify(diagnose(clusterOf({ n2: { outage } }))), /u001b/);
});

/** A pool with a limit of 1,000, of which the callers a, b and so on hold these amounts. */
function pool(name: string, held: readonly number[], waiting = 0): Change {
  const largest = held.map((used, at) => ({ caller: "abc"[at] as string, used }));
  const used = held.reduce((a, b) => a + b);
  return { pools: [{ name, used, max: 1_000, refusals: 0, waiting, users: held.length, largest }] };
}

Deno.test("diagnose: a caller that crowds a pool is named once, and busy ones are not", () => {
  const cases: [Change, string][] = [
    [pool("watches", [400, 1]), "warning crowding n1 n2 n3"],
    [pool("requests", [200, 1], 100), "warning crowding n1 n2 n3"],
    [pool("writes", [500, 1]), "warning crowding n1 n2 n3"],
    [pool("watches", [399, 1]), ""],
    [pool("requests", [130, 1], 99), ""],
    [pool("requests", [150, 90], 170), ""],
    [pool("writes", [500], 200), ""],
    [pool("idempotency_keys", [500, 500]), ""],
  ];
  for (const [change, wanted] of cases) {
    assert.equal(found(clusterOf(everywhere(change))), wanted, JSON.stringify(change));
  }
  assert.equal(commandOf(clusterOf({ n1: pool("leases", [900]) })), "keva lease revoke --owner a");
});

Deno.test("diagnose: a prefix that is nearly full gets a command for that very prefix", () => {
  const cases: [object, string | undefined][] = [
    [{ prefix: "a/", usedBytes: 799 }, undefined],
    [{ prefix: "a/", usedBytes: 0, quotaBytes: 0 }, undefined],
    [{ prefix: "a b/" }, "keva quota set 'a b/' 1MiB"],
    [{ prefix: "" }, "keva quota set '*' 1MiB"],
    [{ prefix: "*" }, "keva quota set --key-base64 Kg== 1MiB --raw-prefix"],
    [{ prefixBase64: "/wAA" }, "keva quota set --key-base64 /wAA 1MiB --raw-prefix"],
  ];
  for (const [quota, command] of cases) {
    const fullPrefixes = [{ usedBytes: 800, quotaBytes: 1_000, ...quota }];
    assert.equal(commandOf(clusterOf(everywhere({ fullPrefixes }))), command);
  }
});

Deno.test("diagnose: credentials that end, unless they were replaced or revoked", () => {
  const ending = (kind: "token" | "certificate", leftMs: number): Change => ({
    pools: [],
    endingCredentials: [{ kind, name: "ci", expiresMs: NOW_MS + leftMs }],
  });
  const [token, soon] = [ending("token", 3 * DAY_MS), "the token of ci expires in 3 days"];
  const cases: [Record<string, Change>, string[]][] = [
    [everywhere(token), [soon]],
    [everywhere({ ...token, clusterTimeMs: undefined }), [soon]],
    [everywhere(ending("token", 14 * DAY_MS)), []],
    [{ n1: { pools: [] }, n2: token }, []],
    [{ n2: ending("certificate", -2 * DAY_MS) }, [
      "the client certificate of ci expired 2 days ago",
    ]],
    [{ n2: ending("certificate", 90 * DAY_MS), n3: ending("certificate", DAY_MS) }, []],
    [{
      n2: {
        endingCredentials: [{
          kind: "certificate",
          name: "ci",
          expiresMs: NOW_MS + 3 * DAY_MS,
          isReplaced: true,
        }],
      },
      n3: ending("certificate", 90 * DAY_MS),
    }, ["the client certificate of ci expires in 3 days"]],
  ];
  for (const [changes, wanted] of cases) {
    assert.deepEqual(diagnose(clusterOf(changes)).findings.map(({ problem }) => problem), wanted);
  }
});

Deno.test("diagnose: the seeds of a node of 0.4.0 are judged only while all members are up", () => {
  const hasFinding = (levelMax: number, isUp: boolean) => {
    const n1 = { levelMax, seedProblems: ["seed n3: no other member answers"] };
    return found(clusterOf({ n1, ...!isUp && { n3: null } })).includes("seed");
  };
  assert.deepEqual(
    [hasFinding(4, false), hasFinding(4, true), hasFinding(5, false)],
    [false, true, true],
  );
});

Deno.test("diagnose: a lost value makes keva status fail, unlike one that is being repaired", () => {
  const problemsWith = (more: object) => {
    const damage = { found: 1, unrepaired: 1, reason: "f", agoMs: 0, ...more };
    return new ClusterHealthSummary(clusterOf({ n1: { damage } }) as ClusterStatus).problems;
  };
  assert.deepEqual(problemsWith({}), []);
  assert.deepEqual(problemsWith({ isValueLost: true }), ['n1 has lost a value; see "keva doctor"']);
});

Deno.test("diagnose: keva status does not count on a voter that awaits a snapshot", () => {
  const n2 = { incomingSnapshot: { receivedBytes: 1, sizeBytes: 2 } };
  const toleranceOf = (cluster: Cluster) =>
    new ClusterHealthSummary(cluster as ClusterStatus).notes[0] ?? "";
  assert.match(toleranceOf(clusterOf({ n2 })), /With 1 catching up, no more may fail\.$/);
  assert.match(toleranceOf(clusterOf({ n2, n3: null })), /1 down and 1 catching up, too few/);
});

Deno.test("diagnose: keva status does not advise replacing a node that the leader hears", () => {
  const notesWith = (n1: Change) =>
    new ClusterHealthSummary(clusterOf({ n1, n3: null }) as ClusterStatus).notes.join("\n");
  const linked = ["n2", "n3"];
  assert.doesNotMatch(notesWith({ linked }), /member replace/);
  assert.match(notesWith({ linked }), /With 1 not answering, /);
  const bothLate = clusterOf({ n1: { linked }, n2: null, n3: null }) as ClusterStatus;
  assert.match(new ClusterHealthSummary(bothLate).notes[0] ?? "", /too few may be left\.$/);
  assert.match(notesWith({ linked, unheard: ["n3"] }), /member replace n3/);
});

Deno.test("diagnose: a silent node whose heartbeats arrive is not to be restarted", () => {
  const linked = ["n2", "n3"];
  assert.equal(found(clusterOf({ n1: { linked }, n3: null })), "warning answerLate n3");
  const frozen = clusterOf({ n1: { linked, unheard: ["n3"] }, n3: null });
  assert.equal(found(frozen), "critical unreachable n3");
  const oneDown = clusterOf({ n1: { linked: ["n3"] }, n2: null, n3: null });
  assert.equal(found(oneDown), "critical unreachable n2, warning answerLate n3");

  const askedOnFollower = (leader: string | null) => ({
    ...clusterOf({ n1: null, n2: null, n3: { linked: ["n1"], leader } }),
    answeredBy: "n3",
  });
  assert.equal(found(askedOnFollower("n1")), "critical unreachable n2, warning answerLate n1");
  assert.equal(found(askedOnFollower(null)), "critical noLeader, critical unreachable n1 n2");
});

Deno.test("diagnose: a node that a damaged value holds up is not told to wait for a repair", () => {
  const damage = { found: 1, unrepaired: 1, reason: "f", agoMs: 0, isBlocking: true } as const;
  const [finding] = diagnose(clusterOf({ n1: { damage } })).findings;
  assert.match(finding?.fix ?? "", /keva recover --salvage/);
});

Deno.test("diagnose: a name of the cluster must be in http.hosts of every node", () => {
  const withHosts = (a: string[], b: string[], c?: string[]) =>
    found(clusterOf({ n1: { hosts: a }, n2: { hosts: b }, n3: c ? { hosts: c } : {} }));
  assert.equal(withHosts(["lb"], ["LB"], ["typo"]), "warning httpHosts n3");
  assert.equal(withHosts(["lb"], [], []), "hint httpHosts n2 n3");
  assert.equal(
    withHosts(["lb", "a"], ["lb", "b"], ["LB", "c"]),
    "",
    "nodes have names of their own",
  );
  assert.match(withHosts(["lb", "a"], ["b"], ["c"]), /^hint httpHosts n2 n3/);
  assert.equal(withHosts(["n1"], ["n1"], []), "", "a member's name leads to no other");
  assert.equal(withHosts(["lb"], ["lb"]), "", "a starting node does not report the setting");
});

Deno.test("diagnose: the advice allows for maintenance that is under way", () => {
  assert.match(diagnose(clusterOf({}, 4)).findings[0]?.fix ?? "", /removing nodes, finish that/);
  const [drained] = diagnose(clusterOf({ n2: { drained: true } })).findings;
  assert.match(drained?.cause ?? "", /still counts/);
});

Deno.test("diagnose: the fix suits the kind of backup store, and the reason why a join waits", () => {
  const fixes = (cluster: Cluster) => diagnose(cluster).findings.map(({ fix }) => fix).join();
  const failing = (path: string) => {
    const last = { atMs: NOW_MS, revision: 9, path, by: "n2" };
    return fixes(clusterOf(everywhere({ backup: { everyMs: 60_000, last, problem: "failed" } })));
  };
  const topics = (text: string) => [/check-config/.test(text), /credentials/.test(text)];
  assert.deepEqual(topics(failing("/backup/a.snap")), [true, false]);
  assert.deepEqual(topics(failing("s3://bucket/a.snap")), [false, true]);
  const full = clusterOf({ n3: { diskFull: true } });
  const joining = fixes(withMember(full, "n3", { role: "joining", isVoter: false }));
  assert.match(joining, /Add disk space on n3/);
  assert.doesNotMatch(joining, /Wait for it/);
});

Deno.test("diagnose: writes are not called lost before the backup store was checked", () => {
  const backup = { everyMs: 3_600_000, continuous: { lossMs: 180_000 } };
  const [finding] = diagnose(clusterOf(everywhere({ backup }))).findings;
  assert.match(finding?.problem ?? "", /may be in no backup/);
});

Deno.test("diagnose: a node that only refuses clients counts towards the majority", () => {
  const outage = { reason: "why", isPlanned: false, isVoting: true } as const;
  const { failed, tolerates, findings } = diagnose(clusterOf({ n2: { outage } }));
  assert.deepEqual([failed, tolerates, findings.map(({ kind }) => kind)], [[], 1, ["outage"]]);
  assert.match(findings[0]?.fix ?? "", /^Give it more room/);
});
