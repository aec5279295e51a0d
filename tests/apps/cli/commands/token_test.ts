/** `keva token` with prefixes, invitations and `--out`. */

import assert from "node:assert/strict";
import { until } from "../../../support/wait.ts";
import { laptopTest } from "../machines.ts";
import { withSite } from "../secure_site.ts";

laptopTest(
  "keva token create --prefix makes a token for these keys only",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    const created = await laptop.keva([
      "token",
      "create",
      "ci",
      "--prefix",
      "app/",
      "-o",
      "ci.token",
    ]);
    assert.equal(created.stdout, "");
    assert.match(created.stderr, /added the rule: p, role:ci\.\w{12}, app\/, write\n/);
    await laptop.ok(["put", "app/a", "1", "--token-file", "ci.token"]);
    assert.match(await laptop.fails(["put", "b", "1", "--token-file", "ci.token"]), /"write"/);
    await laptop.ok(["put", "b", "1"]);
    assert.match((await laptop.keva(["token", "revoke", "ci"])).stderr, /removed the rule/);
    assert.doesNotMatch(await laptop.ok(["policy", "list"]), /app\//);
    assert.match(await laptop.fails(["token", "create", "ci", "--read-only"]), /needs --prefix/);
  },
);

laptopTest("a rule that denies an unknown name or role is refused", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  const deny = (name: string) => ["policy", "add", `p, ${name}, secret/, read, deny`];
  for (const name of ["nan", "role:ann"]) {
    assert.match(await laptop.fails(deny(name)), /would deny nothing/);
  }
  await laptop.ok(["policy", "add", "g, soon, role:given"]);
  await laptop.ok(["token", "create", "ci", "--role", "held"]);
  await laptop.ok(["token", "invite", "bob", "--role", "guest"]);
  for (const name of ["ann", "soon", "role:given", "role:held", "role:guest"]) {
    await laptop.ok(deny(name));
  }
  await laptop.ok([...deny("web"), "--force"]);
  await laptop.ok(["token", "create", "web", "--prefix", "*"]);
});

laptopTest("keva token warns of a role without rules", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  await laptop.ok(["policy", "add", "p, role:web2, app/, read"]);
  for (const step of ["create", "invite"]) {
    const { stderr } = await laptop.keva(["token", step, step, "--role", "web", "--role", "web2"]);
    assert.deepEqual(stderr.match(/no rule names the role \w+/g), ["no rule names the role web"]);
  }
});

laptopTest("the rules read and watch of a token are also removed as consume", async (test) => {
  const { cluster, laptop } = test;
  await laptop.logIn(cluster, "ann");
  const { stderr } = await laptop.keva(["token", "create", "ci", "--prefix", "a/", "--read-only"]);
  const [, role] = /added the rule: p, (\S+), a\/, read\n.*a\/, watch\n/.exec(stderr) ?? [];
  await laptop.ok(["policy", "remove", `p, ${role}, a/, consume`]);
  assert.doesNotMatch(await laptop.ok(["policy", "list"]), /a\//);
  assert.match(await laptop.fails(["get", "k", "--token", "wrong"]), /"keva login".*--token-file/);
});

laptopTest(
  "keva policy takes admin from its user only with --force",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    const remove = ["policy", "remove", "p, role:admin, *, admin"];
    assert.match(await laptop.fails(remove), /ann would lose the permission admin/);
    await laptop.ok([...remove, "--force"]);
    assert.match(await laptop.fails(["policy", "list"]), /"admin"/);
  },
);

laptopTest("a prefix without its slash grants nothing unasked", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  const before = await laptop.ok(["token", "list"]);
  const grants = [
    ["token", "create", "shop", "--prefix", "shop"],
    ["policy", "add", "p, ci, shop, read"],
  ];
  for (const line of grants) assert.match(await laptop.fails(line), /write shop\/ for that folder/);
  assert.equal(await laptop.ok(["token", "list"]), before);
  for (const line of grants) await laptop.ok([...line, "--raw-prefix"]);
  for (const end of ["exact", "deny"]) {
    await laptop.ok(["policy", "add", `p, ci, motd, read, ${end}`]);
  }
});

