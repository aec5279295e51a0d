/** Only the built program shows that ACLs are copied, because it gives up Deno's permissions. */

import assert from "node:assert/strict";
import { program, ROOT_USER } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { printed } from "./support/process.ts";

const ONE_USER = "user:7:r-- group::--- mask::r--";
const CASES = [
  { setUp: "chgrp 8 t; setfacl -m u:7:r t", acl: ONE_USER, warns: false },
  { setUp: "chmod 644 t; setfacl -m u:7:r t", acl: ONE_USER, warns: true },
  { setUp: "chgrp 8 t; chmod 640 t; setfacl -dm u:7:r .", acl: "group::r--", warns: false },
  { setUp: "chmod 640 t; setfacl -m u:7:r t", acl: ONE_USER, warns: true },
];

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
  for (const [at, { setUp, acl, warns }] of CASES.entries()) {
    const cwd = `${cluster.directory}/secrets-${at}`;
    Deno.mkdirSync(cwd);
    await printed("sh", { args: ["-ec", `umask 077; touch t; ${setUp}`], cwd });
    const { code, stderr } = await keva("token", "create", `t${at}`, "-o", `${cwd}/t`);
    assert.equal(code, 0, stderr);
    assert.equal(/fewer users/.test(stderr), warns, setUp);
    const entries = await printed("getfacl", { args: ["-cn", "t"], cwd });
    assert.equal(entries.trim().replaceAll("\n", " "), `user::rw- ${acl} other::---`, setUp);
  }
});
