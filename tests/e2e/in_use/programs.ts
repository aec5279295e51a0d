/** The applications of a cluster in use, each set up as its page in the manual shows. */

import assert from "node:assert/strict";
import { ROOT } from "../../../tools/paths.ts";
import { KUBE_APISERVER, program } from "../../support/needs.ts";
import { GO, GO_ENV } from "../support/go.ts";
import { buildGrpcClient, GRPC_CLIENT_ARGS, GRPC_JAVA } from "../support/java.ts";
import { printed } from "../support/process.ts";
import { blocksOf } from "../support/steps.ts";
import type { Program } from "./application.ts";
import { BALANCER, SHARED, type Site } from "./site.ts";

const SOURCES = `${import.meta.dirname}/programs`;
const CONNECTION = "--endpoints $ENDPOINTS --cacert ca.pem --token-file token";
/** For programs that read their files only at the start. */
const RESTARTS = { ca: "restart", token: "restart" } as const;

export const PATRONI: Program = {
  name: "Patroni",
  folder: "patroni",
  prefixes: ["/service/shop/"],
  credential: "password",
  needs: [
    program("patroni", "patroni", "--version"),
    program("PostgreSQL (Debian: postgresql)", "sh", "-c", "ls /usr/lib/postgresql/*/bin/initdb"),
  ],
  runsOnEtcd: true,
  jobs: ["sql", "lead"],
  install: ({ site }) => site.install(`${SOURCES}/patroni.sh`),
  commands: ["patroni.sh serve", "patroni.sh query"],
  translate: (line) => {
    if (/demot(ing|ed) self/i.test(line)) return `lost: ${line}`;
    // It also logs an error for each node that it passes by, and then succeeds at the next.
    return /Error communicating with DCS|failed to update leader lock/.test(line)
      ? `error: ${line}`
      : undefined;
  },
  reloads: { token: { command: "patroni.sh reload" } },
};

const KUBERNETES: Program = {
  name: "Kubernetes",
  folder: "apiserver",
  prefixes: ["/registry/", "compact_rev_key"],
  credential: "certificate",
  needs: [KUBE_APISERVER],
  runsOnEtcd: true,
  jobs: ["write", "watch", "lead"],
  install: async ({ site }) => {
    for (const name of ["kube-apiserver", "kube-controller-manager", `${SOURCES}/kubernetes.sh`]) {
      await site.install(name);
    }
    await site.selfSign("apiserver/api", ["localhost"]);
    await bundle(site, "kubernetes.ts", "apiserver");
  },
  commands: [
    "kubernetes.sh api",
    "kubernetes.sh manager",
    "NODE_EXTRA_CA_CERTS=api.pem node program.mjs",
  ],
  reloads: { ca: "restart" },
};

export const GO_CLIENT: Program = {
  name: "Go client",
  ...tokenFor("go"),
  needs: GO,
  runsOnEtcd: true,
  jobs: ["write", "watch", "lead"],
  install: async ({ site }) => {
    const args = ["build", "-o", site.path("go/program"), `${SOURCES}/go_client.go`];
    await printed("go", { args, env: GO_ENV });
  },
  commands: ["./program"],
  reloads: RESTARTS,
};

const NPM_ETCD3: Program = {
  name: "npm etcd3",
  ...tokenFor("etcd3"),
  needs: [],
  runsOnEtcd: true,
  jobs: ["write", "watch", "lead"],
  install: ({ site }) => bundle(site, "npm_etcd3.ts", "etcd3"),
  commands: ["node program.mjs"],
  reloads: RESTARTS,
};

const JAVA_CLIENT: Program = {
  name: "Java gRPC",
  ...tokenFor("java"),
  needs: GRPC_JAVA,
  runsOnEtcd: true,
  jobs: ["write", "watch", "registered"],
  install: ({ site }) => buildGrpcClient(site.path("java")),
  commands: [`java ${GRPC_CLIENT_ARGS.join(" ")}`],
  reloads: RESTARTS,
};

const KEVA_CLIENT: Program = {
  name: "KevaClient",
  ...tokenFor("client"),
  needs: [],
  runsOnEtcd: false,
  jobs: ["write", "watch", "ledger", "lead", "count", "live", "registered"],
  install: ({ site }) => bundle(site, "keva_client.ts", "client"),
  commands: ["node program.mjs"],
};

const KEVA_RUN: Program = {
  name: "keva run",
  ...tokenFor("run"),
  needs: [],
  runsOnEtcd: false,
  jobs: ["registered", "configured"],
  install: async ({ site }) => {
    await bundle(site, "keva_run.ts", "run");
    for (const { name } of site.servers) await site.laptop.run(`keva put run/${name}/NUMBER 0`);
  },
  commands: [
    `keva run run/$INSTANCE/ --restart --register run/services/$INSTANCE=up ${CONNECTION} -- ` +
    `sh -c 'echo $NUMBER >> $INSTANCE.starts; exec sleep infinity'`,
    "node program.mjs",
  ],
};

