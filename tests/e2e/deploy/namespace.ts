/** A namespace of Kubernetes at the level `restricted`, and a shell with helm and kubectl for it. */

import { ROOT } from "../../../tools/paths.ts";
import { until } from "../../support/wait.ts";
import type { Cluster } from "../support/cluster.ts";
import { Page } from "../support/page.ts";
import { printed } from "../support/process.ts";
import type { ApiServer } from "./api_server.ts";
import type { Json } from "./recipes.ts";

export class Namespace {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** `store` holds the objects. Controllers make pods and claims, but nothing runs the pods. */
  static async start(api: ApiServer, store: Cluster): Promise<Namespace> {
    await store.start();
    await api.start({ "etcd-servers": `http://${store.node("n1").endpoint}` });
    api.startControllers("serviceaccount", "statefulset", "garbagecollector");
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await api.call("POST", "/api/v1/namespaces", { metadata: { name: "shop", labels } });
    Deno.symlinkSync(`${ROOT}/deploy`, `${store.directory}/deploy`);
    return new Namespace(store.directory);
  }

  shell(script: string): Promise<string> {
    const cwd = this.#directory;
    // These variables of the caller would override the file, and could name a real cluster.
    const env = {
      HOME: cwd,
      KUBECONFIG: `${cwd}/kubeconfig`,
      HELM_KUBEAPISERVER: "",
      HELM_KUBECONTEXT: "",
      HELM_NAMESPACE: "",
    };
    return printed("sh", { args: ["-ec", script], cwd, env });
  }

  /** Runs the commands of a section of docs/containers.md. */
  follow(heading: string): Promise<string> {
    return this.shell(new Page("docs/containers.md").block(heading, "sh"));
  }

  async get(what: string): Promise<Json> {
    return JSON.parse(await this.shell(`kubectl get ${what} -o json`));
  }

  /** Reports the state of pods, as their kubelets would. */
  async report(isReady: boolean, ...pods: string[]): Promise<void> {
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False" }];
    const patch = JSON.stringify({ status: { phase: "Running", conditions } });
    await this.shell(`kubectl patch pod ${pods.join(" ")} --subresource=status -p '${patch}'`);
  }

  /** Waits until a StatefulSet has this many pods. */
  pods(name: string, count: number): Promise<Json[]> {
    return until(`${count} pods of ${name}`, async () => {
      const { items } = await this.get(`pods -l app.kubernetes.io/name=${name}`);
      const areOwned = items.every(({ metadata }: Json) => metadata.ownerReferences?.length === 1);
      return items.length === count && areOwned && items;
    });
  }
}
