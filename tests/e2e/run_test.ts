/** keva run and keva edit with real programs, and keva import with the limits of a real node. */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import { program } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { BINARY, clusterTest } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { setting, starts, WAIT } from "./support/run.ts";

clusterTest("keva run passes on variables and the exit code", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("app/db/url", "a b\n$(c)");
  const script = 'printf "start %s %s\\n" "$DB_URL" "$1"; ls > /dev/null && exit 7';
  const process = t.keva(["run", "app", "--", "sh", "-c", script, "sh", "--ttl"], {
    DB_URL: "old",
  });
  assert.equal((await process.end()).code, 7, process.text);
  assert.match(process.text, /start a b\n\$\(c\) --ttl/);
  for (
    const [prefixes, code] of [
      ["typo/", 1],
      ["app/ typo/", 1],
      ["app/ none/ --optional none", 0],
      ["app/ --optional none/", 2],
    ] as const
  ) {
    const { code: got } = await t.keva(["run", ...prefixes.split(" "), "--", "true"]).end();
    assert.equal(got, code, prefixes);
  }
  assert.equal((await t.keva(["run", "app/", "--", "no-such-program"]).end()).code, 127);
  await t.client.put("app/PATH", "/nowhere");
  const refused = t.keva(["run", "app/", "--register", "me=x", "--", "echo", "start"]);
  assert.deepEqual([(await refused.end()).code, starts(refused)], [1, []]);
  assert.match(refused.text, /app\/PATH can change .* --allow PATH/);

  const inJob = t.keva(["edit", "app/PATH"], { VISUAL: "", EDITOR: "" });
  assert.equal((await inJob.end()).code, 1);
  assert.match(inJob.text, /^keva: there is no terminal for the editor; nothing was stored$/);
  const editor = t.keva(["edit", "app/PATH"], { VISUAL: "", EDITOR: "sed -i 's/no/some/'" });
  assert.equal((await editor.end()).code, 0, editor.text);
  assert.equal(textOf((await t.client.get("app/PATH"))!.value), "/somewhere");
});

clusterTest("a keva in a program inherits the flags", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("app/A", "1");
  const { token } = await t.client.createToken("own");
  Deno.writeTextFileSync(`${cluster.directory}/own.token`, token);
  const env = { KEVA_ENDPOINTS: "127.0.0.1:1", KEVA_TOKEN: "stronger" };
  const said = async (line: string, script: string) => {
    // The failure ends a watch.
    const program = ["--", "sh", "-c", `cd /; ${script}; exit 1`, BINARY];
    const process = t.keva([...line.split(" "), ...program], env);
    await process.end();
    return process.text;
  };
  for (const line of ["run app/", "lock one", "elect one me", "watch app/ --initial"]) {
    const script = '"$0" put by x && "$0" history by --limit 1; echo "has $KEVA_ENDPOINTS"';
    assert.match(
      await said(`${line} --token-file own.token`, script),
      / own put by .*\nhas 127.0.0.1:1/,
    );
  }
  const lock = "lock one --token-file own.token";
  assert.match(await said(lock, 'KEVA_ENDPOINTS=: "$0" get app/A'), /KEVA_ENDPOINTS: /);
  assert.match(await said(lock, 'KEVA_TOKEN=wrong "$0" get app/A'), /not "Bearer"/);
  const asText = await said(`lock one --token ${token}`, 'env; "$0" get app/A');
  assert.deepEqual([/does not hand on/.test(asText), asText.includes(token)], [true, false]);
});

clusterTest("a script's last filter may finish", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  for (const [command, name] of [["lock", "one"], ["run", "a/"]] as const) {
    const script = `echo all | tee >(sleep 0.05; cat > ${command}) > /dev/null`;
    assert.equal((await t.keva([command, name, "--", "bash", "-c", script]).end()).code, 0);
    assert.equal(Deno.readTextFileSync(`${cluster.directory}/${command}`), "all\n");
  }
});

