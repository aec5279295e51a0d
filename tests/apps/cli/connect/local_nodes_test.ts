/** How commands find the node of this machine, and where its credentials go. */

import assert from "node:assert/strict";
import { type Disk, DiskError, ok, utf8 } from "../../../../src/base/mod.ts";
import { resolveConnectionSettings } from "../../../../src/apps/cli/connect/connect.ts";
import { connectionWords } from "../../../../src/apps/cli/io/connection_flags.ts";
import { variableWithFlags } from "../../../../src/apps/cli/connect/inherited_flags.ts";
import { connectAndName, flagsForAdvice } from "../../../../src/apps/cli/connect/named_cluster.ts";
import type { Context } from "../../../../src/apps/cli/mod.ts";
import { encodeRegistry } from "../../../../src/consensus/members/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { prependChecksum } from "../../../../src/storage/files/side_files.ts";
import { keva, world, type WorldOptions } from "../fake_context.ts";
import { authorityNamed, diskWith, FOLDER, machine, Site, writeFile } from "../machines.ts";

const SYSTEM = "/var/lib/keva";

type Texts = Record<string, string>;

/** The files of a node of `keva init`, or with `seed` of one that has joined. */
function node(directory: string, name: string, { port = 3801, ca = name, seed = "" } = {}): Texts {
  return {
    [`${directory}/keva.toml`]: `[cluster]\nmay_found = false\nseeds = "${seed}"\n` +
      '[keys]\nauthorized_keys = "/dev/null"\n[tls]\nauthority = "cluster"\n' +
      `[access]\nclients = "authenticated"\n[[node]]\nidentity = "${name}"\n` +
      `address = "10.0.0.1"\nkeva_port = ${port + 10}\nuser_port = ${port}\n`,
    [`${directory}/ca.pem`]: authorityNamed(ca),
    [`${directory}/operator.token`]: `operator-of-${name}\n`,
  };
}

const PROFILE: Texts = {
  [`${FOLDER}/current`]: "far\n",
  [`${FOLDER}/profiles/far.json`]: JSON.stringify({
    ...{ cluster: "far", origin: "1", user: "ann", token: "of-ann", invitation: "" },
    ...{ authority: authorityNamed("far"), isExternal: false },
    ...{ endpoints: ["https://far:1"], members: [] },
  }),
};

type Given = Pick<WorldOptions, "env" | "listening" | "stdin"> & {
  readonly files?: Texts;
  /** The paths that the user may not read. */
  readonly denied?: RegExp;
};

function setUp({ files = {}, denied, ...options }: Given) {
  const disk = diskWith(
    Object.fromEntries(Object.entries(files).map(([path, text]) => [path, utf8(text)])),
  );
  const guarded = <T>(call: (path: string, size: number) => T) => (path: string, size = 0) => {
    if (!denied?.test(path)) return call(path, size);
    throw new DiskError("denied", path, "open", "Permission denied");
  };
  Object.assign(
    disk,
    {
      exists: guarded(disk.exists.bind(disk)),
      read: guarded(disk.read.bind(disk)),
    } satisfies Partial<Disk>,
  );
  const sent: string[] = [];
  const fetch: Context["fetch"] = (input, init) => {
    const { origin, pathname } = new URL(String(input));
    const token = new Headers(init?.headers).get("authorization")?.slice("Bearer ".length);
    if (!/authority|endpoints/.test(pathname)) sent.push(`${origin} ${token ?? "-"}`);
    return Promise.reject(new TypeError("client error (Connect): refused"));
  };
  const overrides = { configDirectory: FOLDER, fetch, tlsFetch: () => ok(fetch) };
  return { sent, fetch, options: { listening: [3801, 3802], ...options, disk, overrides } };
}

/** Where the first request of a command goes and with which token, or else its message. */
async function asked(given: Given, ...args: string[]): Promise<string> {
  const { sent, options } = setUp(given);
  const { stderr } = await keva(args.length > 0 ? args : ["status"], options);
  return sent[0] ?? stderr;
}

async function said(given: Given, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await keva(args, setUp(given).options);
  return stdout + stderr;
}