const KEVA_LOCK: Program = {
  name: "keva lock",
  ...tokenFor("lock"),
  needs: [],
  runsOnEtcd: false,
  jobs: ["lead"],
  install: () => Promise.resolve(),
  commands: [`keva lock lock/job ${CONNECTION} -- sh -c 'while echo ok lead; do sleep 0.5; done'`],
};

const DENO_KV: Program = {
  name: "Deno KV",
  ...tokenFor("deno"),
  prefixes: ["deno/shop/"],
  needs: [program("haproxy", "haproxy", "-v")],
  runsOnEtcd: false,
  jobs: ["write", "watch"],
  install: async ({ site }) => {
    await site.install(Deno.execPath(), "deno");
    await bundle(site, "deno_kv.ts", "deno");
    site.write("deno/haproxy.cfg", balancerOf("haproxy", "deno"));
  },
  commands: [
    "haproxy -f haproxy.cfg",
    "DENO_NO_UPDATE_CHECK=1 DENO_CERT=ca.pem DENO_KV_ACCESS_TOKEN=$(cat token) " +
    `deno run -A --unstable-kv program.mjs https://${BALANCER}:3801/deno/shop`,
  ],
  reloads: RESTARTS,
};

const CURL_BEHIND_NGINX: Program = {
  name: "curl, nginx",
  ...tokenFor("curl"),
  needs: [program("nginx (Debian: nginx-light)", "nginx", "-v")],
  runsOnEtcd: true,
  jobs: ["write"],
  install: async ({ site, name }) => {
    await site.install(`${SOURCES}/curl.sh`);
    const repeated = name === "etcd" ? "/v3/kv/" : "/v1/storage/";
    const http = `access_log off;\n${
      balancerOf("nginx", "curl").replace("/v1/storage/", repeated)
    }`;
    site.write(
      "curl/nginx.conf",
      `daemon off; error_log stderr warn; events {}\nhttp {\n${http}}\n`,
    );
  },
  commands: ["nginx -c $PWD/nginx.conf", "curl.sh http://127.0.0.1:8080"],
  // The file with its process ID has the number in its own namespace.
  reloads: { ca: { command: "kill -HUP $(pgrep --oldest --exact nginx)" } },
};

const CURL_BEHIND_HAPROXY: Program = {
  name: "curl, HAProxy",
  ...tokenFor("balanced"),
  needs: [...DENO_KV.needs, program("socat", "socat", "-V")],
  runsOnEtcd: false,
  jobs: ["write"],
  install: async ({ site }) => {
    await site.install(`${SOURCES}/curl.sh`);
    site.write(
      "balanced/haproxy.cfg",
      balancerOf("haproxy", "balanced").replace(" :3801", " :3802"),
    );
  },
  commands: ["haproxy -f haproxy.cfg", `CURL_CA_BUNDLE=ca.pem curl.sh https://${BALANCER}:3802`],
  reloads: { ca: "restart" },
  rebalance: (node, isOut) =>
    `echo "set server keva/${node} state ${isOut ? "drain" : "ready"}" | socat - ./$INSTANCE.sock`,
};

export const PROGRAMS: readonly Program[] = [
  PATRONI,
  KUBERNETES,
  GO_CLIENT,
  NPM_ETCD3,
  JAVA_CLIENT,
  KEVA_CLIENT,
  KEVA_RUN,
  KEVA_LOCK,
  DENO_KV,
  CURL_BEHIND_NGINX,
  CURL_BEHIND_HAPROXY,
];

function tokenFor(folder: string) {
  return { folder, prefixes: [`${folder}/`], credential: "token" } as const;
}

/** Gives the application's folder a `program.mjs` that needs no other source. */
async function bundle(site: Site, source: string, folder: string): Promise<void> {
  const outfile = `--outfile=${site.path(folder)}/program.mjs`;
  const args = [`${SOURCES}/${source}`, "--bundle", "--format=esm", "--packages=external", outfile];
  await printed(`${ROOT}/node_modules/.bin/esbuild`, { args });
  await Deno.symlink(`${ROOT}/node_modules`, `${site.path(folder)}/node_modules`);
}

/** The configuration that the manual shows, with its files in the application's folder. */
function balancerOf(language: string, folder: string): string {
  const blocks = blocksOf(Deno.readTextFileSync(`${ROOT}/docs/load_balancers.md`));
  const block = blocks.find((one) => one.language === language);
  assert.ok(block, `the manual has no configuration for ${language}`);
  return `${block.lines.join("\n")}\n`.replaceAll("/etc/keva/", `${SHARED}/${folder}/`)
    .replace("/run/haproxy/admin.sock", `"${SHARED}/${folder}/$INSTANCE.sock"`);
}
