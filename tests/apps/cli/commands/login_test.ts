/** `keva login`, `keva profile`, and which commands use a profile. */

import assert from "node:assert/strict";
import { invitationText } from "../../../../src/consensus/members/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { silence } from "../../../client/real_client.ts";
import { INVITATION } from "../../../consensus/members/samples.ts";
import { until } from "../../../support/wait.ts";
import { authorityNamed, FOLDER, Laptop, laptopTest, writeFile } from "../machines.ts";

laptopTest("after keva login, commands need no flag; a second user is refused", async (test) => {
  const { site, cluster, laptop } = test;
  const invitation = await site.invite(cluster, "ann");
  assert.match(invitation, /^keva login kevalogin1_[\w-]+$/);
  const said = "Logged in to keva as ann. The current profile is keva.";
  assert.equal(await laptop.ok(invitation.split(" ").slice(1)), said);
  await laptop.ok(["put", "greeting", "hello"]);
  assert.equal(await laptop.ok(["get", "greeting"]), "hello");
  assert.equal(await laptop.ok(["login", invitation]), said);
  const other = new Laptop(site);
  assert.match(await other.fails(["login", invitation]), /^keva: This invitation was used already/);
  assert.deepEqual(other.disk.list(FOLDER), ["lock", "profiles"]);
  assert.deepEqual(laptop.disk.list(FOLDER), ["current", "lock", "profiles"]);
  await cluster.node.client().revokeToken("ann");
  assert.match(await laptop.fails(["login", invitation]), /was revoked/);
});

laptopTest("keva login stores the members, which the next command may need", async (test) => {
  const { cluster, laptop } = test;
  cluster.members.push("a2");
  await laptop.logIn(cluster, "ann");
  assert.match(await laptop.ok(["profile", "list"]), /https:\/\/a2:380/);
});

