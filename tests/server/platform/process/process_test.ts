import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { thisProcess } from "../../../../src/server/platform/mod.ts";
import { configDirectory } from "../../../../src/server/platform/process/process.ts";
import { BASH, program, testWith } from "../../../support/needs.ts";

function writeMuch(method = "write"): Deno.ChildProcess {
  const script = fileURLToPath(new URL("../write_much.ts", import.meta.url));
  const args = ["run", "--allow-all", "--no-check", script, method];
  return new Deno.Command(Deno.execPath(), { args, stdout: "piped", stderr: "piped" }).spawn();
}

Deno.test("thisProcess() stdout writes everything to a slow reader", async () => {
  const { code, stdout } = await writeMuch().output();
  assert.equal(code, 0);
  assert.equal(stdout.length, 4096 * 1024);
});

Deno.test("thisProcess() stdout notes that its reader is gone, and only send() throws", async () => {
  const outcomes = {
    write: [0, "closed"],
    send: [1, "OutputError: nobody reads standard output any more"],
  };
  for (const [method, outcome] of Object.entries(outcomes)) {
    const child = writeMuch(method);
    const reader = child.stdout.getReader();
    assert.ok(!(await reader.read()).done);
    await reader.cancel();
    const [status, stderr] = await Promise.all([child.status, new Response(child.stderr).text()]);
    assert.deepEqual([status.code, stderr], outcome);
  }
});

Deno.test("thisProcess() env shows only variables with the prefix", () => {
  Deno.env.set("KEVA_TEST_ONLY", "1");
  try {
    const env = thisProcess().env("KEVA_TEST_");
    assert.deepEqual(env, { KEVA_TEST_ONLY: "1" });
  } finally {
    Deno.env.delete("KEVA_TEST_ONLY");
  }
});

Deno.test("after revokeSpawnPermissions() a process cannot start another one", async () => {
  const module =
    new URL("../../../../src/server/platform/process/process.ts", import.meta.url).href;
  const start = `new Deno.Command(Deno.execPath(), { args: ["--version"] }).outputSync()`;
  const script = `
    import { revokeSpawnPermissions } from ${JSON.stringify(module)};
    ${start};
    await revokeSpawnPermissions();
    try { ${start}; } catch (error) { console.log(error.name); }`;
  const args = ["run", "--no-prompt", "--no-check", "--allow-run", "--allow-read", "-"];
  const child = new Deno.Command(Deno.execPath(), { args, stdin: "piped", stdout: "piped" })
    .spawn();
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(script));
  await writer.close();
  const { stdout } = await child.output();
  assert.equal(new TextDecoder().decode(stdout), "NotCapable\n");
});

testWith("thisProcess() stdout writes everything to a non-blocking pipe", [
  BASH,
  program("perl", "perl", "-v"),
], async () => {
  const script = fileURLToPath(new URL("../write_much.ts", import.meta.url));
  const unblock = "use Fcntl; fcntl(STDOUT, F_SETFL, O_WRONLY | O_NONBLOCK) or die; exec @ARGV";
  const pipeline = `perl -e '${unblock}' "$0" run -A --no-check "$1" | (sleep 1; wc --bytes)`;
  const command = new Deno.Command("bash", { args: ["-c", pipeline, Deno.execPath(), script] });
  const { stdout, stderr } = await command.output();
  const decoder = new TextDecoder();
  assert.deepEqual([decoder.decode(stdout), decoder.decode(stderr)], [`${4096 * 1024}\n`, ""]);
});

/** Starts a process that prints its signals. `launcher` is the process id of its launcher. */
function listening(launcher: number): Deno.ChildProcess {
  const module =
    new URL("../../../../src/server/platform/process/process.ts", import.meta.url).href;
  const script = `
    import { thisProcess } from ${JSON.stringify(module)};
    const { onSignal, env } = thisProcess();
    for (const name of ["SIGINT", "SIGTERM"]) onSignal(name, () => console.log(name));
    console.log(JSON.stringify(env("KEVA_LAUNCHER")));
    setInterval(() => {}, 1_000);`;
  const args = [
    "run",
    "--no-check",
    `--config=${new URL("../../../../deno.json", import.meta.url).pathname}`,
    "--allow-all",
    `data:text/javascript,${encodeURIComponent(script)}`,
  ];
  const env = { KEVA_LAUNCHER: String(launcher) };
  return new Deno.Command(Deno.execPath(), { args, env, stdout: "piped" }).spawn();
}

Deno.test("thisProcess() onSignal reports a signal once, although the launcher repeats it", async () => {
  const child = listening(Deno.pid);
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  assert.equal((await lines.read()).value, "{}\n", "child processes must not inherit it");
  for (let i = 0; i < 5; i++) child.kill("SIGINT");
  assert.equal((await lines.read()).value, "SIGINT\n");
  child.kill("SIGTERM");
  assert.equal((await lines.read()).value, "SIGTERM\n");
  child.kill("SIGKILL");
  await Promise.all([child.status, lines.cancel()]);
});

Deno.test("thisProcess() onSignal reports SIGTERM when the launcher has ended", async () => {
  const child = listening(1);
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  assert.equal((await lines.read()).value, "{}\n");
  assert.equal((await lines.read()).value, "SIGTERM\n");
  child.kill("SIGKILL");
  await Promise.all([child.status, lines.cancel()]);
});

Deno.test("configDirectory() is the usual folder of each system, and undefined without a home", () => {
  const cases: [string, Record<string, string>, string | undefined][] = [
    ["linux", { HOME: "/home/ann" }, "/home/ann/.config/keva"],
    ["linux", { HOME: "/home/ann", XDG_CONFIG_HOME: "/etc/ann" }, "/etc/ann/keva"],
    ["linux", { HOME: "/home/ann", XDG_CONFIG_HOME: "relative" }, "/home/ann/.config/keva"],
    ["linux", { HOME: "" }, undefined],
    ["darwin", { HOME: "/Users/ann" }, "/Users/ann/Library/Application Support/keva"],
    ["darwin", { HOME: "/Users/ann", XDG_CONFIG_HOME: "/Users/ann/c" }, "/Users/ann/c/keva"],
    ["windows", { APPDATA: "C:\\Users\\ann\\Roaming" }, "C:/Users/ann/Roaming/keva"],
    ["windows", {}, undefined],
  ];
  for (const [os, env, expected] of cases) {
    assert.equal(configDirectory(os, (name) => env[name]), expected);
  }
});
