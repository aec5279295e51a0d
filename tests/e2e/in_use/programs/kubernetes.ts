/** Uses the API server on its machine, and checks that the controller manager there does its work. */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { pause } from "../../../support/wait.ts";
import { CALL_MS, Deliveries, INSTANCE, ok, repeat, ROUND_MS } from "./report.ts";

const API = "https://localhost:6443";
const MAPS = "/api/v1/namespaces/default/configmaps";
const SETS = "/apis/apps/v1/namespaces/default/replicasets";
const LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
const headers = {
  "authorization": "Bearer secret",
  "content-type": "application/apply-patch+yaml",
};
const deliveries = new Deliveries();

async function call(path: string, init?: RequestInit) {
  const response = await fetch(API + path, {
    headers,
    signal: AbortSignal.timeout(CALL_MS),
    ...init,
  });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return await response.json();
}

function apply(path: string, object: object) {
  const body = JSON.stringify({ ...object, metadata: { name: INSTANCE } });
  return call(`${path}/${INSTANCE}?fieldManager=test`, { method: "PATCH", body });
}

repeat(ROUND_MS, async () => {
  const data = { time: `${Date.now()}` };
  const { metadata } = await apply(MAPS, { apiVersion: "v1", kind: "ConfigMap", data });
  deliveries.written(Number(metadata.resourceVersion));
  ok("write");
});

repeat(ROUND_MS, async () => {
  deliveries.restart();
  const query = `watch=true&timeoutSeconds=86400&fieldSelector=metadata.name=${INSTANCE}`;
  const { body } = await fetch(`${API}${MAPS}?${query}`, { headers });
  for await (const line of createInterface(Readable.from(body!))) {
    const { type, object } = JSON.parse(line);
    if (type !== "ADDED" && type !== "MODIFIED") throw new Error(line);
    deliveries.delivered(Number(object.metadata.resourceVersion));
    ok("watch");
  }
  throw new Error("the API server has ended the watch");
});

// The holder of the lease counts as leading only while its controllers follow the changes.
repeat(ROUND_MS, async () => {
  const labels = { name: INSTANCE };
  const containers = [{ name: "shop", image: `shop:${Date.now()}` }];
  const template = { metadata: { labels }, spec: { containers } };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  await apply(SETS, { apiVersion: "apps/v1", kind: "ReplicaSet", spec });
  await pause(1_000);
  const { metadata, status } = await call(`${SETS}/${INSTANCE}`);
  if (status.observedGeneration !== metadata.generation) return;
  if ((await call(LEASE)).spec.holderIdentity.startsWith(INSTANCE)) ok("lead");
});
