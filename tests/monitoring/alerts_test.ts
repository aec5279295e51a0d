/** The alerts in `promtool test rules`. Thresholds that `keva doctor` has too come from its rules. */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import { thresholds } from "../../src/model/diagnosis/mod.ts";
import { output } from "../e2e/support/process.ts";
import { PROMTOOL, testWith } from "../support/needs.ts";
import { MONITORING, RULES } from "./files.ts";
import {
  DAY_SECONDS,
  DOWN,
  GIB,
  GONE,
  type Metrics,
  promtoolFiles,
  requests,
  type Scenario,
  type Story,
  version,
  VOTERS,
} from "./scenario.ts";

const N2 = "instance=n2:3801";
const THREE_VOTERS = { [VOTERS]: 3, keva_voters_reachable: 3 };
const DRAINED = { keva_outage_planned: 1 };

function fires(what: string | string[], minutes: number, story: Story): Omit<Scenario, "name"> {
  return { fires: [what].flat(), minutes, story };
}

function quiet(minutes: number, story: Story): Omit<Scenario, "name"> {
  return fires([], minutes, story);
}

/** The alert fires for the first value after `minutes`, and never for the second. */
function threshold(
  alert: string,
  { minutes, values: [bad, good] }: { minutes: number; values: readonly [number, number] },
  story: (value: number) => Story,
): Record<string, Omit<Scenario, "name">> {
  return {
    [`${alert} at ${bad}`]: fires(alert, minutes, story(bad)),
    [`no ${alert} at ${good}`]: quiet(minutes + 5, story(good)),
  };
}

function onN2(metrics: (value: number, minute: number) => Metrics): (value: number) => Story {
  return (value) => (node, minute) => node === 2 && metrics(value, minute);
}

/** These nodes are down, and the others have noticed it. */
function without(down: readonly number[], nodes = 3): Story {
  return (node) => down.includes(node) ? DOWN : { keva_voters_reachable: nodes - down.length };
}

/** These nodes are no targets from the second minute on. */
function vanishing(gone: readonly number[], nodes = 3): Story {
  return (node, minute) =>
    minute > 0 && (gone.includes(node) ? GONE : { keva_voters_reachable: nodes - gone.length });
}

/** n2 is drained in the first minute, and stopped in the second. */
function afterDrain(story: Story): Story {
  return (node, minute) => minute === 0 ? node === 2 && DRAINED : story(node, minute);
}

function lag(entries: number, { isLinked = true } = {}): Metrics {
  return {
    'keva_raft_follower_lag_entries{peer="n2"}': entries,
    'keva_peer_link_up{peer="n2"}': Number(isLinked),
  };
}

/** Of 1,000 requests a minute. */
function failing(count: number, minute: number): Metrics {
  return { [requests(200)]: (1_000 - count) * minute, [requests(503)]: count * minute };
}

/** The median is in the middle of a narrow bucket around `seconds`. */
function syncs(seconds: number, minute: number): Metrics {
  const bucket = (end: unknown) => `keva_wal_fsync_duration_seconds_bucket{le="${end}"}`;
  return {
    [bucket(seconds - 0.0001)]: 0,
    [bucket(seconds + 0.0001)]: 100 * minute,
    [bucket("+Inf")]: 100 * minute,
  };
}

function history(ageSeconds: number, cause?: string): Metrics {
  return {
    keva_history_age_seconds: ageSeconds,
    keva_history_period_seconds: DAY_SECONDS,
    [`keva_history_cut{cause="${cause ?? "size"}"}`]: Number(cause !== undefined),
  };
}

