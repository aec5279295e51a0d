/** keva lease, and the options of other commands for leases and revisions, with a real node. */

import assert from "node:assert/strict";
import { ok } from "../../../../src/base/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import type { TestCluster } from "../../../../src/mod.ts";
import { clientOf } from "../../../client/real_client.ts";
import { until } from "../../../support/wait.ts";
import { keva, world } from "../fake_context.ts";
import { laptopTest, on, withCluster } from "../machines.ts";

async function printed(cluster: TestCluster, line: string): Promise<string> {
  const { exit, stdout, stderr } = await on(cluster, line.split(" "));
  assert.equal(exit, 0, stderr);
  return stdout;
}

/** For commands that keep running. */
function started(cluster: TestCluster, line: string) {
  const given = world({ args: line.split(" "), overrides: { fetch: cluster.node("n1").fetch } });
  return { ...given, ended: run(given.context) };
}

Deno.test("lease grants, shows, lists, renews and revokes", () =>
  withCluster(async (cluster) => {
    const id = "00000000000000ab";
    assert.equal(await printed(cluster, "lease list"), "There are no leases.\n");
    assert.equal(await printed(cluster, "lease grant 3600 --id AB"), `${id}\n`);
    await printed(cluster, "put a x --lease 0xab");
    assert.equal(JSON.parse(await printed(cluster, "get a --json")).lease, id);
    assert.match(
      await printed(cluster, "lease show ab --keys"),
      /^0+ab has [\d.]+ s of 3600 s left\na\n$/,
    );
    const shown = JSON.parse(await printed(cluster, "lease timetolive ab --keys --json"));
    assert.deepEqual([shown.id, shown.keys], [id, ["YQ=="]]);
    assert.match(
      await printed(cluster, "lease list"),
      /^ID +TTL +LEFT\n0+ab +3600 s +3\d+ s\n$/,
    );
    assert.equal(JSON.parse(await printed(cluster, "export")).expiresMs, shown.expiresMs);
    assert.equal(await printed(cluster, "lease renew ab"), `renewed ${id} for 3600 s\n`);
    const keeping = started(cluster, "lease keep-alive ab");
    await keeping.untilWritten("keeping");
    keeping.raise("SIGINT");
    assert.equal(await keeping.ended, 0);
    assert.equal(await printed(cluster, "lease revoke ab"), `revoked ${id}\n`);
    assert.equal(await printed(cluster, "list"), "");
    for (const verb of ["show", "renew", "keep-alive", "revoke"]) {
      const { exit, stderr } = await on(cluster, ["lease", verb, "ab"]);
      assert.equal(exit, 1);
      assert.match(stderr, /has expired, was revoked, or never existed/);
    }
  }));

laptopTest(
  "the leases of a revoked token are named, listed and ended",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    const ok = (line: string) => laptop.ok(line.split(" "));
    for (const name of ["a", "b"]) await ok(`token create ${name} --prefix ${name}/ -o ${name}`);
    for (const [id, name] of ["a", "a", "b"].entries()) {
      await ok(`lease grant 3600 --id ${id + 1} --token-file ${name}`);
      await ok(`put ${name}/${id} x --lease ${id + 1} --token-file ${name}`);
    }
    assert.match(await ok("lease list --owner b"), /^ID +TTL +LEFT +OWNER\n0+3 .* b$/);
    assert.match(await laptop.fails("lease list --owner b --token-file a".split(" ")), /"inspect"/);
    assert.match(await laptop.fails("lease revoke --owner b --token-file a".split(" ")), /"admin"/);
    const { stderr } = await laptop.keva(["token", "revoke", "a"]);
    const [, command = ""] =
      /its leases \(2\) stay .*if it was stolen, "keva (.*)" ends them/.exec(stderr) ?? [];
    assert.match(command, /--profile keva$/);
    assert.equal(await ok(command), "revoked 2 leases");
    assert.equal(await ok(command), "revoked 0 leases");
    assert.equal(await ok("list"), "b/2");
    assert.equal(await ok("lease revoke --owner b"), "revoked 1 lease");
    assert.doesNotMatch((await laptop.keva(["token", "revoke", "b"])).stderr, /leases/);
  },
);

