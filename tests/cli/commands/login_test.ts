/** `keva login`, `keva profile`, and which commands use a profile. */

import assert from "node:assert/strict";
import { invitationText } from "../../../src/members/mod.ts";
import { nativeHash } from "../../../src/platform/mod.ts";
import { INVITATION } from "../../members/samples.ts";
import { until } from "../../support/wait.ts";
import { authorityNamed, FOLDER, Laptop, laptopTest } from "../laptop.ts";

laptopTest("after keva login, commands need no flag; a second user is refused", async (test) => {
  const { internet, site, laptop } = test;
  const invitation = await internet.invite(site, "ann");
  assert.match(invitation, /^keva login kevalogin1_[\w-]+$/);
  const said = "Logged in to keva as ann. The current profile is keva.";
  assert.equal(await laptop.ok(invitation.split(" ").slice(1)), said);
  await laptop.ok(["put", "greeting", "hello"]);
  assert.equal(await laptop.ok(["get", "greeting"]), "hello");
  assert.equal(await laptop.ok(["login", invitation]), said);
  const other = new Laptop(internet);
  assert.match(await other.fails(["login", invitation]), /^keva: This invitation was used already/);
  assert.deepEqual(other.disk.list(FOLDER), ["lock", "profiles"]);
  assert.deepEqual(laptop.disk.list(FOLDER), ["current", "lock", "profiles"]);
  await site.node.client().revokeToken("ann");
  assert.match(await laptop.fails(["login", invitation]), /was revoked/);
});

laptopTest("keva login stores the members, which the next command may need", async (test) => {
  const { site, laptop } = test;
  site.members.push("a2");
  await laptop.logIn(site, "ann");
  assert.match(await laptop.ok(["profile", "list"]), /https:\/\/a2:380/);
});

laptopTest(
  "keva login takes an invitation as it was copied, or says what is wrong",
  async (test) => {
    const { internet, site, laptop } = test;
    const invitation = await internet.invite(site, "ann");
    const flipped = invitation.slice(0, 40) + (invitation[40] === "A" ? "B" : "A") +
      invitation.slice(41);
    const cases: [string[], RegExp][] = [
      [["login", invitation.slice(0, -1)], /is incomplete/],
      [["login", flipped], /is damaged/],
      [["login", site.adminToken], /no invitation; "keva token invite" prints one/],
      [["login", invitationText(nativeHash(), INVITATION)], /is for a node and "keva join"/],
      [["join", invitation], /"keva login"/],
      [["login", invitation, "--profile", "../x"], /the name of a profile is/],
    ];
    for (const [args, reason] of cases) {
      const message = await laptop.fails(args);
      assert.match(message, reason);
      assert.equal(message.trim().split("\n").length, 1);
    }
    const lines = invitation.match(/.{1,60}/g) as string[];
    laptop.write(
      "mail",
      `\ufeffHello,\r\n${lines.map((line) => `> “${line}”\r\n`).join("")}Regards`,
    );
    assert.match(await laptop.ok(["login", "--file", "mail"]), /^Logged in/);
  },
);

laptopTest(
  "keva login can be repeated after a kill at any step, and after a lost answer",
  async (test) => {
    const { internet, site } = test;
    for (let step = 1, isKilled = true; isKilled; step++) {
      const laptop = new Laptop(internet);
      const invitation = await internet.invite(site, `user${step}`);
      laptop.disk.faults.powerOffAt = step;
      await laptop.keva(["login", invitation]);
      isKilled = laptop.disk.operationCount >= step;
      assert.ok(isKilled || step > 15);
      laptop.disk.afterKill();
      await laptop.ok(["login", invitation]);
      await laptop.ok(["put", "a", "1"]);
      assert.deepEqual(laptop.disk.list(FOLDER), ["current", "lock", "profiles"]);
      assert.deepEqual(laptop.disk.list(`${FOLDER}/profiles`), ["keva.json", "keva.pem"]);
    }
    const invitation = await internet.invite(site, "ann");
    site.intercept = () => new Response(null, { status: 400 });
    await test.laptop.fails(["login", invitation]);
    site.intercept = undefined;
    await new Laptop(internet).fails(["login", invitation]);
    await test.laptop.ok(["login", invitation]);
    await test.laptop.ok(["put", "a", "1"]);
  },
);