const SCENARIOS: Record<string, Omit<Scenario, "name">> = {
  "all nodes are down": fires("KevaClusterDown", 2, () => DOWN),
  "a node is down": fires(`KevaNodeDown ${N2}`, 5, without([2])),
  "a node restarts": quiet(20, (node, minute) => minute < 5 && without([2])(node, minute)),
  "a drained node stays off": fires(
    `KevaNodeDown ${N2}`,
    66,
    afterDrain(without([2])),
  ),
  "a drain is forgotten": fires(
    `KevaNodeLeftInMaintenance ${N2}`,
    60,
    (node) => node === 2 && DRAINED,
  ),
  "a node dies after its drain was undone": fires(
    `KevaNodeDown ${N2}`,
    7,
    afterDrain((node, minute) => minute > 1 && without([2])(node, minute)),
  ),
  "a voter is missing that Prometheus does not know": fires(
    "KevaQuorumAtRisk",
    15,
    () => ({ [VOTERS]: 4 }),
  ),
  "all pods vanish": fires("KevaClusterDown", 3, vanishing([1, 2, 3])),
  "two pods of three vanish": fires("KevaNoQuorum", 2, vanishing([1, 2])),
  "a drained pod of three vanishes": fires("KevaQuorumAtRisk", 16, afterDrain(vanishing([2]))),
  "a drained pod of five vanishes": {
    ...fires("KevaVoterMissing", 16, afterDrain(vanishing([2], 5))),
    nodes: 5,
  },
  "a node of five is drained and off": { ...quiet(20, afterDrain(without([2], 5))), nodes: 5 },
  "two pods of five leave the cluster": {
    ...quiet(20, (node, minute) => minute > 0 && (node > 3 ? GONE : THREE_VOTERS)),
    nodes: 5,
  },
  "one voter of five is drained and off, and another is missing": fires(
    "KevaQuorumAtRisk",
    16,
    afterDrain((node) => node === 2 ? DOWN : { [VOTERS]: 5, keva_voters_reachable: 3 }),
  ),
  "a cluster of two": { ...quiet(20, () => ({})), nodes: 2 },
  "no node reaches another": fires(
    "KevaNoQuorum",
    1,
    () => ({ keva_voters_reachable: 1, keva_raft_has_leader: 0 }),
  ),
  "half of the voters are left": fires(
    "KevaNoQuorum",
    1,
    () => ({ [VOTERS]: 4, keva_voters_reachable: 2 }),
  ),
  "no leader": fires("KevaNoLeader", 1, () => ({ keva_raft_has_leader: 0 })),
  "one election": quiet(20, (_, minute) => minute === 3 && { keva_raft_has_leader: 0 }),
  "a node is cut off": fires(
    `KevaNodeCutOff ${N2}`,
    5,
    (node) => node === 2 && { keva_raft_has_leader: 0 },
  ),
  "a joining node knows no leader": quiet(
    20,
    (node) => node === 2 && { ...DRAINED, keva_raft_has_leader: 0 },
  ),

  ...threshold(
    "KevaFrequentElections",
    { minutes: 6, values: [4, 3] },
    (count) => (_, minute) => ({ keva_raft_term: minute === 0 ? 7 : 7 + count }),
  ),
  "a rolling restart in which each node leads": {
    ...quiet(20, (node, minute) => ({
      keva_raft_term: Math.min(minute, 5),
      process_start_time_seconds: minute < node ? 0 : 60 * node,
    })),
    nodes: 5,
  },
  "a leader keeps crashing": fires("KevaFrequentElections", 10, (node, minute) => ({
    keva_raft_term: minute,
    process_start_time_seconds: node === 1 ? 60 * minute : 0,
  })),

  ...threshold(
    "KevaFollowerLagging peer=n2",
    { minutes: 10, values: [thresholds.lagEntries, thresholds.lagEntries - 1] },
    (entries) => (node) => node === 1 && lag(entries),
  ),
  "a joining node is behind": quiet(20, (node) => node === 1 ? lag(1e6) : node === 2 && DRAINED),
  "a stopped node is behind": quiet(
    20,
    afterDrain((node) => node === 2 ? DOWN : node === 1 && lag(1e6, { isLinked: false })),
  ),

  ...threshold(
    "KevaRequestsFailing",
    { minutes: 11, values: [51, 49] },
    (count) => (_, minute) => failing(count, minute),
  ),
  "a drained node refuses requests": quiet(
    30,
    (node, minute) =>
      node === 2 && { ...minute < 20 && DRAINED, ...failing(1_000, minute < 20 ? minute : 20) },
  ),
  "health checks fail, and clients make mistakes": quiet(20, (_, minute) => ({
    [requests(503, "/readyz")]: 1_000 * minute,
    [requests(404)]: 1_000 * minute,
    [requests(501)]: 1_000 * minute,
  })),

  "wrong data": fires(
    `KevaDataDiverged ${N2}`,
    3,
    (node, minute) => node === 2 && minute >= 3 && { keva_data_wrong_total: 1 },
  ),
  "wrong data long ago": quiet(5, () => ({ keva_data_wrong_total: 1 })),
  "a damaged file": fires(
    `KevaFileDamaged ${N2}`,
    3,
    (node, minute) => node === 2 && minute >= 3 && { keva_files_damaged_total: 1 },
  ),
  "disputed data": fires(
    `KevaDataDiverged ${N2}`,
    3,
    (node, minute) => node === 2 && minute >= 3 && { keva_data_disputed: 1 },
  ),

  ...threshold(
    `KevaDiskHanging ${N2}`,
    { minutes: 1, values: [limits.diskStallMs + 1, limits.diskStallMs] },
    onN2((ms) => ({ keva_wal_fsync_pending_seconds: ms / 1000 })),
  ),
  ...threshold(
    `KevaDiskSlow ${N2}`,
    { minutes: 11, values: [thresholds.slowSyncMs + 1, thresholds.slowSyncMs - 1] },
    onN2((ms, minute) => syncs(ms / 1000, minute)),
  ),
  "a full disk": fires(
    `KevaDiskFull ${N2}`,
    1,
    (node) => node === 2 && { keva_disk_full: 1, keva_disk_free_bytes: 0 },
  ),
  ...threshold(
    `KevaDiskFilling ${N2}`,
    { minutes: 30, values: [thresholds.diskFreeShare - 0.001, thresholds.diskFreeShare] },
    onN2((share) => ({ keva_disk_free_bytes: share * GIB, keva_disk_size_bytes: GIB })),
  ),
  ...threshold(
    `KevaDiskFilling ${N2}`,
    { minutes: 30, values: [thresholds.diskFreeBytesEnough - 1, thresholds.diskFreeBytesEnough] },
    onN2((bytes) => ({ keva_disk_free_bytes: bytes })),
  ),
  ...threshold(
    `KevaDiskFilling ${N2}`,
    { minutes: 30, values: [50 * GIB + 1, 50 * GIB] },
    onN2((bytes) => ({ keva_disk_free_bytes: 50 * GIB, keva_data_bytes: bytes })),
  ),
  "the history would give way to a snapshot": quiet(
    31,
    (node) =>
      node === 2 &&
      { keva_disk_free_bytes: 50 * GIB, keva_data_bytes: 60 * GIB, keva_history_bytes: 20 * GIB },
  ),
  "a disk will be full within four hours": fires(
    `KevaDiskFilling ${N2}`,
    90,
    (node, minute) => node === 2 && { keva_disk_free_bytes: (299 - minute) * GIB },
  ),
  "a disk will be full a little later": quiet(
    90,
    (node, minute) => node === 2 && { keva_disk_free_bytes: (301 - minute) * GIB },
  ),

  ...threshold(
    `KevaMemoryLow ${N2}`,
    { minutes: 10, values: [thresholds.memoryShare, thresholds.memoryShare - 0.001] },
    onN2((share) => ({ process_resident_memory_bytes: share * GIB, keva_memory_limit_bytes: GIB })),
  ),
  ...threshold(
    "KevaQuotaNear",
    { minutes: 5, values: [thresholds.quotaShare, thresholds.quotaShare - 0.001] },
    onN2((share) => ({ keva_quota_used_bytes: share * GIB, keva_quota_bytes: GIB })),
  ),
  ...threshold(
    "KevaKeyQuotaNear",
    { minutes: 5, values: [thresholds.quotaShare, thresholds.quotaShare - 0.001] },
    onN2((share) => ({ keva_key_quota_used_bytes: share * GIB, keva_key_quota_bytes: GIB })),
  ),
  ...threshold(
    `KevaConnectionLimitNear ${N2}`,
    { minutes: 10, values: [thresholds.filesShare * 1_000, thresholds.filesShare * 1_000 - 1] },
    onN2((open) => ({ keva_http_connections: open, keva_http_connections_max: 1_000 })),
  ),
  ...threshold(
    "KevaHistoryShort",
    { minutes: 5, values: [thresholds.historyShare - 0.001, thresholds.historyShare] },
    onN2((share) => history(share * DAY_SECONDS, "size")),
  ),
  "the history lacks space": fires("KevaHistoryShort", 5, () => history(60, "space")),
  "a young, restored or erased history": quiet(10, () => history(60)),
  "the history is being fetched": quiet(
    10,
    () => ({ ...history(60, "space"), keva_history_fetching: 1 }),
  ),
  "a pool keeps refusing": fires(
    `KevaPoolRefusing pool=watches ${N2}`,
    11,
    (node, minute) => node === 2 && { 'keva_pool_refusals_total{pool="watches"}': minute },
  ),
  "a pool refuses once, and busy callers lose old remembered requests": quiet(20, (_, minute) => ({
    'keva_pool_refusals_total{pool="watches"}': minute < 3 ? 0 : 5_000,
    'keva_pool_refusals_total{pool="idempotency_keys"}': minute,
  })),
  ...threshold(
    "KevaCredentialExpiring kind=certificate",
    { minutes: 10, values: [7 * DAY_SECONDS - 1, 7 * DAY_SECONDS] },
    (left) => (node, minute) => ({
      'keva_credential_end_seconds{kind="certificate"}': node === 2 ? 60 * minute + left : 0,
    }),
  ),
  "a token has ended": fires(
    "KevaCredentialExpiring kind=token",
    10,
    () => ({ 'keva_credential_end_seconds{kind="token"}': 1 }),
  ),
  ...threshold(
    `KevaClockOff ${N2}`,
    { minutes: 10, values: [thresholds.clockSkewMs, thresholds.clockSkewMs - 1] },
    onN2((ms) => ({ keva_clock_ahead_seconds: ms / 1000 })),
  ),
  "a clock is behind": fires(
    `KevaClockOff ${N2}`,
    10,
    (node) => node === 2 && { keva_clock_ahead_seconds: -60 },
  ),
  ...threshold(
    `KevaCertificateExpiring ${N2}`,
    { minutes: 10, values: [thresholds.certificateLeftMs - 1_000, thresholds.certificateLeftMs] },
    onN2((ms, minute) => ({ keva_http_certificate_end_seconds: 60 * minute + ms / 1000 })),
  ),
  "a node renews its short-lived certificate": quiet(20, () => ({
    keva_http_certificate_end_seconds: DAY_SECONDS,
    keva_http_certificate_self_renewed: 1,
  })),

  ...threshold(
    "KevaBackupOverdue",
    {
      minutes: 10,
      values: [thresholds.backupIntervals * 3_600 + 1, thresholds.backupIntervals * 3_600],
    },
    (age) => () => ({ keva_backup_age_seconds: age, keva_backup_interval_seconds: 3_600 }),
  ),
  ...threshold(
    "KevaBackupBehind",
    { minutes: 2, values: [61, 60] },
    onN2((seconds) => ({ keva_backup_loss_seconds: seconds })),
  ),
  ...threshold(
    "KevaBackupsNotDeleted",
    { minutes: 360, values: [1, 0] },
    onN2((failed) => ({ keva_backup_cleanup_failed: failed })),
  ),
  "the first backup never comes": fires(
    "KevaBackupOverdue",
    thresholds.backupIntervals * 10 + 11,
    () => ({ keva_backup_interval_seconds: 600 }),
  ),
  "one node has no schedule of backups": fires(
    `KevaBackupNotOnAllNodes ${N2}`,
    30,
    (node) => node !== 2 && { keva_backup_age_seconds: 1, keva_backup_interval_seconds: 600 },
  ),
  "all nodes have a schedule of backups": quiet(35, () => ({
    keva_backup_age_seconds: 1,
    keva_backup_interval_seconds: 600,
  })),
  "no schedule of backups": quiet(20, () => ({ process_start_time_seconds: -DAY_SECONDS })),

  "an upgrade lacks its last step": {
    ...fires("KevaUpgradeUnfinished", 24 * 60, () => ({ keva_level: 2 })),
    stepMinutes: 60,
  },
  "a node has another version": {
    ...fires("KevaUpgradeUnfinished", 24 * 60, (node) => node === 2 && version(2, "2")),
    stepMinutes: 60,
  },
};