laptopTest("only the replicas of one application share a lease", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  const ok = (line: string) => laptop.ok(line.split(" "));
  const tokens: Record<string, [flags: string, mayUse: boolean]> = {
    owner: ["--prefix a/ --role writers --role readers", true],
    writer: ["--role writers", true],
    twin: ["--prefix a/ --prefix shared/", true],
    reader: ["--prefix b/ --role readers", false],
    narrower: ["--prefix a/part/", false],
    tenant: ["--prefix c/", false],
  };
  for (const [name, [flags]] of Object.entries(tokens)) {
    await ok(`token create ${name} ${flags} -o ${name}`);
  }
  await ok("policy add p,role:writers,shared/,write");
  await ok("policy add p,role:readers,*,read");
  for (const [name, [, mayUse]] of Object.entries(tokens)) {
    const id = await ok("lease grant 3600 --token-file owner");
    const key = { reader: "b/", narrower: "a/part/", tenant: "c/" }[name] ?? "shared/";
    for (const line of [`lease renew ${id}`, `put ${key} x --lease ${id}`, `lease revoke ${id}`]) {
      const { exit, stderr } = await laptop.keva([...line.split(" "), "--token-file", name]);
      assert.equal(exit, mayUse ? 0 : 1, `${name}: ${line}: ${stderr}`);
      if (!mayUse) assert.match(stderr, /belongs to another caller/);
    }
  }
  await ok("token create app --prefix app/ -o app");
  await ok("token create copy --prefix app/ -o copy");
  await ok(`lease renew ${await ok("lease grant 3600 --token-file app")} --token-file copy`);
});

laptopTest(
  "an owner hands a lease to a narrower token, and to no other",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    const ok = (line: string) => laptop.ok(line.split(" "));
    const may = async (name: string, line: string) =>
      (await laptop.keva([...line.split(" "), "--token-file", name])).exit === 0;
    await ok("token create owner --prefix a/ -o owner");
    await ok("token create worker --prefix a/1/ -o worker");
    await ok("token create other --prefix a/2/ -o other");
    await ok("token create neighbour --prefix a/1/ --prefix b/ -o neighbour");
    const id = await ok("lease grant 3600 --token-file owner");
    assert.ok(await may("owner", `put a/1/job x --lease ${id}`));
    assert.ok(await may("worker", `put a/1/state x --lease ${id}`));
    assert.ok(await may("owner", `put a/lock x --lease ${id}`));
    for (const name of ["worker", "other", "neighbour"]) {
      assert.equal(await may(name, `lease renew ${id}`), name === "worker", name);
      assert.ok(!await may(name, `lease revoke ${id}`), name);
    }
    assert.ok(!await may("other", `put a/2/x x --lease ${id}`));

    const empty = await ok("lease grant 3600 --token-file owner");
    for (const rule of ["p,role:jobs,a/1/,write", "g,owner,role:jobs", "g,worker,role:jobs"]) {
      assert.ok(!await may("worker", `put a/1/x x --lease ${empty}`));
      await ok(`policy add ${rule}`);
    }
    assert.ok(await may("worker", `put a/1/x x --lease ${empty}`));
  },
);

laptopTest("the tokens that replace a revoked one keep its leases", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  const ok = (line: string) => laptop.ok(line.split(" "));
  await ok("token create stranger --prefix b/ -o stranger");
  await ok("token create part --prefix a/part/ -o part");
  await ok("token create v1 --prefix a/ -o v1");
  const grant = () => ok("lease grant 3600 --token-file v1");
  const [empty, held] = [await grant(), await grant()];
  await ok(`put a/lock x --lease ${held} --token-file v1`);
  for (const [former, next] of [["v1", "v2"], ["v2", "v3"]]) {
    await ok(`token create ${next} --prefix a/ -o ${next}`);
    await ok(`token revoke ${former}`);
    for (const id of [empty, held]) {
      await ok(`lease renew ${id} --token-file ${next}`);
      for (const name of ["stranger", "part"]) {
        assert.equal((await laptop.keva(["lease", "renew", id, "--token-file", name])).exit, 1);
      }
    }
  }
  await ok(`put a/next x --lease ${empty} --token-file v3`);
  await ok("delete a/lock --token-file v3");
  await ok(`lease revoke ${held} --token-file v3`);
});

Deno.test("get and list read at a revision", () =>
  withCluster(async (cluster) => {
    await printed(cluster, "lease list"); // waits for the level at which versions are counted
    const { revision } = await clientOf(cluster).put("a", "old");
    await printed(cluster, "put a new");
    await printed(cluster, "put b new");
    assert.equal(await printed(cluster, `get a --revision ${revision}`), "old");
    assert.equal(await printed(cluster, "get a --revision NOW"), "new");
    assert.equal(await printed(cluster, `get a --prefix --revision ${revision}`), "a old\n");
    assert.equal(await printed(cluster, `list --values --revision ${revision}`), "a old\n");
    assert.equal(await printed(cluster, "list --revision now"), "a\nb\n");
    for (const line of ["get a --versions", "list a --versions"]) {
      const { createdRevision, version } = JSON.parse(await printed(cluster, line));
      assert.deepEqual([createdRevision, version], [revision, 2]);
    }
    const { stderr } = await on(cluster, ["get", "b", "--revision", String(revision)]);
    assert.equal(stderr, `keva: the key b does not exist at revision ${revision}\n`);
  }));