laptopTest(
  "keva login keeps the invitation from other servers, and unused if it cannot store",
  async (test) => {
    const { internet, site, laptop } = test;
    const invitation = await internet.invite(site, "ann");
    const { signer } = site;
    internet.arrived.length = 0;
    site.signer = authorityNamed("impostor");
    laptop.write("impostor.pem", site.signer);
    const env = { KEVA_CACERT: "impostor.pem" };
    assert.match(await laptop.fails(["login", invitation], env), /another cluster answers there/);
    site.signer = signer;
    const homeless = Object.assign(new Laptop(internet), { configDirectory: undefined });
    assert.match(await homeless.fails(["login", invitation]), /set HOME or XDG_CONFIG_HOME/);
    const full = new Laptop(internet);
    full.disk.faults.capacityBytes = 0;
    assert.match(await full.fails(["login", invitation]), /cannot write in/);
    assert.deepEqual(internet.arrived, []);
    const { stderr } = await laptop.keva(["login", invitation], env);
    assert.match(stderr, /KEVA_CACERT wins over it here/);
  },
);

laptopTest(
  "clusters with one name get two profiles, chosen by flag, variable or keva profile use",
  async (test) => {
    const { internet, site, laptop } = test;
    const second = await internet.addSite("b1");
    await site.node.client().put("where", "a");
    await second.node.client().put("where", "b");
    await laptop.logIn(site, "ann");
    const invitation = await internet.invite(second, "ann");
    assert.match(await laptop.fails(["login", invitation, "--profile", "keva"]), /another cluster/);
    assert.match(await laptop.ok(["login", invitation]), /profile is keva-2\.$/);
    const where = (args: string[], env = {}) => laptop.ok([...args, "get", "where"], env);
    assert.equal(await where([]), "b");
    assert.equal(await where(["--profile", "keva"], { KEVA_PROFILE: "keva-2" }), "a");
    assert.equal(await where([], { KEVA_PROFILE: "keva" }), "a");
    const variables = { KEVA_ENDPOINTS: "https://b1", KEVA_TOKEN: second.adminToken };
    assert.equal(await where([], variables), "b");
    assert.equal(await where(["--profile", "keva"], variables), "a");
    const shell = await laptop.keva(["shell", "--profile", "keva"], variables, "get where\n");
    assert.equal(shell.stdout.trim(), "a");
    await laptop.ok(["profile", "use", "keva"]);
    assert.equal(await where([]), "a");
    assert.match(
      await laptop.ok(["profile", "list"]),
      /^NAME.*\nkeva \* +keva +ann +https:\/\/a1:380\nkeva-2 +keva +ann +https:\/\/b1:380$/,
    );

    // The same user replaces the profile, another one does not.
    await site.node.client().revokeToken("ann");
    assert.match(await laptop.logIn(site, "ann"), /profile is keva\.$/);
    assert.match(await laptop.logIn(site, "bob"), /profile is keva-3\.$/);
    await laptop.ok(["profile", "remove", "keva-3"]);
    assert.match(await laptop.fails(["get", "where"]), /no node answers at localhost:380/);
    assert.match(
      await laptop.fails(["get", "a", "--profile", "keva-3"]),
      /there is no profile keva-3/,
    );
  },
);

laptopTest("the token of a profile goes only to its own cluster", async (test) => {
  const { internet, site, laptop } = test;
  const [secure] = [await internet.addSite("b1"), await internet.addSite("plain", "")];
  await laptop.logIn(site, "ann");
  const token = await laptop.ok(["profile", "get", "token"]);
  laptop.write("b.pem", secure.signer);
  laptop.write("both.pem", site.signer + secure.signer);
  laptop.write("a.pem", site.signer);
  const config = '[[node]]\nidentity = "x"\naddress = "plain"\nkeva_port = 1\nuser_port = 380\n';
  laptop.write("other.toml", config);
  internet.arrived.length = 0;
  for (const named of [{}, { KEVA_PROFILE: "keva" }] as Record<string, string>[]) {
    for (const endpoints of ["plain", "http://plain", "http://a1", "https://b1"]) {
      await laptop.fails(["get", "a", "-e", endpoints], named);
      await laptop.fails(["get", "a"], { ...named, KEVA_ENDPOINTS: endpoints });
    }
    for (const cacert of ["b.pem", "both.pem"]) {
      await laptop.fails(["get", "a", "-e", "b1", "--cacert", cacert], named);
    }
    await laptop.fails(["get", "a", "-e", "http://plain,https://a1"], named);
  }
  await laptop.fails(["get", "a"], { KEVA_CONFIG_FILE: "other.toml" });
  laptop.write("keva.toml", config);
  assert.match(await laptop.fails(["get", "a"]), /neither a token nor/);
  assert.ok(internet.arrived.length > 10);
  assert.deepEqual(
    internet.arrived.filter(({ authorization }) => authorization?.includes(token)),
    [],
  );

  site.hosts.push("balancer");
  await laptop.ok(["put", "a", "1", "--profile", "keva"]);
  await laptop.ok(["get", "a", "-e", "a1"]);
  await laptop.ok(["get", "a", "-e", "https://balancer"]);
  await laptop.ok(["get", "a", "-e", "balancer", "--cacert", "a.pem"]);
});