clusterTest("keva run --restart restarts once for a batch", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  const putAll = (value: string) =>
    t.client.txn({ then: ["a/A", "a/B", "b/C", "b/D"].map((key) => ({ op: "put", key, value })) });
  await putAll("1");
  const script = `trap 'echo stop $A; exit 3' TERM; echo start $A $B $C; ${WAIT}`;
  const process = t.keva([
    "run",
    "a/",
    "b/",
    "--restart",
    "--grace",
    "600",
    "--",
    "sh",
    "-c",
    script,
  ]);
  await until("the start", () => starts(process).length === 1);
  await putAll("1");
  await t.client.put("a/b", "x");
  await t.client.delete("a/b");
  await putAll("2");
  await until("the restart", () => starts(process).includes("start 2 2 2"));

  // No emptied prefix, ambiguous name or outage ends the program.
  await t.client.txn({ then: [{ op: "delete-range", prefix: "b/" }] });
  await process.line(/keeps its variables: no key begins with b/);
  await t.client.put("a/B", "4");
  await t.client.put("b/C", "2");
  await process.line(/start 2 4 2/);
  const count = starts(process).length;
  await t.client.txn({ then: ["a/x-y", "a/x/y"].map((key) => ({ op: "put", key, value: "" })) });
  await until("a warning", () => /keeps its variables: .* X_Y/.test(process.text));
  await t.client.put("a/missed", "");
  await t.client.delete("a/missed");
  await until(
    "a warning for the next change",
    () => /(X_Y[^]*){2}/.test(process.text),
  );
  await cluster.nodes[0]!.kill();
  await cluster.nodes[0]!.start();
  await t.client.txn({
    then: [{ op: "delete-range", prefix: "a/x" }, { op: "put", key: "b/C", value: "3" }],
  });
  await until("the next restart", () => starts(process).length > count);
  Deno.kill(process.pid, "SIGTERM");
  assert.equal((await process.end()).code, 3);
  assert.deepEqual(process.lines.filter((line) => /^st(art|op)/.test(line)).slice(-7), [
    "stop 1",
    "start 2 2 2",
    "stop 2",
    "start 2 4 2",
    "stop 2",
    "start 2 4 3",
    "stop 2",
  ]);
});

for (const flags of ["--restart", "--one-at-a-time turns --settle 0"]) {
  clusterTest(`keva run ${flags} passes on no part of a change that has an unfit key`, {
    nodes: 1,
  }, async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A", "1");
    const script = `echo start $A $B; ${WAIT}`;
    const start = () => t.keva(["run", "a/", ...flags.split(" "), "--", "sh", "-c", script]);
    const running = start();
    await running.line(/start 1/);
    await t.client.txn({
      then: [{ op: "put", key: "a/A", value: "2" }, { op: "put", key: "a/B", value: "\0" }],
    });
    await running.line(/a\/B would not be text/);
    const refused = start();
    assert.deepEqual([(await refused.end()).code, starts(refused)], [1, []]);
    await t.client.put("a/B", "b");
    await running.line(/start 2 b/);
    assert.deepEqual(starts(running), ["start 1", "start 2 b"]);
  });
}

clusterTest("keva run --register holds a key as long as the program runs", { nodes: 1 }, async (
  { cluster },
) => {
  await cluster.start();
  await using t = setting(cluster);
  const register = (key: string, ttl: string) =>
    t.keva([
      "run",
      "--register",
      `${key}=h:1`,
      "--ttl",
      ttl,
      "--",
      "sh",
      "-c",
      `echo start $$; ${WAIT}`,
    ]);
  const lease = async (key: string) => (await t.client.get(key))?.lease;

  await t.client.put("data", "1");
  const refused = register("data", "600");
  assert.deepEqual([(await refused.end()).code, starts(refused)], [1, []]);

  const [stopped, killed] = [register("s/a", "600"), register("s/b", "2")];
  await until("both starts", () => starts(stopped).length + starts(killed).length === 2);
  await t.client.revokeLease((await lease("s/a"))!);
  await until("a new registration", async () => await lease("s/a") !== undefined);
  Deno.kill(stopped.pid, "SIGTERM");
  assert.deepEqual([(await stopped.end()).code, await lease("s/a")], [143, undefined]);

  // The output ends only when the program has ended too.
  Deno.kill(killed.pid, "SIGKILL");
  await killed.end();
  await until("the expiry", async () => await lease("s/b") === undefined);
});

clusterTest(
  "keva import splits what one request cannot hold",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    const lengths = [limits.valueBytesMax, 1, limits.valueBytesMax, 1e6, 1];
    const lines = lengths.map((length, at) => `V${at}=${"x".repeat(length)}\n`);
    await Deno.writeTextFile(`${cluster.directory}/.env`, lines.join(""));
    const process = t.keva(["import", ".env", "--prefix", "a/", "--in-parts"]);
    assert.equal((await process.end()).code, 0, process.text);
    assert.match(process.text, /5 added.* transactions/);
    assert.deepEqual(await Array.fromAsync(t.client.list(), ({ bytes }) => bytes), lengths);
  },
);

