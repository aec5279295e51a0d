/** What the Helm chart renders without an API server, as for Argo CD. */

import assert from "node:assert/strict";
import { parse, parseAllDocuments } from "yaml";
import manifest from "../../package.json" with { type: "json" };
import { settings } from "../../src/server/config/schema.ts";
import { renderManifest } from "../../tools/manifest.ts";
import { ROOT } from "../../tools/paths.ts";
import { HELM, testWith } from "../support/needs.ts";
import { type Json, recipe } from "./deploy/recipes.ts";
import { printed } from "./support/process.ts";

const CHART = `${ROOT}/deploy/helm/keva`;
const ALL_VALUES = `${import.meta.dirname}/deploy/all_values.yaml`;

/** The last object of each kind. */
async function render(release: string, ...flags: string[]): Promise<Json> {
  const text = await printed("helm", {
    args: ["template", release, CHART, "-n", "shop", ...flags],
  });
  return Object.fromEntries(parseAllDocuments(text).map((one) => [one.get("kind"), one.toJS()]));
}

Deno.test("the chart has the version of the program", () => {
  const { version, appVersion } = parse(recipe("helm/keva/Chart.yaml"));
  assert.deepEqual([version, appVersion], [manifest.version, manifest.version]);
});

testWith("kubernetes.yaml is current; if not, run `deno task manifest`", [HELM], () => {
  assert.equal(recipe("kubernetes.yaml"), renderManifest());
});

testWith(
  "chart: without an API server, it renders the same each time, and no secret",
  [HELM],
  async () => {
    for (const flags of [[], ["-f", ALL_VALUES]]) {
      await printed("helm", { args: ["lint", "--strict", CHART, ...flags] });
      const objects = await render("keva", ...flags);
      assert.equal(objects.Secret, undefined);
      assert.deepEqual(await render("keva", "--is-upgrade", ...flags), objects);
    }
  },
);

testWith("chart: wrong values are refused by their name", [HELM], async () => {
  const wrong = {
    "size=2": /size/,
    "replicaCount=5": /replicaCount/,
    "replicas=1": /all 3 initial members must run/,
    "image.repository=example.com/keva:1": /repository/,
    "storage.size=10GB": /storage.size/,
    "resources.limits.memory=null": /memory/,
    "resources.limits.memory=512m": /memory/,
    "resources.limits.memory=255Mi": /needs at least 256Mi/,
    "resources.limits.memory=0.25G": /needs at least 256Mi/,
    "spread.zones=true": /zones/,
    "backup.to=s3://b,backup.every=daily": /every/,
    "extraHosts={*.example.com}": /extraHosts/,
    "backup.to=/backup": /backup.to/,
    "backup.every=1h": /no backups; set backup.to/,
    "backup.to=s3://b,backup.ageRecipients={AGE-SECRET-KEY-1}": /ageRecipients/,
  };
  for (const [value, error] of Object.entries(wrong)) {
    await assert.rejects(render("keva", "--set", value), error, value);
  }
  for (const name of ["1st", "a.b", "a".repeat(48)]) {
    await assert.rejects(render(name), /another name/);
  }
});

testWith("chart: scaling restarts no pod, and another role restarts all", [HELM], async () => {
  const specWith = async (value: string) => (await render("keva", "--set", value)).StatefulSet.spec;
  const stopped = await specWith("replicas=0");
  assert.deepEqual(stopped, { ...await specWith("replicas=5"), replicas: 0 });
  assert.notDeepEqual(
    (await specWith("serviceAccount.annotations.role=a")).template,
    stopped.template,
  );
});

testWith(
  "chart: values become settings of Keva, and the alerts stay as they are",
  [HELM],
  async () => {
    const { StatefulSet, PrometheusRule } = await render("all", "-f", ALL_VALUES);
    const env = StatefulSet.spec.template.spec.containers[0].env
      .filter(({ name }: Json) => !["NAMESPACE", "TMPDIR"].includes(name));
    const names = new Map(settings().map(({ variable, name }) => [variable, name]));
    assert.deepEqual(
      Object.fromEntries(env.map(({ name, value }: Json) => [names.get(name), value])),
      {
        "http.hosts":
          "all-keva,all-keva.$(NAMESPACE),all-keva.$(NAMESPACE).svc,all-keva.$(NAMESPACE).svc.example,kv.example",
        "network.listen": "0.0.0.0",
        "backup.to": "s3://backups/shop",
        "backup.every": "2h",
        "backup.keep": "48h, 30d",
        "backup.endpoint": "https://s3.example",
        "backup.region": "eu-central-1",
        "backup.age_recipients": "age1a,age1b",
        "log.format": "json",
      },
    );
    assert.deepEqual(PrometheusRule.spec, parse(recipe("monitoring/alerts.yaml")));
  },
);

testWith("chart: pods take labels, annotations and a priority class", [HELM], async () => {
  const { StatefulSet } = await render(
    "keva",
    "--set",
    "podLabels.team=shop,podAnnotations.a=b,priorityClassName=high",
  );
  const { metadata, spec } = StatefulSet.spec.template;
  assert.deepEqual([metadata.annotations.a, spec.priorityClassName], ["b", "high"]);
  assert.deepEqual(metadata.labels, { ...StatefulSet.spec.selector.matchLabels, team: "shop" });
});

testWith("chart: on OpenShift, the platform chooses user and groups", [HELM], async () => {
  const { StatefulSet } = await render("keva", "--api-versions", "security.openshift.io/v1");
  assert.doesNotMatch(JSON.stringify(StatefulSet), /runAsUser|runAsGroup|fsGroup/);
  assert.equal(StatefulSet.spec.template.spec.securityContext.runAsNonRoot, true);
});
