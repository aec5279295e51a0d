/** keva watch with a command. The events are prepared, and the programs are real. */

import assert from "node:assert/strict";
import { type FindProgram, utf8 } from "../../../../src/base/mod.ts";
import { needsSubprocessPermission, run } from "../../../../src/apps/cli/mod.ts";
import { createProgramFinder } from "../../../../src/server/platform/mod.ts";
import { programFailureOf } from "../../../../src/server/platform/process/program_failure.ts";
import { fakeCluster, withoutMembers } from "../../../client/fake_cluster.ts";
import { eventStream, mark, put } from "../../../client/fake_events.ts";
import { LINUX, testWith } from "../../../support/needs.ts";
import { until } from "../../../support/wait.ts";
import { keva, world } from "../fake_context.ts";

function change(revision: number, key: Uint8Array, value: Uint8Array): string {
  const data = { keyBase64: key.toBase64(), valueBase64: value.toBase64(), revision };
  return `event: put\nid: ${revision}.0\ndata: ${JSON.stringify(data)}\n\n`;
}

type Watch = {
  readonly events: readonly string[];
  /** For `sh`, with a file as `$0`. */
  readonly script: string;
  readonly options?: readonly string[];
  /** Ctrl-C is pressed when the file has this and the script has ended; for "busy", while it runs. */
  readonly until?: string;
};

async function watched({ events, script, options = [], until: last }: Watch) {
  const file = Deno.makeTempFileSync();
  const written = () => Deno.readTextFileSync(file);
  const isBusy = last === "busy";
  let running = 0;
  const findProgram: FindProgram = (command) => {
    const real = createProgramFinder()(command);
    return real && ((given) => {
      assert.equal(++running, 1, "one at a time");
      return real({ ...given, graceMs: 300 }).finally(() => running--);
    });
  };
  const given = world({
    args: ["watch", "", ...options, "--", "sh", "-c", script, file],
    cluster: withoutMembers(fakeCluster(eventStream(events), "hang")),
    overrides: { findProgram },
  });
  try {
    const ended = run(given.context);
    if (last !== undefined) {
      await until(last, () => written().includes(last) && (isBusy || running === 0));
      given.raise("SIGINT");
    }
    return { exit: await ended, written: written(), stderr: given.stderr() };
  } finally {
    Deno.removeSync(file);
  }
}

testWith("watch gives a command each event as data, in order", [LINUX], async () => {
  const events = [
    change(3, utf8("$(false) *\n"), Uint8Array.of(0, 0xff)),
    mark("synced", 5),
    change(6, Uint8Array.of(0x61, 0), utf8("b")),
    'event: delete\nid: 7.0\ndata: {"keyBase64":"/w==","revision":7}\n\n',
    mark("progress", 8),
    mark("reset", 9),
  ];
  const variables = ["EVENT", "KEY", "KEY_BASE64", "REVISION", "ID"].map((one) =>
    `"$KEVA_WATCH_${one}"`
  );
  const script = `printf '%s|%s|%s|%s|%s|%s\\n' ${variables.join(" ")} "$(base64)" >> "$0"`;
  assert.deepEqual(await watched({ events, script, until: "reset" }), {
    exit: 0,
    written: "put|$(false) *\n|JChmYWxzZSkgKgo=|3|3.0|AP8=\nsynced|||5|5|\n" +
      `put|"$'a\\x00'"|YQA=|6|6.0|Yg==\ndelete|"$'\\xff'"|/w==|7|7.0|\nreset|||9|9|\n`,
    stderr: "keva: warning: changes up to revision 9 are missing; the nodes no longer have them\n",
  });
  const json = { events: [put("k", 1)], options: ["--json"], script: 'cat > "$0"', until: "}" };
  assert.equal(JSON.parse((await watched(json)).written).valueText, "v1");
});

testWith("a command that fails ends the watch, unless it is to keep going", [LINUX], async () => {
  const events = [put("a", 1, "1.0"), put("b", 2, "2.0"), put("c", 3, "3.0")];
  const script = 'printf $KEVA_WATCH_KEY >> "$0"; [ $KEVA_WATCH_KEY != b ] || exit 7';
  const failure = 'the command ended with 7 for "put b" of revision 2';
  assert.deepEqual(await watched({ events, script }), {
    exit: 7,
    written: "ab",
    stderr: `keva: ${failure}; to continue with this change, watch with --after 1.0\n`,
  });
  assert.deepEqual(await watched({ events, script, options: ["--keep-going"], until: "c" }), {
    exit: 0,
    written: "abc",
    stderr: `keva: warning: ${failure}\n`,
  });
  const killed = await watched({ events, script: "kill -9 $$" });
  assert.equal(killed.exit, 137);
  assert.match(killed.stderr, /--from 1\n$/);
});

