/** Long-running commands while their node starts, and while credentials and members change. */

import assert from "node:assert/strict";
import { ok } from "../../../../src/base/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { KevaClient } from "../../../../src/client/mod.ts";
import { fakeCluster, withoutMembers } from "../../../client/fake_cluster.ts";
import { until } from "../../../support/wait.ts";
import { keva, world } from "../fake_context.ts";
import { withCluster } from "../machines.ts";
import { type Site, withSite } from "../secure_site.ts";

/** A command that ends leaves the timer of its last pause behind. */
const LENIENT = { sanitizeOps: false, sanitizeResources: false };

/** Starts a command. Its program only prints its start and its end. */
function start(line: string, overrides: Partial<Context>) {
  const given = world({ args: line.split(" "), overrides });
  const { stdout } = given.context;
  const prepareProgram: Context["prepareProgram"] = () => {
    const exit = Promise.withResolvers<number>();
    void exit.promise.then(() => stdout.write("stopped\n"));
    return Promise.resolve(ok({
      start: ({ A }) => (stdout.write(`started ${A}\n`), ok(exit.promise)),
      setDeadline: () => {},
      signal: () => (exit.resolve(0), Promise.resolve([])),
      passOn: () => exit.resolve(0),
      stop: () => Promise.resolve(exit.resolve(0)),
    }));
  };
  const exit = run({ ...given.context, prepareProgram, findProgram: () => () => assert.fail() });
  const says = (text: string) =>
    Promise.race([given.untilWritten(text), exit.then(() => assert.fail(given.stderr()))]);
  return { ...given, exit, says };
}

async function admin({ keva, directory }: Site, ...lines: string[]): Promise<string> {
  let output = "";
  for (const line of lines) {
    const { exit, stdout, stderr } = await keva(...line.replace("./", `${directory}/`).split(" "));
    assert.equal(exit, 0, stderr);
    output = stdout;
  }
  return output;
}