Deno.test("elect without a command leads until a signal, and --listen shows the leaders", () =>
  withCluster(async (cluster) => {
    assert.equal((await on(cluster, ["elect", "e", "--show"])).exit, 1);
    const listener = started(cluster, "elect e --listen");
    await listener.untilWritten("\n");
    const first = started(cluster, "elect e --ttl 3600");
    await Promise.all([first.untilWritten("e/"), listener.untilWritten("thishost\n")]);
    assert.equal(await printed(cluster, "elect e --show"), "thishost\n");
    assert.equal((await on(cluster, ["lock", "e", "--wait", "0", "--ttl", "3600"])).exit, 75);
    const client = clientOf(cluster);
    const queue = (length: number) =>
      until("the queue", async () => (await Array.fromAsync(client.list())).length === length);
    const second = started(cluster, "elect e bob --ttl 3600");
    await queue(2);
    const third = started(cluster, "elect e eve --ttl 3600");
    await queue(3);
    third.raise("SIGTERM");
    first.raise("SIGINT");
    assert.deepEqual([await first.ended, await third.ended], [0, 143]);
    await Promise.all([second.untilWritten("e/"), listener.untilWritten("bob\n")]);
    listener.raise("SIGINT");
    assert.deepEqual([await listener.ended, listener.stdout()], [0, "\nthishost\nbob\n"]);
    await client.delete(second.stdout().trim());
    assert.equal(await second.ended, 76);
    assert.deepEqual(await client.leases(), []);
  }));

Deno.test("lock and elect refuse a name that has data under it", () =>
  withCluster(async (cluster) => {
    await printed(cluster, "put users/ann x");
    for (const command of ["lock", "elect"]) {
      const { exit, stderr } = await on(cluster, [command, "users", "--wait", "5"]);
      assert.equal(exit, 1);
      assert.match(stderr, /users cannot be locked, because users\/ann is other data/);
      assert.doesNotMatch(stderr, /delete/, "the key is somebody's data");
    }
  }));

Deno.test("lock --once-per runs its command until that has succeeded undisturbed", () =>
  withCluster(async (cluster) => {
    const outcomes: unknown[] = [];
    for (const end of [3, "SIGTERM", "SIGHUP", 0, 0] as const) {
      const args = "lock job --once-per 24h --ttl 3600 -- report".split(" ");
      const given = world({ args, overrides: { fetch: cluster.node("n1").fetch } });
      const start = () => {
        outcomes.push("started");
        if (typeof end === "string") queueMicrotask(() => given.raise(end));
        return ok(Promise.resolve(typeof end === "string" ? 0 : end));
      };
      const program = {
        start,
        setDeadline: () => {},
        signal: () => Promise.resolve([]),
        passOn: () => {},
        stop: () => Promise.resolve(),
      };
      const prepareProgram = () => Promise.resolve(ok(program));
      outcomes.push(await run({ ...given.context, prepareProgram }));
      assert.equal(given.stderr(), "");
    }
    assert.deepEqual(outcomes, ["started", 3, "started", 0, "started", 0, "started", 0, 0]);
  }));

Deno.test("wrong arguments for leases and locks are refused before anything is sent", async () => {
  const complaints = {
    "lease grant 0": /number of seconds .* above 0/,
    "lease show 4611686018427387906": /1 to 16 hexadecimal digits/,
    "lease revoke": /either the id of a lease, or --owner/,
    "lease revoke 1 --owner a": /either the id of a lease, or --owner/,
    "lease revoke --owner=": /the name of a caller/,
    "put a b --lease 1 --ttl 1": /cannot be used with/,
    "list --revision 0": /a revision above 0, an age/,
    "lock a ls": /write -- before the command/,
    "lock a --": /no command after --/,
    "lock -- ls": /the name is missing/,
    "lock a --ttl 0.5": /at least 1 second/,
    "lock a --grace 8 -- ls": /at most half of --ttl/,
    "lock a --once-per 24 -- true": /needs a unit/,
    "lock a --once-per 1h": /--once-per needs a command/,
    "elect a b ls": /write -- before the command/,
    "elect a b --show": /only the name/,
    "elect a --json": /needs --show or --listen/,
  };
  for (const [line, complaint] of Object.entries(complaints)) {
    const { exit, stderr } = await keva(line.split(" "));
    assert.equal(exit, 2, line);
    assert.match(stderr, complaint);
  }
});