testWith("a script with Windows line ends is not called missing", [LINUX], async () => {
  const script = await Deno.makeTempFile();
  try {
    await Deno.writeTextFile(script, "#!/bin/sh\r\necho\r\n", { mode: 0o700 });
    const options = { variables: {}, input: new Uint8Array(0), graceMs: 0 };
    const { signal } = new AbortController();
    const ended = await createProgramFinder()([script])?.({ ...options, signal });
    assert.ok(ended?.ok === false && !ended.error.isMissing);
    assert.match(ended.error.reason, /Windows line ends/);
  } finally {
    await Deno.remove(script);
  }
});

testWith("without PATH, a program that does not start is called missing", [LINUX], () => {
  assert.equal(programFailureOf(new Deno.errors.NotFound(), "no-such-program").isMissing, true);
});

testWith("a missing command is reported before the watch begins", [LINUX], async () => {
  const overrides = { findProgram: createProgramFinder() };
  for (const name of ["no-such-program", "./sh", "echo hello"]) {
    const { exit, stderr } = await keva(["watch", "p", "--", name], { overrides });
    assert.deepEqual([exit, stderr], [127, `keva: cannot run ${name}: there is no such program\n`]);
  }
  const cluster = withoutMembers(fakeCluster(eventStream([put("a", 1)])));
  assert.equal((await keva(["watch", "p", "--", "/etc/passwd"], { overrides, cluster })).exit, 126);
});

testWith("a command need not read its input", [LINUX], async () => {
  const events = [1, 2].map((revision) => change(revision, utf8("k"), new Uint8Array(1 << 20)));
  const script = 'printf $KEVA_WATCH_REVISION >> "$0"';
  assert.deepEqual(await watched({ events, script, until: "2" }), {
    exit: 0,
    written: "12",
    stderr: "",
  });
});

testWith("Ctrl-C stops the command, and no further one is started", [LINUX], async () => {
  const events = [put("a", 1, "1.0") + put("b", 2, "2.0")];
  const script =
    `trap 'echo tidy >> "$0"; exit 0' TERM; echo busy >> "$0"; while :; do sleep 0.01; done 2> /dev/null`;
  assert.deepEqual(await watched({ events, script, until: "busy" }), {
    exit: 0,
    written: "busy\ntidy\n",
    stderr: "",
  });
  const deaf = `trap '' TERM; sleep 600 & echo busy $! >> "$0"; wait`;
  const { exit, written, stderr } = await watched({ events, script: deaf, until: "busy" });
  assert.equal(exit, 0);
  assert.match(stderr, /^keva: the command was stopped for "put a" .* --from 1\n$/);
  const state = new Deno.Command("ps", { args: ["-o", "stat=", written.slice(5).trim()] });
  assert.match(new TextDecoder().decode(state.outputSync().stdout), /^(Z.*\n)?$/);
});

Deno.test("a single argument of watch is the prefix, also after --", async () => {
  const cases: [string[], string, string[]?][] = [
    [["--", "-p"], "-p"],
    [["--", "ls"], "ls"],
    [["p", "--"], "p"],
    [["p", "--initial", "--", "ls", "--help", "--", "-V"], "p", ["ls", "--help", "--", "-V"]],
    [["--", "-p", "--", "ls"], "-p", ["ls"]],
  ];
  for (const [args, prefix, expected] of cases) {
    let command: readonly string[] | undefined;
    const findProgram: FindProgram = (given) => {
      command = given;
      return () => assert.fail("there is no event");
    };
    const cluster = withoutMembers(fakeCluster("refused"));
    await keva(["watch", "--wait", "0", ...args], { cluster, overrides: { findProgram } });
    const sent = new URL(cluster.calls[0]?.url ?? "").searchParams.get("prefix64");
    assert.deepEqual([atob(sent ?? ""), command], [prefix, expected], args.join(" "));
  }
  for (
    const args of [
      ["p", "ls"],
      ["--", "ls", "-l"],
      ["p", "q", "--", "ls"],
      ["p", "--", ""],
      ["--keep-going"],
    ]
  ) {
    assert.equal((await keva(["watch", ...args])).exit, 2, args.join(" "));
  }
});

Deno.test("watch may start programs only with --, and not in keva shell", async () => {
  assert.ok(needsSubprocessPermission(["-e", "host", "watch", "p", "--", "ls"]));
  assert.ok(!needsSubprocessPermission(["watch", "p"]));
  const { exit, stderr } = await keva(["shell"], { stdin: utf8("watch p -- ls\n") });
  assert.equal(exit, 2);
  assert.match(stderr, /the shell cannot start programs/);
});