laptopTest(
  "keva login takes an invitation as it was copied, or says what is wrong",
  async (test) => {
    const { site, cluster, laptop } = test;
    const invitation = await site.invite(cluster, "ann");
    const flipped = invitation.slice(0, 40) + (invitation[40] === "A" ? "B" : "A") +
      invitation.slice(41);
    const cases: [string[], RegExp][] = [
      [["login", invitation.slice(0, -1)], /is incomplete/],
      [["login", flipped], /is damaged/],
      [["login", cluster.adminToken], /no invitation; "keva token invite" prints one/],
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
    writeFile(
      laptop.disk,
      "mail",
      `\ufeffHello,\r\n${lines.map((line) => `> “${line}”\r\n`).join("")}Regards`,
    );
    assert.match(await laptop.ok(["login", "--file", "mail"]), /^Logged in/);
  },
);

laptopTest(
  "keva login can be repeated after a kill at any step, and after a lost answer",
  async (test) => {
    const { site, cluster } = test;
    for (let step = 1, isKilled = true; isKilled; step++) {
      const laptop = new Laptop(site);
      const invitation = await site.invite(cluster, `user${step}`);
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
    const invitation = await site.invite(cluster, "ann");
    cluster.intercept = () => new Response(null, { status: 400 });
    await test.laptop.fails(["login", invitation]);
    cluster.intercept = undefined;
    await new Laptop(site).fails(["login", invitation]);
    await test.laptop.ok(["login", invitation]);
    await test.laptop.ok(["put", "a", "1"]);
  },
);

laptopTest(
  "keva login keeps the invitation from other servers, and unused if it cannot store",
  async (test) => {
    const { site, cluster, laptop } = test;
    const invitation = await site.invite(cluster, "ann");
    const { signer } = cluster;
    site.arrived.length = 0;
    cluster.signer = authorityNamed("impostor");
    writeFile(laptop.disk, "impostor.pem", cluster.signer);
    const env = { KEVA_CACERT: "impostor.pem" };
    assert.match(await laptop.fails(["login", invitation], env), /another cluster answers there/);
    cluster.signer = signer;
    const homeless = Object.assign(new Laptop(site), { configDirectory: undefined });
    assert.match(await homeless.fails(["login", invitation]), /set HOME or XDG_CONFIG_HOME/);
    const full = new Laptop(site);
    full.disk.faults.capacityBytes = 0;
    assert.match(await full.fails(["login", invitation]), /cannot write in/);
    assert.deepEqual(site.arrived, []);
    const { stderr } = await laptop.keva(["login", invitation], env);
    assert.match(stderr, /KEVA_CACERT wins over it here/);
  },
);

laptopTest(
  "clusters with one name get two profiles, chosen by flag, variable or keva profile use",
  async (test) => {
    const { site, cluster, laptop } = test;
    const second = await site.addCluster("b1");
    await cluster.node.client().put("where", "a");
    await second.node.client().put("where", "b");
    await laptop.logIn(cluster, "ann");
    const invitation = await site.invite(second, "ann");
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
    await cluster.node.client().revokeToken("ann");
    assert.match(await laptop.logIn(cluster, "ann"), /profile is keva\.$/);
    assert.match(await laptop.logIn(cluster, "bob"), /profile is keva-3\.$/);
    await laptop.ok(["profile", "remove", "keva-3"]);
    assert.match(await laptop.fails(["get", "where"]), /no node answers at localhost:380/);
    assert.match(
      await laptop.fails(["get", "a", "--profile", "keva-3"]),
      /there is no profile keva-3/,
    );
  },
);

laptopTest("the token of a profile goes only to its own cluster", async (test) => {
  const { site, cluster, laptop } = test;
  const [secure] = [await site.addCluster("b1"), await site.addCluster("plain", "")];
  await laptop.logIn(cluster, "ann");
  const token = await laptop.ok(["profile", "get", "token"]);
  writeFile(laptop.disk, "b.pem", secure.signer);
  writeFile(laptop.disk, "both.pem", cluster.signer + secure.signer);
  writeFile(laptop.disk, "a.pem", cluster.signer);
  const config = '[[node]]\nidentity = "x"\naddress = "plain"\nkeva_port = 1\nuser_port = 380\n';
  writeFile(laptop.disk, "other.toml", config);
  site.arrived.length = 0;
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
  writeFile(laptop.disk, "keva.toml", config);
  assert.match(await laptop.fails(["get", "a"]), /two clusters could be meant/);
  assert.ok(site.arrived.length > 10);
  assert.deepEqual(
    site.arrived.filter(({ authorization }) => authorization?.includes(token)),
    [],
  );

  cluster.hosts.push("balancer");
  await laptop.ok(["put", "a", "1", "--profile", "keva"]);
  await laptop.ok(["get", "a", "-e", "a1"]);
  await laptop.ok(["get", "a", "-e", "https://balancer"]);
  await laptop.ok(["get", "a", "-e", "balancer", "--cacert", "a.pem"]);
});

laptopTest(
  "a restored copy gets no token of the profile, unless it replaces the cluster",
  async (test) => {
    const { site, cluster, laptop } = test;
    await laptop.logIn(cluster, "ann");
    const copy = await site.addCluster("copy", cluster.signer);
    await site.invite(copy, "bob"); // waits until it has its origin
    cluster.hosts.push("balancer");
    site.arrived.length = 0;
    for (const flags of [["-e", "https://copy"], ["-e", "copy,a1", "--profile", "keva"]]) {
      assert.match(
        await laptop.fails(["put", "a", "1", ...flags]),
        /warning: https:..copy:380 does not belong/,
      );
    }
    const atCopy = site.arrived.filter(({ url }) => url.includes("//copy"));
    assert.deepEqual(new Set(atCopy.map(({ authorization }) => authorization)), new Set([null]));
    await laptop.ok(["put", "a", "1", "-e", "https://down,https://balancer"]);
    await laptop.ok(["put", "a", "1", "-e", "https://copy", "--token", copy.adminToken]);

    // Unlike a real copy, this one lacks the profile's token.
    [cluster.hosts, copy.hosts] = [[], ["a1", "copy"]];
    await laptop.ok(["get", "a", "--token", copy.adminToken]);
    assert.match(await laptop.fails(["get", "a", "-e", "https://copy"]), /knows no such token/);
  },
);

laptopTest(
  "a token or a certificate from a flag wins over the token of the profile",
  async (test) => {
    const { cluster, laptop } = test;
    await laptop.logIn(cluster, "ann");
    assert.match(await laptop.fails(["put", "a", "1", "--token", "wrong"]), /not "Bearer"/);
    writeFile(laptop.disk, "web.pem", "");
    const certified = ["put", "a", "1", "--cert", "web.pem", "--key", "web.pem"];
    assert.match(await laptop.fails(certified), /neither a token nor/);
    assert.match(await laptop.fails([...certified, "--profile", "keva"]), /neither a token nor/);
  },
);

laptopTest(
  "an authority from --cacert is pinned, but proves no other server to be the cluster",
  async (test) => {
    const { site, cluster, laptop } = test;
    await site.addCluster("b1", cluster.signer);
    cluster.builtIn = authorityNamed("not in use");
    await laptop.logIn(cluster, "ann");
    await laptop.ok(["put", "a", "1"]);
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), cluster.signer);
    writeFile(laptop.disk, "ca.pem", cluster.signer);
    assert.match(
      await laptop.fails(["get", "a", "-e", "b1", "--cacert", "ca.pem"]),
      /neither a token/,
    );

    // The nodes adopt the built-in authority.
    cluster.signer = cluster.builtIn;
    assert.match(await laptop.fails(["get", "a"]), /run "keva profile trust FILE --profile \S+"/);
    assert.match(await laptop.fails(["profile", "trust", "ca.pem"]), /not signed by a trusted/);
    writeFile(laptop.disk, "ca.pem", cluster.signer);
    await laptop.ok(["profile", "trust", "ca.pem"]);
    assert.equal(JSON.parse(laptop.read(`${FOLDER}/profiles/keva.json`)).isExternal, false);
    await laptop.ok(["get", "a"]);
  },
);

