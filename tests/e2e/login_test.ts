/** `keva login` with real files and TLS: the profile follows its cluster, and serves other programs. */

import assert from "node:assert/strict";
import {
  loginInvitationText,
  parseLoginInvitation,
} from "../../src/apps/cli/connect/login_invitation.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { CURL, ETCDCTL } from "../support/needs.ts";
import { valueOf } from "../support/value_of.ts";
import { until } from "../support/wait.ts";
import { allowAll } from "./support/access.ts";
import { BINARY, clusterTest, type Node } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { output, printed } from "./support/process.ts";

clusterTest("login: a profile outlives its first node and the first authority", {
  settings: '[access]\nclients = "authenticated"\n[tls]\nauthority = "cluster"\n',
  needs: [CURL, ETCDCTL],
}, async ({ cluster }) => {
  for (const node of cluster.nodes) node.start();
  const [n1] = cluster.nodes as [Node];
  const home = `${cluster.directory}/home`;
  Deno.mkdirSync(home);
  const machine = { cwd: home, env: { HOME: home } };
  const keva = (...args: string[]) =>
    printed(BINARY, { args: [...args, "--timeout", "60"], ...machine });
  const mode = (path: string) => (Deno.statSync(`${home}/${path}`).mode ?? 0) & 0o777;

  await until("an invitation", async () => {
    const { code } = await cluster.keva([
      ...["token", "invite", "ann", "--out", `${home}/invitation`, "-e", n1.endpoint],
      ...["--token-file", `${n1.data}/operator.token`, "--cacert", `${n1.data}/ca.pem`],
    ]);
    return code === 0;
  });
  await allowAll(cluster, "ann");
  // As that of `keva init`, it knows only the first node.
  const hash = nativeHash();
  const invited = valueOf(parseLoginInvitation(hash, Deno.readTextFileSync(`${home}/invitation`)));
  assert.deepEqual([invited.endpoints.length, invited.isExternal], [3, false]);
  const text = loginInvitationText(hash, { ...invited, endpoints: [`https://${n1.endpoint}`] });
  assert.match(await keva("login", text), /^Logged in/);
  const paths = ["keva", "keva/profiles", "keva/current", "keva/profiles/keva.json"];
  assert.deepEqual(paths.map((path) => mode(`.config/${path}`)), [0o700, 0o700, 0o600, 0o600]);
  assert.equal(mode("invitation"), 0o600);
  await keva("ca", "show", "--out", "public.pem");
  assert.equal(mode("public.pem"), 0o644);
  await keva("put", "greeting", "hello");
  Deno.mkdirSync(`${home}/empty`);
  const { stderr } = await output(BINARY, {
    args: ["token", "create", "ci", "-o", "empty"],
    ...machine,
  });
  assert.match(stderr, /is a directory/);

  const authority = () => Deno.readTextFileSync(`${home}/.config/keva/profiles/keva.pem`);
  const first = authority();
  const reads = async () => {
    const { stdout } = await output(BINARY, { args: ["get", "greeting"], ...machine });
    return textOf(stdout).trim() === "hello";
  };
  await keva("ca", "rotate");
  await keva("ca", "rotate", "--finish");
  await until("only the new authority", async () => await reads() && !authority().includes(first));

  await n1.kill();
  await until("a read without the first node", reads);
  const page = Deno.readTextFileSync(`${ROOT}/docs/command_line.md`);
  const [, block = ""] = /### Other programs\n\n```console\n([^]*?)```/.exec(page) ?? [];
  const script = `keva() { "$0" "$@"; }\n${block.replace(/^\$ /gm, "")}`;
  await until("answers for curl and etcdctl", async () => {
    const { stdout } = await output("sh", { args: ["-c", script, BINARY], ...machine });
    return textOf(stdout) === "hellogreeting\nhello\n";
  });
});