async function promtool(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await output("promtool", { args });
  assert.equal(code, 0, new TextDecoder().decode(stdout) + stderr);
}

testWith("alerts fire at their thresholds, and not below them or for maintenance", [
  PROMTOOL,
], async () => {
  const path = await Deno.makeTempFile({ prefix: "keva-alerts-", suffix: ".json" });
  try {
    const rules = `${MONITORING}/alerts.yaml`;
    await promtool("check", "rules", "--lint-fatal", rules);
    const scenarios = Object.entries(SCENARIOS).map(([name, rest]) => ({ name, ...rest }));
    for (const file of promtoolFiles(rules, scenarios)) {
      await Deno.writeTextFile(path, JSON.stringify(file));
      await promtool("test", "rules", path);
    }
  } finally {
    await Deno.remove(path);
  }
});

testWith(
  "the alert about a short history names the caller of its own cluster",
  [PROMTOOL],
  async () => {
    const series = (cluster: string, metrics: Metrics) =>
      Object.entries(metrics).map(([name, value]) => ({
        series: name.replace(
          /(?:\{(.*)\})?$/,
          `{job="keva",cluster="${cluster}",instance="n1",$1}`,
        ),
        values: `${value}x10`,
      }));
    const alert = (cluster: string, who: string) => ({
      exp_labels: { cluster, severity: "warning" },
      exp_annotations: {
        summary: `The history of ${cluster} reaches back only 30s.`,
        action:
          `Make ${who} overwrite and delete less, or give the history more room; "keva doctor" says how.`,
        runbook: "docs/runbooks.md#the-history-is-short",
      },
    });
    const tests = [{
      interval: "1m",
      input_series: [
        ...series("a", { ...history(30, "size"), 'keva_history_caller_ratio{caller="shop"}': 0.9 }),
        ...series("b", history(30, "size")),
      ],
      alert_rule_test: [{
        eval_time: "6m",
        alertname: "KevaHistoryShort",
        exp_alerts: [alert("a", "shop"), alert("b", "the clients")],
      }],
    }];
    const path = await Deno.makeTempFile({ prefix: "keva-alerts-", suffix: ".json" });
    try {
      await Deno.writeTextFile(
        path,
        JSON.stringify({ rule_files: [`${MONITORING}/alerts.yaml`], tests }),
      );
      await promtool("test", "rules", path);
    } finally {
      await Deno.remove(path);
    }
  },
);

Deno.test("every alert has a scenario, a severity, a summary with its labels, and an action", () => {
  const fired = Object.values(SCENARIOS).flatMap(({ fires }) => fires);
  for (const { alert, labels, annotations } of RULES) {
    if (alert === undefined) continue;
    const example = fired.find((text) => text.split(" ")[0] === alert);
    assert.ok(example, alert);
    assert.match(labels?.["severity"] ?? "", /^(?:critical|warning)$/, alert);
    assert.deepEqual(
      annotations?.["summary"]?.match(/(?<=\$labels\.)\w+/g),
      [...example.match(/\w+(?==)/g) ?? [], "cluster"],
      alert,
    );
    assert.ok(annotations?.["action"], alert);
  }
});
