/** Clusters that serve HTTPS, and curl as a client. */

import { Authority, LOCAL_NAMES, type Pair } from "../../support/certificates.ts";
import type { Cluster, Node } from "./cluster.ts";
import type { ClientTls } from "./http.ts";
import { textOf } from "./kv.ts";
import { output } from "./process.ts";

/** For `ClusterOptions.settings`. The files are in the directory of the configuration. */
export const TLS = `[tls]
certificate = "server.pem"
private_key = "server.key"
client_ca = "ca.pem"
`;

export type Certificates = {
  readonly ca: Authority;
  readonly server: Pair;
  /** The certificate and key of a client. */
  readonly web: Pair;
};

export async function newCertificates(name: string): Promise<Certificates> {
  const ca = await Authority.make(`CN=${name}`);
  return {
    ca,
    server: await ca.issue({ subject: "CN=node", names: LOCAL_NAMES }),
    web: await ca.issue({ subject: "CN=web" }),
  };
}

/** Options for the client `web`, which trusts these authorities. */
export function clientTls({ web }: Certificates, trusted: readonly Authority[]): ClientTls {
  const caCerts = trusted.map(({ certificate }) => certificate);
  return { caCerts, cert: web.certificate, key: web.privateKey };
}

/** Writes `name`.pem and `name`.key. Each file is replaced atomically. */
export function writePair(cluster: Cluster, name: string, pair: Pair): void {
  replaceFile(`${cluster.directory}/${name}.pem`, pair.certificate);
  replaceFile(`${cluster.directory}/${name}.key`, pair.privateKey);
}

export function replaceFile(path: string, text: string): void {
  Deno.writeTextFileSync(`${path}.next`, text, { mode: 0o600 });
  Deno.renameSync(`${path}.next`, path);
}

export type CurlAnswer = { readonly status: number; readonly body: string; readonly error: string };

/** Runs curl in the cluster's directory with ca.pem as authority. Without a response, status is 0. */
export async function curl(
  cluster: Cluster,
  node: Node,
  target: string,
  args: readonly string[] = [],
): Promise<CurlAnswer> {
  const url = `https://localhost:${node.userPort}${target}`;
  const fixed = ["-sS", "--max-time", "120", "--cacert", "ca.pem", "-w", "\n%{http_code}"];
  const { stdout, stderr } = await output("curl", {
    args: [...fixed, ...args, url],
    cwd: cluster.directory,
  });
  const text = textOf(stdout);
  const end = text.lastIndexOf("\n");
  return { status: Number(text.slice(end + 1)), body: text.slice(0, end), error: stderr };
}