Deno.test(
  "restarts in turn say at the start what a read-only token lacks",
  LENIENT,
  () =>
    withSite(async (site) => {
      await admin(site, "token create a --prefix app/ --read-only --out ./a.token", "put app/A 1");
      const line =
        `run app/ --one-at-a-time turns --settle 0 --token-file ${site.directory}/a.token -- x`;
      await admin(site, "ca show --out ./own.pem");
      const env = { KEVA_ENDPOINTS: site.endpoint, KEVA_CACERT: `${site.directory}/own.pem` };
      const refused = start(line, { ...site.overrides, env });
      assert.equal(await refused.exit, 1);
      assert.match(refused.stderr(), /needs to read, watch and write under turns\//);
      await admin(site, ...["read", "watch", "write"].map((one) => `policy add p,a,turns/,${one}`));
      const registering = line.replace("-- x", "--register app/me=x -- x");
      const unregistered = start(registering, { ...site.overrides, env });
      assert.deepEqual([await unregistered.exit, unregistered.stdout()], [1, ""]);
      assert.match(unregistered.stderr(), /write/);
      await admin(site, "put app/me data");
      const taken = start(registering, { ...site.overrides, env });
      assert.deepEqual([await taken.exit, taken.stdout()], [1, ""]);
      assert.match(taken.stderr(), /app.me exists without a lease/);
      const allowed = start(line, { ...site.overrides, env });
      await allowed.says("is ready");
      await admin(site, "put app/A 2");
      await allowed.says("started 2");
      allowed.raise("SIGTERM");
      assert.equal(await allowed.exit, 0);
    }),
);

Deno.test(
  "a token that may read but not watch cannot follow changes",
  LENIENT,
  () =>
    withSite(async (site) => {
      const { directory, endpoint, overrides } = site;
      await admin(
        site,
        "token create a --out ./a.token",
        "policy add p,a,app/,read",
        "put app/A 1",
      );
      await admin(site, "policy add p,a,other/,watch", "ca show --out ./own.pem");
      const [caFile, tokenFile] = [`${directory}/own.pem`, `${directory}/a.token`];
      const env = { KEVA_ENDPOINTS: endpoint, KEVA_CACERT: caFile, KEVA_TOKEN_FILE: tokenFile };
      for (const line of ["run app/ --restart -- x", "watch app/"]) {
        const command = start(line, { ...overrides, env });
        assert.deepEqual([await command.exit, command.stdout()], [1, ""]);
        assert.match(command.stderr(), /watch/);
      }
      await using client = new KevaClient({ endpoints: [endpoint], caFile, tokenFile });
      await assert.rejects(client.live("app/"), /watch/);
      await assert.rejects(client.live({ key: "app/A" }), { code: "forbidden" });
      await admin(site, "policy add p,a,app/,watch");
      const live = await client.live("app/", { onError: () => {} });
      await admin(site, "policy remove p,a,app/,watch");
      await until("the refusal", () => live.error?.code === "forbidden");
      assert.deepEqual(live.value, { A: "1" });
    }),
);

Deno.test(
  "a program runs only with prefixes that it may see as a whole, or with --partial",
  LENIENT,
  () =>
    withSite(async (site) => {
      const { directory, endpoint, overrides } = site;
      await admin(site, "token create a --prefix app/ --out ./a.token", "ca show --out ./own.pem");
      await admin(site, "policy add p,a,own/,read", "policy add p,a,own/,watch");
      await admin(site, "put app/A shared", "put own/A mine");
      const [KEVA_CACERT, KEVA_TOKEN_FILE] = [`${directory}/own.pem`, `${directory}/a.token`];
      const env = { KEVA_ENDPOINTS: endpoint, KEVA_CACERT, KEVA_TOKEN_FILE };
      await admin(site, "policy add p,a,all/part/,read", "put all/part/B 1", "put all/A hidden");
      for (const line of ["run app/ all/ -- x", "run app/ none/ --partial -- x"]) {
        const refused = start(line, { ...overrides, env });
        assert.deepEqual([await refused.exit, refused.stdout()], [1, ""], line);
      }
      const accepted = start("run app/ all/ --partial -- x", { ...overrides, env });
      await accepted.says("started shared");
      accepted.raise("SIGTERM");
      await accepted.exit;
      const command = start("run app/ own/ --restart -- x", { ...overrides, env });
      await command.says("started mine");
      await admin(site, "policy remove p,a,own/,read", "put app/B 1");
      assert.deepEqual([await command.exit, command.stdout()], [1, "started mine\nstopped\n"]);
    }),
);

Deno.test(
  "commands wait for the cluster, outlast rotations, and fail once locked out",
  LENIENT,
  () =>
    withSite(async (site) => {
      const { directory, endpoint, overrides } = site;
      await admin(site, "token create a --prefix app/ --out ./a.token", "ca show --out ./own.pem");
      await admin(site, "put app/env/A 1");
      const env = {
        KEVA_ENDPOINTS: endpoint,
        KEVA_CACERT: `${directory}/own.pem`,
        KEVA_TOKEN_FILE: `${directory}/link`,
      };
      Deno.symlinkSync("a.token", env.KEVA_TOKEN_FILE);
      const firstOutputs = {
        "watch app/env/ --initial": "synced",
        "run app/env/ --restart -- x": "started 1",
        "run --register app/me=here --ttl 8 -- x": "started",
        "elect app/job me --ttl 600 -- x": "started",
        "elect app/job --listen": "me\n",
      };
      let all: ReturnType<typeof start>[] = [];
      await site.restart(() => {
        all = Object.keys(firstOutputs).map((line) => start(line, { ...overrides, env }));
        return Promise.all(all.map((one) => one.says("waiting for the cluster: no node answers")));
      });
      await Promise.all(Object.values(firstOutputs).map((text, at) => all[at]!.says(text)));

      await admin(site, "token create b --prefix app/ --out ./b.token");
      Deno.removeSync(env.KEVA_TOKEN_FILE);
      Deno.symlinkSync("b.token", env.KEVA_TOKEN_FILE);
      await admin(
        site,
        "token revoke a",
        "ca rotate",
        "ca show --out ./own.pem",
        "ca rotate --finish",
      );
      await site.restart();
      await admin(site, "put app/env/A 2", "delete app/me");
      const reactions = ["app/env/A 2", "started 2", "is registered again"];
      await Promise.all(reactions.map((text, at) => all[at]!.says(text)));
      assert.deepEqual(all.slice(0, 4).map((one) => one.stdout().replace(/^\d+ /gm, "")), [
        "put app/env/A 1\nsynced\nput app/env/A 2\n",
        "started 1\nstopped\nstarted 2\n",
        "started undefined\n",
        "started undefined\n",
      ]);

      await admin(site, "token revoke b");
      assert.deepEqual(await Promise.all(all.map(({ exit }) => exit)), [1, 1, 1, 76, 1]);
      for (const one of all) assert.match(one.stderr(), /knows no such token.*\n$/);
      for (const one of all.slice(1, 4)) assert.match(one.stdout(), /stopped\n$/);
    }),
);

Deno.test(
  "commands follow a profile, an operator token and a client certificate",
  LENIENT,
  () =>
    withSite(async (site) => {
      const { directory, endpoint } = site;
      const overrides = { ...site.overrides, configDirectory: `${directory}/user` };
      await site.allow("ann", "shop");
      const [invitation] = /kevalogin1_\S+/.exec(await admin(site, "token invite ann"))!;
      assert.equal((await site.user({}, "login", invitation)).exit, 0);
      const profile = `user/profiles/${site.read("user/current").trim()}.pem`;
      await site.issue("shop");
      const pem = `${directory}/shop.pem`;
      const certified = `-e ${endpoint} --cacert ${directory}/ca.pem --cert ${pem}`;
      const all = ["", `-w ${directory}`, certified]
        .map((flags) => start(`watch k --initial ${flags}`.trim(), overrides));
      const ui = start("ui --no-open", overrides);
      await Promise.all([ui.says("#code="), ...all.map((one) => one.says("synced"))]);

      const before = site.read(profile);
      await admin(site, "ca rotate", "ca issue shop --out ./shop.pem");
      await until("the new CA in the profile", () => site.read(profile) !== before);
      await admin(site, "ca rotate --finish");
      await site.restart();
      await admin(site, "put k new");
      await Promise.all(all.map((one) => one.says("put k new")));
      const [page, code] = ui.stdout().trim().split("#code=") as [string, string];
      const { token } = await (await fetch(`${page}session`, { method: "POST", body: code }))
        .json();
      const headers = { authorization: `Bearer ${token}` };
      assert.equal(await (await fetch(`${page}../v1/storage/key/k`, { headers })).text(), "new");
      for (const one of [ui, ...all]) {
        one.raise("SIGINT");
        assert.equal(await one.exit, 0);
      }
    }),
);

Deno.test(
  "a watch and a shell go on at members that they were not given",
  LENIENT,
  () =>
    withCluster(async (cluster) => {
      const down = new Set<string>();
      const fetchNoting = (asked: Set<string>): Context["fetch"] => async (input, init) => {
        const { hostname } = new URL(String(input));
        if (down.has(hostname)) throw new TypeError("client error (Connect): refused");
        const response = await cluster.node(hostname).fetch(input, init);
        asked.add(hostname);
        return response;
      };
      const [byWatch, byShell] = [new Set<string>(), new Set<string>()];
      const typed = Promise.withResolvers<string>();
      const lines = [typed.promise];
      const watch = start("watch -e n1:2 --initial", { fetch: fetchNoting(byWatch) });
      const shell = start("shell -e n1:2", {
        fetch: fetchNoting(byShell),
        stdin: world({ stdin: "terminal" }).context.stdin,
        readLine: () => lines.shift() ?? Promise.resolve(null),
      });
      await until("the search for members", () => byWatch.size + byShell.size === 6);
      down.add("n1");
      await cluster.stop("n1");
      typed.resolve("put k v --timeout 60");
      assert.deepEqual([await shell.exit, shell.stderr()], [0, ""]);
      await watch.says("put k v");
      watch.raise("SIGINT");
      assert.equal(await watch.exit, 0);
    }, 3),
);

Deno.test("commands do not wait beyond --wait, or if no cluster is selected", async () => {
  for (const line of ["watch", "lock a", "lease keep-alive 1", "member list --watch"]) {
    for (const flags of [[], ["-e", "h:1", "--wait", "0"]]) {
      const cluster = withoutMembers(fakeCluster("refused", "refused"));
      const args = [...line.split(" "), ...flags, "--timeout", "0.2"];
      const { exit, stderr } = await keva(args, { cluster, listening: [] });
      assert.equal(exit, 1, stderr);
      assert.doesNotMatch(stderr, /waiting|internal/);
    }
  }
});

Deno.test(
  "a new token is used once it may do as much as the former one",
  LENIENT,
  () =>
    withSite(async (site) => {
      const { directory, endpoint, overrides } = site;
      await admin(
        site,
        "token create a --prefix app/ --out ./token",
        "put app/b/1 x",
        "put apple x",
      );
      await admin(site, "ca show --out ./own.pem");
      const [tokenFile, caFile] = [`${directory}/token`, `${directory}/own.pem`];
      const flags = `-e ${endpoint} --cacert ${caFile} --token-file ${tokenFile}`;
      const watch = start(`watch app --initial ${flags}`, overrides);
      const inner = start(`watch app/ --initial ${flags}`, overrides);
      let warnings = 0;
      const onNarrowerToken = () => warnings++;
      const client = new KevaClient({ endpoints: [endpoint], tokenFile, caFile, onNarrowerToken });
      const listed = async (prefix: string) =>
        (await Array.fromAsync(client.list({ prefix }))).length;
      await Promise.all([client.get("app/"), watch.says("synced"), inner.says("synced")]);

      await admin(site, "token create b --prefix app/a/ --out ./token");
      await Promise.all([until("a warning", () => warnings > 0), watch.says("lacks permissions")]);
      assert.equal(await listed("app/"), 1);
      await admin(site, "token create c --raw-prefix --prefix app --prefix new/ --out ./token");
      await until("the new token", () => client.get("new/").then(() => true, () => false));
      assert.deepEqual([await listed("app/"), warnings], [1, 1]);
      await assert.rejects(listed("never-visible/"), { code: "forbidden" });
      await watch.says("put apple x");
      assert.match(watch.stdout(), /reset/);

      await admin(site, "token create d --prefix app/ --out ./token", "token revoke c");
      await until("a warning after the revocation", () => warnings === 2);
      await admin(site, "policy add p,d,*,inspect", "token create e --prefix app/ --out ./token");
      await until("a warning of a lost permission without keys", () => warnings === 3);
      Deno.truncateSync(tokenFile, 30);
      await until("a warning of an invalid token", () => warnings === 4);
      await admin(site, "put app/last x");
      await inner.says("put app/last x");
      assert.doesNotMatch(inner.stdout(), /reset/, "all these tokens see the same under app/");
      inner.raise("SIGINT");
      await Promise.all([inner.exit, client.close()]);
      watch.raise("SIGINT");
      assert.equal(await watch.exit, 0);
    }),
);
