/** Settings, policy and token for a cluster with access control. */

import type { Cluster } from "../../tests/e2e/support/cluster.ts";
import { KEYED } from "../../tests/e2e/support/keys.ts";
import { newCertificates, writePair } from "../../tests/e2e/support/tls.ts";

/** For `ClusterOptions.settings`: TLS and tokens, whose rules are in the cluster. */
export const SECURED = '[tls]\ncertificate = "server.pem"\nprivate_key = "server.key"\n' +
  '[access]\nclients = "authenticated"\n';

/** Adds a policy in a file, and keys for the links between nodes. */
export const GUARDED = `${SECURED}policy = "policy.csv"\n${KEYED}`;

const ROLE = "bench";

/** Writes two rules for each first digit of keys, and one for the status requests of the benchmark. */
export async function writePolicy({ directory }: Cluster): Promise<void> {
  const digits = Array.from({ length: 16 }, (_, digit) => digit.toString(16));
  const rules = digits.flatMap((digit) =>
    ["produce", "consume"].map((action) => `p, role:${ROLE}, ${digit}, ${action}`)
  );
  const text = [...rules, `p, role:${ROLE}, *, inspect`].join("\n");
  await Deno.writeTextFile(`${directory}/policy.csv`, text);
}

/** Writes the files that `SECURED` names, and returns the certificate of the authority. */
export async function writeCertificates(cluster: Cluster): Promise<string> {
  const { ca, server } = await newCertificates("bench");
  writePair(cluster, "server", server);
  await Deno.writeTextFile(`${cluster.directory}/ca.pem`, ca.certificate);
  return ca.certificate;
}

/** Creates a token, and sets it for the clients of the nodes. */
export async function tokenFor(cluster: Cluster): Promise<string> {
  const [first] = cluster.nodes;
  const { code, stdout, stderr } = await cluster.keva([
    ...["token", "create", "bench", "--role", ROLE],
    ...["--token-file", `${first?.data}/operator.token`],
    ...["--endpoints", `https://${first?.endpoint}`, "--cacert", "ca.pem"],
  ]);
  if (code !== 0) throw new Error(`no token: ${stderr}`);
  const token = new TextDecoder().decode(stdout).trim();
  for (const { client } of cluster.nodes) client.token = token;
  return token;
}