const ALL = { ...node(SYSTEM, "sys"), ...node("./keva-data/n1", "n1"), ...node("/d", "named") };

Deno.test("a command uses the node of the variable, else of this directory, else of the service", async () => {
  const env = { KEVA_WORKING_DIRECTORY: "/d" };
  assert.equal(await asked({ files: ALL, env }), "https://10.0.0.1:3801 operator-of-named");
  assert.equal(await asked({ files: ALL }), "https://10.0.0.1:3801 operator-of-n1");
  for (const directory of [SYSTEM, `${SYSTEM}/data`]) {
    assert.match(await asked({ files: node(directory, "sys") }), / operator-of-sys$/);
  }
  assert.match(await asked({ files: ALL, env: { KEVA_TOKEN: "own" } }), /:3801 own$/);
  assert.match(await asked({ files: ALL }, "drain"), / operator-of-n1$/);
  assert.match(await asked({ files: ALL }, "drain", "n2"), /run "keva drain" on the machine of n2/);
  assert.match(
    await asked({ files: ALL, env: { KEVA_WORKING_DIRECTORY: "/typo" } }),
    /^keva: \/typo is not the data directory of a node/,
  );
});

const LISTED = '[[node]]\nidentity = "a"\naddress = "a"\nkeva_port = 1\nuser_port = 2\n';

Deno.test("a command that finds two clusters names both, and asks neither", async () => {
  const [here, dev] = [node("./keva-data/n1", "n1"), { "./keva-data/keva.toml": LISTED }];
  const other = { "./keva.toml": LISTED.replace('address = "a"', 'address = "b"') };
  const env = { KEVA_WORKING_DIRECTORY: "/d" };
  const cases: [Given, string][] = [
    [{ files: { ...PROFILE, ...here } }, "--profile far or -w ./keva-data/n1"],
    [{ files: { ...PROFILE, ...node(SYSTEM, "sys") } }, `--profile far or -w ${SYSTEM}`],
    [{ files: { ...PROFILE, ...ALL }, env }, "--profile far or -w /d"],
    [{ files: { ...PROFILE, ...dev } }, "--profile far or --endpoints http://a:2"],
    [{ files: { ...PROFILE, ...other } }, "--profile far or KEVA_CONFIG_FILE=keva.toml"],
    [{ files: { ...dev, ...other } }, "KEVA_CONFIG_FILE=keva.toml or --endpoints http://a:2"],
    [{ files: { ...here, ...other } }, "KEVA_CONFIG_FILE=keva.toml or -w ./keva-data/n1"],
    [{ files: { ...PROFILE, ...here, ...other } }, "--profile far or -w ./keva-data/n1"],
    [{ files: here, listening: [380, 3801] }, "--endpoints 380 or -w ./keva-data/n1"],
    [{ listening: [380, 3801] }, "--endpoints 380 or --endpoints 3801"],
  ];
  for (const [given, choices] of cases) {
    assert.equal((await asked(given)).split(/; choose with |, or move/)[1], choices);
  }
  const variables = { KEVA_PROFILE: "far", KEVA_ENDPOINTS: "e:1" };
  assert.match(await asked({ files: PROFILE, env: variables }), /names no node of far/);
});

Deno.test("a node that keva dev no longer lists is no second cluster", async () => {
  const files = {
    "./keva-data/keva.toml": LISTED,
    "./keva-data/b/keva.toml":
      '[cluster]\nmay_found = false\n[keys]\nauthorized_keys = "/dev/null"\n' +
      LISTED.replaceAll('"a"', '"localhost"'),
  };
  assert.equal(await asked({ files }), "http://a:2 -");
});