laptopTest(
  "a restored copy gets no token of the profile, unless it replaces the cluster",
  async (test) => {
    const { internet, site, laptop } = test;
    await laptop.logIn(site, "ann");
    const copy = await internet.addSite("copy", site.signer);
    await internet.invite(copy, "bob"); // waits until it has its origin
    site.hosts.push("balancer");
    internet.arrived.length = 0;
    for (const flags of [["-e", "https://copy"], ["-e", "copy,a1", "--profile", "keva"]]) {
      assert.match(await laptop.fails(["put", "a", "1", ...flags]), /copy:380 does not belong/);
    }
    assert.deepEqual(internet.arrived.filter(({ authorization }) => authorization !== null), []);
    await laptop.ok(["put", "a", "1", "-e", "https://down,https://balancer"]);
    await laptop.ok(["put", "a", "1", "-e", "https://copy", "--token", copy.adminToken]);

    // Unlike a real copy, this one lacks the profile's token.
    [site.hosts, copy.hosts] = [[], ["a1", "copy"]];
    await laptop.ok(["get", "a", "--token", copy.adminToken]);
    assert.match(await laptop.fails(["get", "a", "-e", "https://copy"]), /knows no such token/);
  },
);

laptopTest(
  "a token or a certificate from a flag wins over the token of the profile",
  async (test) => {
    const { site, laptop } = test;
    await laptop.logIn(site, "ann");
    assert.match(await laptop.fails(["put", "a", "1", "--token", "wrong"]), /not "Bearer"/);
    laptop.write("web.pem", "");
    const certified = ["put", "a", "1", "--cert", "web.pem", "--key", "web.pem"];
    assert.match(await laptop.fails(certified), /neither a token nor/);
    await laptop.ok([...certified, "--profile", "keva"]);
  },
);

laptopTest(
  "an authority from --cacert is pinned, but proves no other server to be the cluster",
  async (test) => {
    const { internet, site, laptop } = test;
    await internet.addSite("b1", site.signer);
    site.builtIn = authorityNamed("not in use");
    await laptop.logIn(site, "ann");
    await laptop.ok(["put", "a", "1"]);
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), site.signer);
    laptop.write("ca.pem", site.signer);
    assert.match(
      await laptop.fails(["get", "a", "-e", "b1", "--cacert", "ca.pem"]),
      /neither a token/,
    );

    // The nodes adopt the built-in authority.
    site.signer = site.builtIn;
    assert.match(await laptop.fails(["get", "a"]), /run "keva profile trust FILE --profile \S+"/);
    assert.match(await laptop.fails(["profile", "trust", "ca.pem"]), /not signed by a trusted/);
    laptop.write("ca.pem", site.signer);
    await laptop.ok(["profile", "trust", "ca.pem"]);
    assert.equal(JSON.parse(laptop.read(`${FOLDER}/profiles/keva.json`)).isExternal, false);
    await laptop.ok(["get", "a"]);
  },
);

