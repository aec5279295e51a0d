/** Only the built program shows that ACLs are copied, because it gives up Deno's permissions. */

import assert from "node:assert/strict";
import { program, ROOT_USER } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { printed } from "./support/process.ts";

clusterTest("--out keeps the user that an ACL names, and admits nobody else", {
  settings: '[access]\nclients = "authenticated"\n[tls]\nauthority = "cluster"\n',
  needs: [ROOT_USER, program("acl", "setfacl", "--version")],
}, async ({ cluster }) => {
  const [node] = cluster.nodes as [Node];
  for (const one of cluster.nodes) one.start();
  const keva = (...args: string[]) =>
    cluster.keva([
      ...[...args, "-e", node.endpoint, "--timeout", "60"],
      ...["--token-file", `${node.data}/operator.token`, "--cacert", `${node.data}/ca.pem`],
    ]);
  await until("a write", async () => (await keva("put", "a", "b")).code === 0);
  for (const [gid, mode] of [[0, 0o644], [8, 0o600]] as const) {
    const path = `${node.data}/token-${gid}`;
    Deno.writeTextFileSync(path, "", { mode });
    Deno.chownSync(path, 0, gid);
    await printed("setfacl", { args: ["--modify", "user:7:r", path] });
    const { code, stderr } = await keva("token", "create", `t${gid}`, "--prefix", "a", "-o", path);
    assert.equal(code, 0, stderr);
    assert.equal(/fewer users/.test(stderr), mode === 0o644);
    assert.deepEqual(
      (await printed("getfacl", { args: ["-cnp", path] })).trim().split("\n"),
      ["user::rw-", "user:7:r--", "group::---", "mask::r--", "other::---"],
    );
  }
});