Deno.test("a node is a second cluster if it has another origin, and has not been removed", async () => {
  const said = async (origin: string, hosts: string[]) => {
    const { options } = setUp({ files: { ...PROFILE, ...node(SYSTEM, "sys") } });
    const entries = hosts.map((host) => ({
      ...{ id: host, directory: "", isFounder: false, keys: [], version: "" },
      desiredRole: "voter" as const,
      location: { host, peerPort: 2, userPort: 1 },
    }));
    const file = prependChecksum(nativeHash(), encodeRegistry({ origin, revision: 1, entries }));
    writeFile(options.disk, `${SYSTEM}/members`, file);
    return (await keva(["get", "a"], options)).stderr;
  };
  assert.match(await said("2", ["sys"]), /two clusters/);
  for (const hosts of [["sys", "far"], []]) {
    assert.match(await said("2", hosts), /answers at far:1/);
  }
  assert.match(await said("1", ["sys"]), /answers at far:1/);
});

Deno.test("a token in a variable is neither used beside --cert, nor dropped for a stronger one", async () => {
  const files = { ...PROFILE, ...node("/d", "named"), "/web.pem": "" };
  const env = { KEVA_TOKEN: "narrow" };
  const certified = ["--cert", "/web.pem", "--key", "/web.pem"];
  assert.equal(await asked({ files, env }, "status", ...certified), "https://far:1 -");
  for (const flags of [["--profile", "far"], ["-w", "/d"]]) {
    assert.match(await asked({ files, env }, "status", ...flags), /KEVA_TOKEN is set, but/);
  }
  const ofOther = { ...env, KEVA_ENDPOINTS: "e:1" };
  assert.match(await asked({ files, env: ofOther }, "status", "--profile", "far"), / of-ann$/);
});

Deno.test("no profile becomes the current one while a variable names another cluster", async () => {
  const use = (env: Texts) => said({ files: PROFILE, env }, "profile", "use", "far");
  assert.match(await use({ KEVA_ENDPOINTS: "https://near:1" }), /KEVA_ENDPOINTS wins/);
  const elsewhere = { files: PROFILE, env: { KEVA_ENDPOINTS: "https://near:1" } };
  assert.match(await said(elsewhere, "profile", "get", "token"), /KEVA_ENDPOINTS wins/);
  assert.match(await use({ KEVA_PROFILE: "near" }), /KEVA_PROFILE wins/);
  assert.match(await use({ KEVA_ENDPOINTS: "https://far:1" }), /^The current profile is far/);
});

Deno.test("a keva in a program does not follow a change of the current profile", async () => {
  const env = variableWithFlags(world(setUp({ files: PROFILE }).options).context, {});
  assert.match(await asked({ files: PROFILE, env }), / of-ann$/);
  const files = { ...PROFILE, [`${FOLDER}/current`]: "near\n" };
  assert.match(await asked({ files, env }), /was far when this program started/);
  assert.match(await asked({ files, env }, "status", "--profile", "far"), / of-ann$/);
});

Deno.test("a shell follows only its own change of the current profile", async () => {
  const near = (PROFILE[`${FOLDER}/profiles/far.json`] as string).replaceAll("//far", "//near");
  const { sent, options } = setUp({
    files: { ...PROFILE, [`${FOLDER}/profiles/near.json`]: near },
  });
  const lines = ["delete a", "profile use near", "delete b"];
  const readLine = () => {
    writeFile(options.disk, `${FOLDER}/current`, "near\n");
    return Promise.resolve(lines.shift() ?? null);
  };
  const overrides = { ...options.overrides, readLine };
  const { stderr } = await keva(["shell"], { ...options, stdin: "terminal", overrides });
  assert.equal(stderr.match(/was far when this program started/g)?.length, 1);
  assert.equal(sent.at(-1), "https://near:1 of-ann");
});

Deno.test("a shell without a profile does not follow the login of another terminal", async () => {
  const { [`${FOLDER}/current`]: current = "", ...files } = PROFILE;
  const { options } = setUp({ files });
  const lines = ["delete a"];
  const readLine = () => {
    writeFile(options.disk, `${FOLDER}/current`, current);
    return Promise.resolve(lines.shift() ?? null);
  };
  const overrides = { ...options.overrides, readLine };
  const { stderr } = await keva(["shell"], { ...options, stdin: "terminal", overrides });
  assert.match(stderr, /the current profile was \(none\)/);
});

