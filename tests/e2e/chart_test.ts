/** The life of a release of the Helm chart, with the real helm, API server and controllers. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { CURL, HELM, KUBE_APISERVER, KUBECTL } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { ApiServer } from "./deploy/api_server.ts";
import { CLIENT, ENGINE, Engine } from "./deploy/engine.ts";
import { Namespace } from "./deploy/namespace.ts";
import { Pod, RESOLVER } from "./deploy/pods.ts";
import type { Json } from "./deploy/recipes.ts";
import { clusterTest, PATIENT } from "./support/cluster.ts";
import { historyNeed } from "./support/release.ts";

const CHART = "deploy/helm/keva";
const PROGRAMS = [HELM, KUBECTL, KUBE_APISERVER];
/** The last release whose manifest did not come from the chart. */
const RELEASE = "d692573";

/** Stands in for the Prometheus Operator's definitions, without their schemas. */
async function defineMonitoring(api: ApiServer, shop: Namespace): Promise<void> {
  const group = "monitoring.coreos.com";
  const schema = {
    openAPIV3Schema: { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
  };
  const versions = [{ name: "v1", served: true, storage: true, schema }];
  for (const kind of ["PodMonitor", "PrometheusRule"]) {
    const plural = `${kind.toLowerCase()}s`;
    await api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
      metadata: { name: `${plural}.${group}` },
      spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
    });
    await until(plural, () => shop.get(plural).catch(() => false));
  }
}

async function keepsSecret(shop: Namespace): Promise<void> {
  await shop.follow("Kubernetes");
  await shop.pods("keva", 3);
  // A rotation must last too.
  await shop.shell(`kubectl patch secret keva -p '{"stringData":{"secret":"rotated"}}'`);
  const secret = await shop.get("secret keva");
  await shop.follow("Scaling");
  await shop.pods("keva", 5);
  await shop.shell("touch keva.token keva-ca.pem");
  await shop.follow("Monitoring");
  await shop.shell(
    `helm rollback keva 1
     helm upgrade keva ${CHART} --set existingSecret=keva
     helm template keva ${CHART} | kubectl apply -f -
     helm uninstall keva`,
  );
  await shop.pods("keva", 0);
  await shop.follow("Kubernetes");
  await shop.pods("keva", 3);
  await shop.shell("helm uninstall keva");
  assert.deepEqual(await shop.get("secret keva"), secret);
  await shop.shell("kubectl delete secret keva");
  await assert.rejects(shop.follow("Kubernetes"), /data-keva-0 would not accept a new admin token/);
  await shop.pods("keva", 0);
}

async function takesOverManifest(shop: Namespace): Promise<void> {
  await shop.follow("The secret");
  const secret = await shop.get("secret keva");
  await shop.shell(`git -C '${ROOT}' show ${RELEASE}:deploy/kubernetes.yaml | kubectl apply -f -`);
  // The last pod is replaced first, and never gets ready here.
  const firstPod = async () => (await shop.pods("keva", 3))[0].metadata.uid;
  const before = await firstPod();
  await shop.shell(
    "kubectl apply -f deploy/kubernetes.yaml; echo 'image: {tag: next}' > values.yaml",
  );
  await shop.follow("Without Helm");
  // This also waits for the adoption. A pod that is adopted while its owner is deleted goes with it.
  assert.equal(await firstPod(), before);
  await shop.follow("Larger volumes");
  assert.equal(await firstPod(), before);
  assert.deepEqual(await shop.get("secret keva"), secret);
}

async function keepsSize(shop: Namespace): Promise<void> {
  const all = `all ${CHART} -f '${import.meta.dirname}/deploy/all_values.yaml'`;
  await shop.shell(`helm install ${all}`);
  await shop.pods("all-keva", 7);
  await shop.pods("keva", 3);
  for (
    const smaller of [
      `${all} --set size=3,replicas=3`,
      `keva ${CHART} --set size=1,storage.size=20Gi`,
    ]
  ) {
    await assert.rejects(
      shop.shell(`helm upgrade ${smaller}`),
      /cannot change; keep it, and set replicas/,
    );
    await assert.rejects(
      shop.shell(`helm template ${smaller} | kubectl apply -f -`),
      /Forbidden: updates to statefulset/,
    );
    await shop.shell(`helm uninstall ${smaller.split(" ")[0]}`);
    await assert.rejects(shop.shell(`helm install ${smaller}`), /is from a cluster with size=[35]/);
  }
  // The claims may be from a manifest with this size, and no member is left out.
  await shop.shell(`helm install keva ${CHART} --set size=1,replicas=3`);
}