Deno.test(
  "the credentials and rules of a name are shown, tested and ended together",
  { sanitizeOps: false, sanitizeResources: false },
  () =>
    withSite(async ({ keva, issue }) => {
      await keva("token", "create", "carl", "--role", "web");
      await issue("carl");
      const rules = ["g, carl, role:ops", "p, role:ops, ops/, read", "p, role:web, web/, read"];
      for (const rule of [...rules, "p, next, a/, read"]) await keva("policy", "add", rule);
      assert.match(
        (await keva("token", "list")).stdout,
        /\ncarl +\w{12} +web,ops .* 3\ncarl +\w{16} \(certificate\) +ops .* 2\nnext +\(only rules\) .* 1\n$/,
      );
      const { stdout } = await keva("token", "list", "carl");
      assert.deepEqual(stdout.split("RULE\n")[1]?.trim().split("\n").sort(), rules);
      assert.match(
        (await keva("policy", "test", "carl", "read", "web/a")).stdout,
        /^allowed: its token is allowed: p, role:web.*; its certificate is refused/,
      );
      assert.match(
        (await keva("ca", "revoke", "carl")).stderr,
        /revoked its token or invitation \w{12}\n.*removed the rule: g, carl, role:ops/,
      );
      assert.equal((await keva("token", "list", "carl")).exit, 1);
    }),
);

laptopTest("keva token lists and revokes open invitations", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  await laptop.ok(["token", "invite", "bob", "--role", "ops", "--ttl", "9000", "--out", "bob"]);
  assert.match(await laptop.ok(["token", "list"]), /\n\nINVITED.*\nbob +\w{12} +ops +2 h +ann$/);
  const names = async (...flags: string[]) =>
    JSON.parse(await laptop.ok(["token", "list", "--json", ...flags]))
      .map(({ name }: { name: string }) => name);
  assert.deepEqual([await names(), await names("--invited")], [["ann", "root"], ["bob"]]);
  assert.equal(await laptop.ok(["token", "revoke", "bob"]), "revoked bob");
  assert.deepEqual(await names("--invited"), []);
  assert.match(await laptop.fails(["login", "--file", "bob"]), /has ended/);
});

laptopTest(
  "--out keeps its file after a failure, and makes no secret that it cannot write",
  async (test) => {
    const { cluster, laptop } = test;
    await laptop.logIn(cluster, "ann");
    laptop.disk.makeDirectory("out");
    await laptop.ok(["token", "create", "ci", "--out", "out/secret"]);
    const token = laptop.read("out/secret");
    assert.match(token, /^keva_\S+\n$/);
    const refused = ["token create ci", "token invite ci", "member invite n1", "member replace n1"];
    for (const command of refused) {
      await laptop.fails([
        ...command.split(" "),
        "--out",
        "out/secret",
      ]);
    }
    assert.deepEqual([laptop.disk.list("out"), laptop.read("out/secret")], [["secret"], token]);
    for (const path of ["missing/secret", "out", "out/", "/dev/null", "~/secret", ""]) {
      await laptop.fails(["token", "create", "other", "--out", path]);
    }
    assert.match(await laptop.ok(["token", "create", "other", "--out", "-"]), /^keva_/);
    await laptop.ok(["member", "invite", "n2", "--out", "out/secret"]);
    assert.match(laptop.read("out/secret"), /^keva join keva1_\S+\n$/);
  },
);

laptopTest(
  "--lifetime is listed, and an expired name can be made again",
  async ({ cluster, laptop }) => {
    await laptop.logIn(cluster, "ann");
    const create = (
      lifetime: string,
    ) => ["token", "create", "ci", "--role", "admin", "--lifetime", lifetime, "-o", "ci"];
    for (const wrong of ["0s", "90", "-1d", "6M", "11y", "soon", ""]) {
      assert.match(await laptop.fails(create(wrong)), /a number with s, m, h/, wrong);
    }
    await laptop.ok(create("1s"));
    await until(
      "its end",
      async () => /\nci .* expired /.test(await laptop.ok(["token", "list"])),
    );
    assert.match(await laptop.fails(["list", "--token-file", "ci"]), /This token has expired/);
    assert.match(await laptop.fails(create("1d")), /It has expired.* revoke/);
    await laptop.ok(["token", "revoke", "ci"]);
    await laptop.ok(create("60h"));
    await laptop.ok(["list", "--token-file", "ci"]);
    assert.match(await laptop.ok(["token", "list"]), /LEFT +RULES\nann .* - +3\nci .* 2 days +3\n/);

    const invited = await laptop.keva([
      "token",
      "invite",
      "bob",
      "--role",
      "admin",
      "--lifetime",
      "30min",
      "-o",
      "bob",
    ]);
    assert.match(invited.stderr, /"keva login --file" .* within 30 min\./);
    await laptop.ok(["login", "--file", "bob", "--profile", "bob"]);
    assert.match(await laptop.ok(["token", "list", "--profile", "bob"]), /\nbob .* \d+ min /);
  },
);

laptopTest("one's own token is revoked only with --force", async ({ cluster, laptop }) => {
  await laptop.logIn(cluster, "ann");
  assert.match(await laptop.fails(["token", "revoke", "ann"]), /you are using.*--force/s);
  await laptop.ok(["token", "revoke", "ann", "--force"]);
  assert.match(await laptop.fails(["token", "list"]), /no such token/);
});