Deno.test("advice names a cluster that a variable has named, and an undo keeps its token", async () => {
  const files = { ...PROFILE, "/web.pem": "" };
  const wordsFor = async (env: Texts) => {
    const { context } = world(setUp({ files, env }).options);
    const target = await resolveConnectionSettings(context, { timeout: 1 });
    return connectionWords(flagsForAdvice(context, target, { timeout: 1 })).join(" ");
  };
  assert.equal(await wordsFor({}), "");
  assert.equal(await wordsFor({ KEVA_PROFILE: "far" }), "--profile far");
  const both = { KEVA_TOKEN: "own", KEVA_CERT: "/web.pem", KEVA_KEY: "/web.pem" };
  assert.equal(await wordsFor({ KEVA_PROFILE: "far", ...both }), "--endpoints https://far:1");
});

Deno.test("the flags of an undo have absolute paths", async () => {
  const { context } = world(setUp({ files: node("./keva-data/n1", "n1") }).options);
  Object.assign(context.ports.disk, {
    resolve: (path: string) => ({ path: path === "." ? "/here" : path, kind: "directory" }),
  });
  const { flags } = await connectAndName(context, { timeout: 1 });
  assert.equal(flags.workingDirectory, "/here/keva-data/n1");
});

Deno.test("inherited flags reach every command, and yield only to what a script has chosen", async () => {
  const files = { ...PROFILE, [`${FOLDER}/current`]: "near\n", "/ro": "narrow", "/own": "its-own" };
  const outer = world(setUp({ files }).options).context;
  const env = variableWithFlags(outer, { profile: "far", tokenFile: "/ro" });
  for (const flags of [[], ["--profile", "far"]]) {
    assert.equal(await asked({ files, env }, "status", ...flags), "https://far:1 narrow");
  }
  assert.match(await asked({ files, env: { ...env, KEVA_TOKEN_FILE: "/own" } }), /far:1 its-own/);
  assert.match(
    await asked({ files, env }, "status", "-e", "https://e:1"),
    /do not get the credentials/,
  );
  assert.equal(await said({ files, env }, "profile", "get", "token"), "of-ann\n");
});

Deno.test("what a script has chosen holds in its shell, and in a program that it starts", async () => {
  const outer = (env: Texts, flags: object) =>
    variableWithFlags(world(setUp({ files: PROFILE, env }).options).context, flags);
  const named = { KEVA_PROFILE: "far" };
  const env = { ...named, ...outer(named, { profile: "near" }) };
  const shell = { files: PROFILE, env, stdin: utf8("status\n") };
  assert.equal(await asked(shell, "shell", "--profile", "far"), "https://far:1 of-ann");

  const own = { KEVA_TOKEN: "its-own" };
  const below = { ...own, ...outer(own, { profile: "far", token: "its-own" }) };
  assert.equal(await asked({ files: PROFILE, env: below }), "https://far:1 its-own");
  const elsewhere = { files: PROFILE, env: outer({}, { endpoints: "e:1" }) };
  assert.match(await said(elsewhere, "profile", "env"), /uses no profile/);
});

Deno.test("the flags of an undo name the cluster and the credentials, whatever has chosen them", async () => {
  const files = { ...PROFILE, "/own": "its-own", "/other.toml": LISTED };
  const cases: [Given, string][] = [
    [{ files }, "--profile far"],
    [{ files, env: { KEVA_TOKEN_FILE: "/own" } }, "--profile far --token-file /own"],
    [{ files, env: { KEVA_PROFILE: "far", KEVA_TOKEN: "own" } }, "--endpoints https://far:1"],
    [{ files, env: { KEVA_CONFIG_FILE: "/other.toml" } }, "--endpoints a:2"],
    [{ files: ALL, env: { KEVA_WORKING_DIRECTORY: "/d" } }, "--working-directory /d"],
    [
      { files: node("./keva-data/n1", "n1"), env: { KEVA_TOKEN: "own" } },
      "--endpoints https://10.0.0.1:3801 --cacert ./keva-data/n1/ca.pem",
    ],
    [
      {
        files: { ...files, ...node("/copy", "far") },
        env: { KEVA_CONFIG_FILE: "/copy/keva.toml" },
      },
      "--endpoints https://10.0.0.1:3801 --profile far",
    ],
    [{ files: { "./keva.toml": LISTED } }, "--endpoints a:2"],
  ];
  for (const [given, words] of cases) {
    const { flags } = await connectAndName(world(setUp(given).options).context, { timeout: 1 });
    assert.equal(connectionWords(flags).join(" "), words);
  }
});