clusterTest("chart: a release keeps its secret and size, and takes over from the manifest", {
  ...PATIENT,
  nodes: 1,
  needs: [...PROGRAMS, historyNeed(RELEASE)],
}, async ({ cluster }) => {
  await using api = new ApiServer(cluster.directory);
  const shop = await Namespace.start(api, cluster);
  await defineMonitoring(api, shop);
  await keepsSecret(shop);
  await takesOverManifest(shop);
  await keepsSize(shop);
});

clusterTest("chart: an upgrade stops no second pod, and a correction reaches all pods", {
  ...PATIENT,
  nodes: 1,
  needs: PROGRAMS,
}, async ({ cluster }) => {
  await using api = new ApiServer(cluster.directory);
  const shop = await Namespace.start(api, cluster);
  const upgrade = (values: string) =>
    shop.shell(`helm upgrade --install keva ${CHART} --set ${values}`);
  const tags = (expected: string) =>
    until(`the tags ${expected}`, async () => {
      const { items } = await shop.get("pods");
      return items.map(({ spec }: Json) => spec.containers[0].image.split(":")[1]).join() ===
        expected;
    });
  const commandsIn = (text: string) => text.match(/kubectl .*delete .*/g)?.join("\n") ?? "";

  await upgrade("image.tag=wrong");
  await tags("wrong,wrong,wrong");
  const advice = commandsIn(await upgrade("image.tag=a"));
  await tags("wrong,wrong,a");
  assert.match(commandsIn(await upgrade("image.tag=a")), /--wait=false .* keva-0 keva-1$/);
  await shop.shell(advice);
  await tags("a,a,a");

  // A wrong value stops at the first pod, and can be taken back.
  await shop.report(true, "keva-0", "keva-1", "keva-2");
  assert.equal(commandsIn(await upgrade("image.tag=wrong")), "");
  await tags("a,a,wrong");
  await upgrade("image.tag=a");
  await tags("a,a,a");

  await shop.report(false, "keva-0");
  await shop.report(true, "keva-2");
  const refusal = await upgrade("image.tag=b").then(() => "accepted", String);
  assert.match(refusal, /would stop keva-2 while keva-0 is not ready/);
  // What stops no pod is accepted.
  assert.equal(commandsIn(await upgrade("image.tag=a,replicas=4")), "");
  await tags("a,a,a,a");

  // The change may be what keva-0 needs.
  await shop.shell(commandsIn(refusal));
  await shop.shell(commandsIn(await upgrade("image.tag=b,replicas=4")));
  await tags("b,a,a,b");
});

/** Installs the chart, and runs the pods that the controller makes, with the secret of the release. */
async function install(shop: Namespace, engine: Engine): Promise<[Pod, ...Pod[]]> {
  await shop.shell(`helm install store ${CHART}`);
  for (const [key, value] of Object.entries<Json>((await shop.get("secret store-keva")).data)) {
    engine.write(`secrets/store-keva/${key}`, atob(value));
  }
  const { items: services } = await shop.get("services");
  const pods = [];
  for (const pod of await shop.pods("store-keva", 3)) {
    pods.push(await Pod.start(engine, pod, { services }));
  }
  for (const pod of pods) await pod.ready();
  return pods as [Pod];
}

clusterTest("chart: the pods form a secure cluster, which continues after a reinstallation", {
  ...PATIENT,
  nodes: 1,
  needs: [...PROGRAMS, ...ENGINE, CURL],
}, async ({ cluster }) => {
  await using api = new ApiServer(cluster.directory);
  const shop = await Namespace.start(api, cluster);
  await Engine.run({ resolver: RESOLVER, family: "IPv4" }, async (engine) => {
    const answers = (pattern: RegExp, flags: string) =>
      until(`an answer like ${pattern}`, async () => {
        const line =
          `curl -si --noproxy '*' --cacert ca.pem ${flags} https://store-keva.shop:3801/v1/storage/key/greeting`;
        const curl = engine.hosts.start(CLIENT, "sh", "-c", line);
        await curl.end();
        return pattern.test(curl.text);
      });
    const admin = '--oauth2-bearer "$(cat secrets/store-keva/admin-token)"';
    const pods = await install(shop, engine);
    engine.write("ca.pem", await pods[0].container.exec(["cat", "data/ca.pem"]));
    await answers(/^\S+ 401/, "");
    await answers(/^\S+ 20/, `${admin} -X PUT -d hello`);

    await shop.shell("helm uninstall store");
    await Promise.all([shop.pods("store-keva", 0), ...pods.map((pod) => pod.delete())]);
    const [first] = await install(shop, engine);
    await answers(/hello$/, admin);
    const token = await first.container.exec(
      "keva token create root --role admin -w data".split(" "),
    );
    await answers(/hello$/, `--oauth2-bearer ${token.trim()}`);
  });
});