laptopTest(
  "a profile learns the members and a new authority from ordinary commands",
  async (test) => {
    const { site, laptop } = test;
    await laptop.logIn(site, "ann");
    await site.node.client().addPolicy("p, ann, app/, write");
    const stored = () => JSON.parse(laptop.read(`${FOLDER}/profiles/keva.json`));
    const learns = (expected: object) =>
      until(JSON.stringify(expected), async () => {
        await laptop.ok(["put", "app/a", "1"]);
        return JSON.stringify({ ...stored(), ...expected }) === JSON.stringify(stored());
      });
    const urls = (...hosts: string[]) => ({
      endpoints: hosts.map((host) => `https://${host}:380`),
    });
    site.hosts = ["a1", "a2", "a3"];
    site.members = ["a1", "a2", "a3", "0.0.0.0", "localhost", "[::1]"];
    await learns(urls("a1", "a2", "a3"));
    site.hosts = ["a3"];
    await learns(urls("a3", "a1", "a2"));
    site.members = ["a3", "a4"];
    await learns(urls("a3", "a4"));

    const [old, next] = [site.signer, authorityNamed("next")];
    site.builtIn = next + old;
    await learns({ authority: next + old });
    site.builtIn = old; // as a node that is cut off
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), next + old);
    site.signer = site.builtIn = next;
    await learns({ authority: next });
    site.builtIn = next + old; // as a node that has missed the end of the rotation
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), next);
    const operations = laptop.disk.operationCount;
    await laptop.ok(["put", "app/a", "1"]);
    assert.equal(laptop.disk.operationCount, operations, "without a change nothing is written");
    site.members = ["a3"];
    laptop.disk.faults.capacityBytes = 0;
    await laptop.ok(["put", "app/a", "1"]);
  },
);

laptopTest("a profile has the new authority before its user ends the former one", async (test) => {
  const { site, laptop } = test;
  await laptop.logIn(site, "ann");
  site.builtIn = authorityNamed("next") + site.signer;
  const trusted: string[] = [];
  site.intercept = (url, response) => {
    if (url.includes("/finish")) trusted.push(laptop.read(`${FOLDER}/profiles/keva.pem`));
    return response;
  };
  laptop.disk.holdSyncs();
  const finishing = laptop.keva(["ca", "rotate", "--finish", "--timeout", "60"]);
  await until("a write of the profile", () => laptop.disk.heldSyncs > 0);
  laptop.disk.releaseSyncs();
  await finishing;
  assert.equal(trusted[0], site.builtIn);
});

laptopTest("keva profile env and get give a profile to other programs", async (test) => {
  const { internet, site, laptop } = test;
  await laptop.logIn(site, "ann");
  const token = await laptop.ok(["profile", "get", "token"]);
  laptop.disk.remove(`${FOLDER}/profiles/keva.pem`);
  const text = await laptop.ok(["profile", "env"]);
  const env = Object.fromEntries(
    [...text.matchAll(/^export (\w+)='(.*)'$/gm)].map((m) => m.slice(1)),
  );
  assert.equal(env.ETCDCTL_USER, `keva:${token}`);
  assert.equal(await laptop.ok(["profile", "get", "endpoint"]), "https://a1:380");
  assert.ok(!(await laptop.ok(["profile", "list", "--json"])).includes(token));
  laptop.configDirectory = undefined;
  await laptop.ok(["put", "a", "1"], env);

  laptop.configDirectory = FOLDER;
  const invitation = await internet.invite(await internet.addSite("plain", ""), "ann");
  assert.match((await laptop.keva(["login", invitation])).stderr, /sent in clear/);
  await laptop.ok(["put", "a", "1"]);
  assert.match(await laptop.ok(["profile", "env"]), /^unset KEVA_CACERT$/m);
});

laptopTest("a damaged profile stops only the commands that need it", async (test) => {
  const { internet, site, laptop } = test;
  const plain = await internet.addSite("plain", "");
  await laptop.logIn(site, "ann");
  const path = `${FOLDER}/profiles/keva.json`;
  const good = laptop.read(path);
  const downgraded = good.replaceAll("https:", "http:");
  for (const text of ["", "null", "[]", good.slice(0, 99), '{"endpoints":1}', downgraded]) {
    laptop.write(path, text);
    await laptop.ok(["put", "a", "1", "-e", "plain", "--token", plain.adminToken]);
    assert.match(
      await laptop.fails(["get", "a"]),
      /keva\.json is damaged.*move it aside/,
    );
    assert.match(await laptop.ok(["profile", "list"]), /keva \* +- +-/);
  }
  await laptop.ok(["profile", "remove", "keva"]);
  assert.deepEqual(laptop.disk.list(`${FOLDER}/profiles`), []);
});