clusterTest("keva run sends a request to reload only to the main process", { nodes: 1 }, async (
  { cluster },
) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  const script = `(${WAIT}; echo worker) & trap 'touch over' USR1; echo start; ${WAIT}; wait`;
  const process = t.under("nohup", (words) => [...words, "--", "sh", "-c", script]);
  await until("the start", () => starts(process).length === 1);
  Deno.kill(process.pid, "SIGHUP");
  Deno.kill(process.pid, "SIGUSR1");
  assert.deepEqual([(await process.end()).code, process.lines.at(-1)], [0, "worker"]);
});

clusterTest("SIGUSR1 opens no debugger in keva run or in a node", {
  nodes: 1,
  needs: [program("ss (Debian: iproute2)", "ss", "-V")],
}, async (
  { cluster },
) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  // Deno begins to listen for this signal after half a second.
  const script = `trap 'echo start again' USR1; sleep 1; echo start; ${WAIT}`;
  const process = t.under("env", (words) => [...words, "--", "sh", "-c", script]);
  await until("the start", () => starts(process).length === 1);
  for (const count of [2, 3]) {
    Deno.kill(process.pid, "SIGUSR1");
    await until("the signal is passed on", () => starts(process).length === count);
  }
  assert.deepEqual(listeningSocketsOf(process.pid), []);
  const { running } = cluster.nodes[0]!;
  assert.notDeepEqual(listeningSocketsOf(running.pid), []);
  running.signal("SIGUSR1");
  assert.equal((await running.end()).signal, "SIGUSR1");
});

clusterTest(
  "keva run leaves the PATH alone where Node is missing",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A", "1");
    const command = ["--", "/bin/sh", "-c", "echo $PATH"];
    const process = t.under("env", (words) => ["PATH=/nowhere", ...words, ...command]);
    assert.deepEqual([(await process.end()).code, process.lines.at(-1)], [0, "/nowhere"]);
  },
);

function listeningSocketsOf(pid: number): string[] {
  const { stdout } = new Deno.Command("ss", { args: ["-ltnp"] }).outputSync();
  return new TextDecoder().decode(stdout).split("\n").filter((line) =>
    line.includes(`pid=${pid},`)
  );
}

const SCRIPT = program("script (Debian: bsdutils)", "script", "--version");
clusterTest("keva run lets a program use the terminal, and also restarts its orphans", {
  nodes: 1,
  needs: [SCRIPT],
}, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  const child = `trap 'echo child stops; exit' TERM; echo start $A > /dev/tty; ${WAIT}`;
  await Deno.writeTextFile(`${cluster.directory}/main.sh`, `( (${child}) &); ${WAIT}`);
  const line = (words: string[]) => `${words.join(" ")} --restart -- sh main.sh`;
  const process = t.under("script", (words) => ["-qefc", line(words), "/dev/null"]);
  await until("the start", () => process.text.includes("start 1"));
  await t.client.put("a/A", "2");
  await until("the restart", () => process.text.includes("start 2"));
  assert.match(process.text, /child stops[^]*start 2/);
});

clusterTest(
  "keva watch --batch runs its command once for a batch",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    const putAll = async () =>
      (await t.client.txn({ then: ["a/A", "a/B"].map((key) => ({ op: "put", key, value: "" })) }))
        .revision;
    await putAll();
    const script =
      "[ ! -e fail ]; c=$?; echo start $KEVA_WATCH_EVENT $KEVA_WATCH_REVISION; exit $c";
    const process = t.keva(["watch", "a/", "--initial", "--batch", "--", "sh", "-c", script]);
    await process.line(/start batch/);
    const second = await putAll();
    await process.line(new RegExp(`start batch ${second}`));
    Deno.writeTextFileSync(`${cluster.directory}/fail`, "");
    const third = await putAll();
    assert.equal((await process.end()).code, 1);
    assert.deepEqual(starts(process).slice(1), [`start batch ${second}`, `start batch ${third}`]);
    assert.match(process.text, new RegExp(`--after ${second}`));
  },
);