Deno.test("an empty variable selects neither another cluster nor other credentials", async () => {
  for (const files of [PROFILE, node(SYSTEM, "sys")]) {
    const names = "ENDPOINTS PROFILE CONFIG_FILE WORKING_DIRECTORY TOKEN TOKEN_FILE CERT";
    for (const name of names.split(" ").map((name) => `KEVA_${name}`)) {
      assert.match(await asked({ files, env: { [name]: "" } }), new RegExp(`${name} is empty`));
    }
  }
  const named = await asked(
    { files: PROFILE, env: { KEVA_CERT: "" } },
    "status",
    "--profile",
    "far",
  );
  assert.match(named, /KEVA_CERT is empty/);
  const env = { KEVA_PROFILE: "", KEVA_TOKEN: "", KEVA_ENDPOINTS: "e:1" };
  assert.equal(await asked({ env }), "http://e:1 -");
  assert.match(await asked({ files: PROFILE, env }, "status", "--profile", "far"), / of-ann$/);
});

Deno.test("a token goes to another machine without TLS only after http://", async () => {
  const env = { KEVA_TOKEN: "t" };
  for (const command of ["get a", "status", "doctor", "watch a", "ui --no-open", "keys reload"]) {
    for (
      const given of [
        { env, files: { "./keva.toml": LISTED } },
        { env: { ...env, KEVA_ENDPOINTS: "a:2" } },
      ]
    ) {
      const { sent, options } = setUp(given);
      const { stdout, stderr } = await keva(command.split(" "), options);
      assert.match(stdout + stderr, /the token would go to a:2 without TLS/, command);
      assert.deepEqual(sent, [], command);
    }
  }
  assert.equal(await asked({ env }, "get", "a", "-e", "http://a:2"), "http://a:2 t");
});

Deno.test("a variable names the cluster, whatever else is here", async () => {
  const files = { ...ALL, ...PROFILE, "./keva.toml": LISTED };
  assert.equal(await asked({ files, env: { KEVA_ENDPOINTS: "e:1" } }), "http://e:1 -");
  assert.equal(await asked({ files, env: { KEVA_PROFILE: "far" } }), "https://far:1 of-ann");
  assert.equal(await asked({ files, env: { KEVA_CONFIG_FILE: "keva.toml" } }), "http://a:2 -");
  const selected = { files, env: { KEVA_ENDPOINTS: "e:1" } };
  assert.match(await asked(selected, "drain"), /give either the name of the node/);
});

Deno.test("-w wins over variables and profiles, also in keva shell", async () => {
  const env = { KEVA_ENDPOINTS: "e:1", KEVA_TOKEN: "other", KEVA_PROFILE: "far" };
  const given = { files: { ...ALL, ...PROFILE }, env };
  const own = "https://10.0.0.1:3801 operator-of-named";
  assert.equal(await asked(given, "member", "list", "-w", "/d"), own);
  assert.equal(await asked(given, "-w", "/d", "member", "list"), own);
  assert.match(await asked(given, "-w", "/new", "-i", "status"), /^keva: \/new has no node/);
  assert.equal(await asked({ ...given, stdin: utf8("status\n") }, "shell", "-w", "/d"), own);
  assert.match(await asked(given, "status", "-w", "/d", "--profile", "far"), /not both/);
});