laptopTest(
  "a profile learns the members and a new authority from ordinary commands",
  async (test) => {
    const { cluster, laptop } = test;
    await laptop.logIn(cluster, "ann");
    await cluster.node.client().addPolicy("p, ann, app/, write");
    const stored = () => JSON.parse(laptop.read(`${FOLDER}/profiles/keva.json`));
    const learns = (expected: object) =>
      until(JSON.stringify(expected), async () => {
        await laptop.ok(["put", "app/a", "1"]);
        return JSON.stringify({ ...stored(), ...expected }) === JSON.stringify(stored());
      });
    const urls = (...hosts: string[]) => ({
      endpoints: hosts.map((host) => `https://${host}:380`),
    });
    cluster.hosts = ["a1", "a2", "a3"];
    cluster.members = ["a1", "a2", "a3", "0.0.0.0", "localhost", "[::1]"];
    await learns(urls("a1", "a2", "a3"));
    cluster.hosts = ["a3"];
    await learns(urls("a3", "a1", "a2"));
    cluster.members = ["a3", "a4"];
    await learns(urls("a3", "a4"));

    const [old, next] = [cluster.signer, authorityNamed("next")];
    cluster.builtIn = next + old;
    await learns({ authority: next + old });
    cluster.builtIn = old; // as a node that is cut off
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), next + old);
    cluster.signer = cluster.builtIn = next;
    await learns({ authority: next });
    cluster.builtIn = next + old; // as a node that has missed the end of the rotation
    assert.equal(laptop.read(await laptop.ok(["profile", "get", "cacert"])), next);
    const operations = laptop.disk.operationCount;
    await laptop.ok(["put", "app/a", "1"]);
    assert.equal(laptop.disk.operationCount, operations, "without a change nothing is written");
    cluster.members = ["a3"];
    laptop.disk.faults.capacityBytes = 0;
    await laptop.ok(["put", "app/a", "1"]);
  },
);

laptopTest("a profile has the new authority before its user ends the former one", async (test) => {
  const { cluster, laptop } = test;
  await laptop.logIn(cluster, "ann");
  cluster.builtIn = authorityNamed("next") + cluster.signer;
  const trusted: string[] = [];
  cluster.intercept = (url, response) => {
    if (url.includes("/finish")) trusted.push(laptop.read(`${FOLDER}/profiles/keva.pem`));
    return response;
  };
  laptop.disk.holdSyncs();
  const finishing = laptop.keva(["ca", "rotate", "--finish", "--timeout", "60"]);
  await until("a write of the profile", () => laptop.disk.heldSyncs > 0);
  laptop.disk.releaseSyncs();
  await finishing;
  assert.equal(trusted[0], cluster.builtIn);
});

