/** Turns what happens to a cluster, minute by minute, into a test for `promtool test rules`. */

export const GIB = 2 ** 30;
export const DAY_SECONDS = 86_400;

/** Series with their values. Undefined: the node does not report it. */
export type Metrics = Readonly<Record<string, number | undefined>>;

/** How a node differs from a healthy one. Nodes are numbered from 1, and the first one leads. */
export type Story = (node: number, minute: number) => Metrics | false;

export type Scenario = {
  readonly name: string;
  readonly story: Story;
  readonly nodes?: number;
  /** When it ends. Nothing may fire earlier. */
  readonly minutes: number;
  /** From one scrape and evaluation to the next. A day in steps of a minute would take long. */
  readonly stepMinutes?: number;
  /** What fires then, as `Alert`, `Alert instance=n2:3801` or `Alert peer=n2`. */
  readonly fires: readonly string[];
};

export const DOWN = { up: 0 };
/** No target any more, like a pod without an address. */
export const GONE = { up: undefined };
export const VOTERS = 'keva_members{role="voter"}';

/** In place of version 1, which healthy nodes have. */
export function version(node: number, text: string): Metrics {
  const info = (text: string) => `keva_node_info{node="n${node}",version="${text}"}`;
  return { [info("1")]: undefined, [info(text)]: 1 };
}

export function requests(status: number, route = "/v1/storage/key/{key}"): string {
  return `keva_http_requests_total{route="${route}",status="${status}"}`;
}

function healthy(node: number, { minute, nodes }: { minute: number; nodes: number }): Metrics {
  return {
    up: 1,
    ...version(node, "1"),
    [VOTERS]: nodes,
    keva_voters_reachable: nodes,
    keva_outage_planned: 0,
    keva_raft_has_leader: 1,
    keva_raft_term: 7,
    keva_level: 3,
    keva_level_max: 3,
    keva_data_wrong_total: 0,
    keva_data_disputed: 0,
    keva_files_damaged_total: 0,
    keva_files_unrepaired: 0,
    keva_disk_full: 0,
    keva_disk_free_bytes: 100 * GIB,
    keva_disk_size_bytes: 1_000 * GIB,
    process_start_time_seconds: 0,
    [requests(200)]: 1_000 * minute,
  };
}

/**
 * Clusters with the same names of nodes run beside that of the scenario. Their leaders, their
 * maintenance and their backups must not hide its problems, and they must not get its alerts.
 */
const NEIGHBOURS: Readonly<Record<string, Story>> = {
  healthy: () => ({ keva_raft_term: 90, keva_backup_age_seconds: 0 }),
  drained: (node) => ({ keva_outage_planned: 1, ...version(node, "9") }),
};

/** In a long scenario, the drained neighbour has an alert of its own. */
const FIRED = 'count_over_time(ALERTS{alertstate="firing"}[7d]) unless ' +
  'count_over_time(ALERTS{alertname="KevaNodeLeftInMaintenance", cluster="drained"}[7d])';

/** promtool has one interval of evaluation for each file. */
export function promtoolFiles(rules: string, scenarios: readonly Scenario[]): unknown[] {
  return [...Map.groupBy(scenarios, ({ stepMinutes = 1 }) => stepMinutes)].map(([step, group]) => ({
    rule_files: [rules],
    evaluation_interval: `${step}m`,
    tests: group.map(promtoolTest),
  }));
}

function promtoolTest(scenario: Scenario): unknown {
  const { name, story, minutes, stepMinutes = 1, fires } = scenario;
  const expr = `group by (alertname, cluster, instance, peer, pool, kind) (${FIRED})`;
  const samples = fires.map((text) => {
    const [alert, ...labels] = text.split(" ");
    const pairs = [`alertname=${alert}`, "cluster=shop", ...labels];
    return { labels: `{${pairs.map((pair) => pair.replace(/=(.*)/, '="$1"'))}}`, value: 1 };
  });
  return {
    name,
    interval: `${stepMinutes}m`,
    input_series: Object.entries({ shop: story, ...NEIGHBOURS })
      .flatMap(([cluster, story]) => seriesOf(cluster, { ...scenario, story })),
    // A failure shows the query, but not the name of the test.
    promql_expr_test: [
      { expr, eval_time: `${minutes - stepMinutes}m`, exp_samples: [] },
      { expr, eval_time: `${minutes}m`, exp_samples: samples },
    ].map((test) => ({ ...test, expr: `${test.expr} # ${name}` })),
  };
}

function seriesOf(cluster: string, scenario: Scenario): unknown[] {
  const { story, minutes, stepMinutes = 1, nodes = 3 } = scenario;
  return Array.from({ length: nodes }, (_, index) => index + 1).flatMap((node) => {
    const scrapes = Array.from({ length: minutes / stepMinutes + 1 }, (_, step): Metrics => {
      const minute = step * stepMinutes;
      const metrics = { ...healthy(node, { minute, nodes }), ...story(node, minute) };
      return metrics["up"] === 1 ? metrics : { up: metrics["up"] };
    });
    const target = `job="keva",cluster="${cluster}",instance="n${node}:3801"`;
    return [...new Set(scrapes.flatMap(Object.keys))].map((name) => ({
      series: name.includes("{") ? name.replace("{", `{${target},`) : `${name}{${target}}`,
      values: scrapes.map((metrics) => metrics[name] ?? "stale").join(" "),
    }));
  });
}