Deno.test("an operator token goes only to its own node", async () => {
  assert.equal(await asked({ files: ALL }, "status", "-w", "/d", "-e", "b:1"), "https://b:1 -");
  const { options, sent, fetch } = setUp({ files: ALL });
  const target = await resolveConnectionSettings(world(options).context, { timeout: 1 });
  for (const host of ["10.0.0.1:3801", "10.0.0.1:3802", "10.0.0.2:3801"]) {
    const headers = { authorization: "Bearer secret" };
    await target.guard?.(fetch)(`https://${host}/`, { headers }).catch(() => {});
  }
  assert.deepEqual(sent.map((line) => line.split(" ")[1]), ["secret", "-", "-"]);
  // Anybody may have written the keva.toml of the current directory.
  const planted = node(".", "thishost", { port: 6000 })["./keva.toml"] as string;
  const files = { ...node(SYSTEM, "thishost"), "./keva.toml": planted };
  assert.equal(await asked({ files, listening: [3801, 6000] }), "https://10.0.0.1:6000 -");
  assert.match(await asked({ files }, "status", "-w", SYSTEM), /:3801 operator-of-thishost$/);
});

Deno.test("a command inside a data directory uses its operator token", async () => {
  assert.equal(await asked({ files: node(".", "n1") }), "https://10.0.0.1:3801 operator-of-n1");
});

Deno.test("of several nodes, a command uses one that runs, but never guesses a cluster", async () => {
  const first = node("./keva-data/n1", "n1");
  const joined = node("./keva-data/n2", "n2", { port: 3802, ca: "n1", seed: "10.0.0.1:3811" });
  const given = { files: { ...first, ...joined }, listening: [3802] };
  assert.equal(await asked(given), "https://10.0.0.1:3802 operator-of-n2");
  for (const ca of ["n1", "other"]) {
    const files = { ...first, ...node("./keva-data/n2", "n2", { port: 3802, ca }) };
    assert.match(await asked({ ...given, files }), /several nodes here .* --working-directory/);
  }
  const down = await said({ files: first, listening: [] }, "status");
  assert.match(down, /n1, the node in \.\/keva-data\/n1, does not run\n.*no node answers/);
});