laptopTest("keva profile env and get give a profile to other programs", async (test) => {
  const { site, cluster, laptop } = test;
  await laptop.logIn(cluster, "ann");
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
  const invitation = await site.invite(await site.addCluster("plain", ""), "ann");
  site.arrived.length = 0;
  assert.match(await laptop.fails(["login", invitation]), /give --endpoints http:\/\/plain:380$/m);
  assert.match(await laptop.fails(["login", invitation, "-e", "plain"]), /without TLS/);
  assert.equal(site.arrived.length, 0);
  await laptop.ok(["login", invitation, "-e", "http://plain"]);
  await laptop.ok(["put", "a", "1"]);
  assert.match(await laptop.ok(["profile", "env"]), /^unset KEVA_CACERT$/m);
});

laptopTest("a damaged profile stops only the commands that need it", async (test) => {
  const { site, cluster, laptop } = test;
  const plain = await site.addCluster("plain", "");
  await laptop.logIn(cluster, "ann");
  const path = `${FOLDER}/profiles/keva.json`;
  const good = laptop.read(path);
  const downgraded = good.replaceAll("https:", "http:");
  for (const text of ["", "null", "[]", good.slice(0, 99), '{"endpoints":1}', downgraded]) {
    writeFile(laptop.disk, path, text);
    await laptop.ok(["put", "a", "1", "-e", "http://plain", "--token", plain.adminToken]);
    assert.match(
      await laptop.fails(["get", "a"]),
      /keva\.json is damaged.*move it aside/,
    );
    assert.match(await laptop.ok(["profile", "list"]), /keva \* +- +-/);
  }
  const line = good.split("\n").findIndex((one) => one.includes('"token"')) + 1;
  for (const typo of ['"token": x"', '"token" "']) {
    writeFile(laptop.disk, path, good.replace('"token": "', typo));
    assert.match(
      await laptop.fails(["get", "a"]),
      RegExp(`: line ${line} is not valid JSON\\. It`),
    );
  }
  await laptop.ok(["profile", "remove", "keva"]);
  assert.deepEqual(laptop.disk.list(`${FOLDER}/profiles`), []);
});

laptopTest("keva login works on a machine that reaches only a load balancer", async (test) => {
  const { site, cluster, laptop } = test;
  const login = ["login", await site.invite(cluster, "ann")];
  cluster.hosts = ["balancer"];
  assert.match(await laptop.fails(login), /give that with --endpoints/);
  assert.match(await laptop.fails([...login, "-e", "http://balancer"]), /addresses with https/);
  for (const host of ["balancer", "next-balancer"]) {
    cluster.hosts = [host];
    await laptop.ok([...login, "-e", host]);
    assert.match(await laptop.fails([...login, "-e", "typo"]), /no node answers at typo/);
    await laptop.ok(["put", "a", "1"]);
    assert.doesNotMatch(await laptop.ok(["profile", "list"]), /\/\/a1:/);
  }
  cluster.hosts = ["balancer", "a1"];
  await laptop.ok([...login, "-e", "balancer"]);
  assert.match(await laptop.ok(["profile", "list"]), /\/\/a1:/);
});

laptopTest("keva login names --endpoints also if a firewall drops its packets", async (test) => {
  const { site, cluster, laptop } = test;
  const login = ["login", await site.invite(cluster, "ann"), "--timeout", "0.1"];
  site.fetchTrusting = () => (_, init) => silence(init?.signal as AbortSignal);
  assert.match(await laptop.fails(login), /did not answer.*give that with --endpoints/s);
});

laptopTest("variables choose no token by chance, and an undo names their profile", async (test) => {
  const { cluster, laptop } = test;
  await laptop.logIn(cluster, "ann");
  await laptop.ok(["put", "app/a", "1"]);
  const both = await laptop.keva(["get", "app/a"], { KEVA_TOKEN: "a", KEVA_TOKEN_FILE: "b" });
  assert.match(both.stderr, /both set/);
  const put = async (env: Record<string, string>) =>
    (await laptop.keva(["put", "a", "1"], env)).stderr;
  assert.match(await put({ KEVA_ENDPOINTS: "", KEVA_PROFILE: "keva" }), /KEVA_ENDPOINTS is empty/);
  assert.match(await put({ KEVA_WORKING_DIRECTORY: "/typo" }), /typo is not the data directory/);
  const { stderr } = await laptop.keva(["delete", "--prefix", "app/"], { KEVA_PROFILE: "keva" });
  assert.match(stderr, /keva revert app\/ .*--profile keva/);
});