Deno.test("a user who may not read the node's files is told what to do", async () => {
  for (const denied of [/^\/var\/lib\/keva\//, /operator\.token/]) {
    const text = await asked({ files: node(SYSTEM, "sys"), denied });
    assert.match(text, /may not read \/var\/lib\/keva.*as root or as the node's user.*keva login/);
  }
  const given = { files: node(SYSTEM, "sys"), denied: /^\/var\/lib\/keva\//, listening: [380] };
  assert.equal(await asked(given), "http://localhost:380 -");
});

Deno.test("a current directory that the user may not enter counts as empty", async () => {
  const given = { files: node(SYSTEM, "sys"), denied: /^[^/]/ };
  assert.match(await asked(given), / operator-of-sys$/);
  assert.match(await said(given, "check-config"), /keva\.toml is valid/);
});

Deno.test("serve says what to do if the data directory has no node", async () => {
  const text = await said({}, "serve", "-c", "/etc/keva/keva.toml", "-w", SYSTEM);
  assert.match(text, /var\/lib\/keva has no node.*"keva join".*A node lost its data/);
  assert.match(await said({ files: node(SYSTEM, "sys") }, "serve"), /"systemctl start keva"/);
});

Deno.test("without any files, a command tries port 380 and then 3801, but keeps its token", async () => {
  assert.equal(await asked({ listening: [380] }), "http://localhost:380 -");
  assert.equal(await asked({}), "http://localhost:3801 -");
  assert.match(await asked({ env: { KEVA_TOKEN: "t" } }), /give --endpoints 3801/);
  assert.match(await said({}, "status"), /no cluster is selected; using localhost:3801/);
  const { options } = setUp({});
  const overrides = { ...options.overrides, findProgram: () => () => assert.fail() };
  const { stderr } = await keva(["run", "a/", "--", "make"], { ...options, overrides });
  assert.match(stderr, /may configure your program only if you name it/);
  assert.match(await said({ listening: [] }, "status"), /no cluster is selected/);
});

Deno.test("a file with only settings adds them to those of keva init", async () => {
  const files = { ...node(SYSTEM, "sys"), "/etc/keva/keva.toml": '\n[log]\nlevel = "WARN"\n' };
  const ofUnit = { KEVA_CONFIG_FILE: "/etc/keva/keva.toml", KEVA_WORKING_DIRECTORY: SYSTEM };
  for (const env of [{}, ofUnit]) {
    const text = await said({ files, env }, "check-config");
    assert.match(text, /^\/var\/lib\/keva\/keva\.toml with \/etc\/keva\/keva\.toml is valid/);
    assert.match(text, /\nlog\.level +warn +\/etc\/keva\/keva\.toml:3\n/);
    assert.match(text, /\naccess\.clients +authenticated +\/var\/lib\/keva\/keva\.toml:/);
    assert.match(await asked({ files, env }), / operator-of-sys$/);
  }
  assert.match(await asked({ files: node(SYSTEM, "sys"), env: ofUnit }), / operator-of-sys$/);
  const wrong = { ...files, "/etc/keva/keva.toml": "[cluster]\nnmae = 1\n" };
  assert.match(
    await said({ files: wrong }, "check-config"),
    /etc\/keva\/keva\.toml:2: unknown key/,
  );
});

Deno.test("check-config and inspect find a node of keva init, and restore names init --from", async () => {
  await using site = new Site();
  const host = machine(1);
  assert.match(await site.run(host, ["restore", "a.snap"], 1), /keva init --from a\.snap/);
  await site.run(host, ["init", "-i", "n1", "-w", SYSTEM, "--no-serve"]);
  assert.match(
    await site.run(host, ["check-config"]),
    /n1 would keep its data in \/var\/lib\/keva/,
  );
  assert.equal(await site.run(host, ["inspect"]), await site.run(host, ["inspect", "dir", SYSTEM]));
  for (const [path, isClosed] of [["/backup", false], ["/home/a", true], ["/tmp", true]] as const) {
    host.disk.makeDirectory(path);
    const text = await site.run(host, ["check-config", "--set", `backup.to=${path}`]);
    assert.equal(text.includes("keva.service"), isClosed, text);
  }
});

Deno.test("a file without nodes in the current directory neither adds settings nor is skipped", async () => {
  const planted = { "./keva.toml": '[log]\nlevel = "debug"\n' };
  const text = await said({ files: { ...ALL, ...planted } }, "check-config", "-w", "/d");
  assert.match(text, /\nlog\.level +info /);
  assert.match(await asked({ files: { ...ALL, ...PROFILE, ...planted } }), /node is missing/);
  const files = { ...PROFILE, "/staging.toml": "[[member]]\n" };
  assert.match(await asked({ files, env: { KEVA_CONFIG_FILE: "/staging.toml" } }), /unknown key/);
  const env = { KEVA_CONFIG_FILE: "/stagin.toml", KEVA_WORKING_DIRECTORY: "/d" };
  assert.match(await asked({ files: { ...ALL, ...PROFILE }, env }), /there is no such file/);
});

Deno.test("the service's settings also apply if its node is started by hand", async () => {
  const files = { ...node(SYSTEM, "sys"), "/etc/keva/keva.toml": "[cluster]\nnmae = 1\n" };
  assert.match(await said({ files }, "serve", "-w", SYSTEM), /keva\.toml:2: unknown key/);
});

Deno.test("commands take from the service's file only what keva serve -w would", async () => {
  const settings = { "/etc/keva/keva.toml": '[log]\nlevel = "debug"\n' };
  const files = { ...node(`${SYSTEM}/data`, "sys"), ...settings };
  assert.match(await said({ files }, "check-config"), /\nlog\.level +info /);
  const both = { ...node(SYSTEM, "thishost"), ...node("/etc/keva", "thishost", { port: 3901 }) };
  assert.match(await asked({ files: both }, "drain", "-w", SYSTEM), /:3801 /);
});

Deno.test("settings in milliseconds take units", async () => {
  const set = ["--set", "limits.request_timeout_ms=30s", "--set", "timing.heartbeat_ms=50ms"];
  const text = await said({ files: ALL }, "check-config", ...set);
  assert.match(text, /heartbeat_ms +50 [^]*request_timeout_ms +30000 /);
});
