/** A program behaves under keva run as it does alone: as a service, in a terminal and in a container. */

import assert from "node:assert/strict";
import { LINUX, type Need, program, SCRIPT } from "../support/needs.ts";
import { pause, until } from "../support/wait.ts";
import { clusterTest } from "./support/cluster.ts";
import { setting, WAIT } from "./support/run.ts";

const UNSHARE = ["--pid", "--fork", "--kill-child", "--mount-proc"];
/** It prints its signals. They are passed on in order, so USR2 shows that no other is under way. */
const REPORTER = `for s in INT QUIT TERM USR1 USR2; do trap "echo got $s" $s; done
  echo start $$ $PPID; ${WAIT}`;

function runTest(
  name: string,
  needs: Need[],
  test: (t: ReturnType<typeof setting>, directory: string) => Promise<void>,
): void {
  clusterTest(name, { nodes: 1, needs: [LINUX, ...needs] }, async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A", "1");
    await test(t, cluster.directory);
  });
}

function childrenOf(pid: number): number[] {
  return Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`).match(/\d+/g)?.map(Number) ??
    [];
}

const SETSID = program("setsid", "setsid", "true");
const BASH = program("bash", "bash", "-c", ":");

runTest(
  "a signal to keva or to its process group reaches the program once",
  [SETSID],
  async (t) => {
    const command = ["--grace", "3600", "--", "sh", "-c", REPORTER];
    const process = t.under("setsid", (words) => [...words, ...command]);
    await process.line(/start/);
    const names = ["INT", "QUIT", "TERM", "USR2"] as const;
    for (const [at, name] of names.entries()) {
      Deno.kill(at % 2 === 0 ? -process.pid : process.pid, `SIG${name}`);
      await process.line(new RegExp(`got ${name}`));
    }
    assert.deepEqual(process.text.match(/(?<=got )\w+/g), names);
  },
);

/** It starts a job, and prints how that ends. */
const EMPLOYER = `$SIG{$_} = sub { print "got $_[0]\\n" } for qw(INT QUIT TERM); $| = 1;
  unless (fork) {
    $SIG{$_} = "DEFAULT" for qw(INT QUIT TERM); print "start\\n";
    select undef, undef, undef, 0.05 until -e "over"; exit;
  }
  wait; print "job $?\\n"`;

for (
  const [name, wrapper] of [
    ["SIGINT", []],
    ["SIGQUIT", []],
    ["SIGTERM", []],
    ["SIGTERM", ["sh", "-c", '"$@"; :', "sh"]],
  ] as const
) {
  runTest(`${name} spares the job of a server${wrapper.length ? " below a wrapper" : ""}`, [
    program("perl", "perl", "-v"),
  ], async (t, directory) => {
    const command = [...wrapper, "perl", "-e", EMPLOYER];
    const process = t.keva(["run", "a/", "--grace", "3600", "--", ...command]);
    await process.line(/start/);
    process.signal(name);
    await process.line(/got/);
    Deno.writeTextFileSync(`${directory}/over`, "");
    assert.equal((await process.line(/job (\d+)/))[1], "0");
  });
}

for (const isRestarting of [false, true]) {
  const when = isRestarting ? "during a restart" : "at a stop";
  runTest(`a program ends at once if keva is killed after SIGTERM ${when}`, [], async (t) => {
    const process = t.keva([
      "run",
      "a/",
      "--restart",
      "--grace",
      "3600",
      "--",
      "sh",
      "-c",
      REPORTER,
    ]);
    const [, pid] = await process.line(/start (\d+)/);
    if (isRestarting) {
      await t.client.put("a/A", "2");
      await process.line(/got TERM/);
    }
    process.signal("SIGTERM");
    if (!isRestarting) await process.line(/got TERM/);
    process.signal("SIGUSR2");
    await process.line(/got USR2/);
    process.signal("SIGKILL");
    const stat = () => Deno.readTextFile(`/proc/${pid}/stat`).catch(() => ") Z ");
    await until("the program ends", async () => (await stat()).includes(") Z "));
    assert.deepEqual(process.text.match(/got TERM/g), ["got TERM"]);
  });
}

runTest(
  "at a stop the key goes first, children finish, and keva ends by the signal",
  [],
  async (t, directory) => {
    const script = `(${WAIT}; echo finished) &
    trap 'echo stopping; wait; trap - TERM; kill $$' TERM; echo start; wait`;
    const process = t.keva([
      "run",
      "--register",
      "me=x",
      "--grace",
      "600",
      "--",
      "sh",
      "-c",
      script,
    ]);
    await process.line(/start/);
    process.signal("SIGTERM");
    await process.line(/stopping/);
    await until("the key goes", async () => await t.client.get("me") === null);
    Deno.writeTextFileSync(`${directory}/over`, "");
    assert.deepEqual([(await process.end()).signal, process.lines.at(-1)], ["SIGTERM", "finished"]);
  },
);

runTest("a program that goes on after SIGINT is registered again", [], async (t) => {
  const process = t.keva(["run", "--register", "me=x", "--grace", "1", "--", "sh", "-c", REPORTER]);
  await process.line(/start/);
  const { revision } = (await t.client.get("me"))!;
  process.signal("SIGINT");
  await until("a new key", async () => ((await t.client.get("me"))?.revision ?? 0) > revision);
});

runTest(
  "a program in a pipeline has the terminal, Ctrl-Z and one Ctrl-C",
  [SCRIPT],
  async (t, directory) => {
    const type = (text: string) =>
      Deno.writeTextFileSync(`${directory}/keys`, text, { append: true });
    // A shell that is stopped while it starts a child stays in the kernel, so this one only reads.
    const script = REPORTER.replace(
      WAIT,
      "until [ -e over ]; do read a < /dev/tty && echo read $a; done",
    );
    Deno.writeTextFileSync(`${directory}/main.sh`, script);
    const process = t.under("bash", (words) => {
      type(`true | ${words.join(" ")} -- sh main.sh\n`);
      return [
        "-c",
        "exec script -qfc 'HISTFILE= bash --norc' /dev/null < <(tail -f --pid $$ keys)",
      ];
    });
    const [, pid, keva] = await process.line(/start (\d+) (\d+)/);
    const isStopped = () => Deno.readTextFileSync(`/proc/${pid}/stat`).includes(") T ");
    type("yes\n");
    await process.line(/read yes/);
    type("\x1a");
    await until("the stop", () => isStopped() && process.text.includes("Stopped"));
    type("fg\n");
    await until("it goes on", () => !isStopped());
    type("\x03");
    await process.line(/got INT/);
    Deno.kill(Number(keva), "SIGUSR2");
    await process.line(/got USR2/);
    assert.deepEqual(process.text.match(/got \w+/g), ["got INT", "got USR2"]);
  },
);

runTest("in the background of a terminal, keva passes SIGINT on", [SCRIPT, BASH], async (
  t,
  directory,
) => {
  Deno.writeTextFileSync(`${directory}/main.sh`, REPORTER);
  const process = t.under("script", (words) => {
    const line = `bash -mc '${words.join(" ")} -- sh main.sh & wait'`;
    return ["-qefc", line, "/dev/null"];
  });
  const [, keva] = await process.line(/start \d+ (\d+)/);
  Deno.kill(Number(keva), "SIGINT");
  await process.line(/got INT/);
  // The end of the terminal would not stop a job in its background.
  Deno.writeTextFileSync(`${directory}/over`, "");
  await process.end();
});

runTest("as process 1, keva run passes on signals and reaps zombies", [
  program("PID namespaces", "unshare", ...UNSHARE, "true"),
], async (t, directory) => {
  const script =
    `p=$(sleep 0.1 & echo $!); while [ -e /proc/$p ]; do sleep 0.05; done; ${REPORTER}; exit 7`;
  const process = t.under("unshare", (words) => [...UNSHARE, ...words, "--", "sh", "-c", script]);
  await process.line(/start/);
  for (const name of ["USR1", "USR2", "QUIT", "INT", "TERM"] as const) {
    Deno.kill(childrenOf(process.pid)[0]!, `SIG${name}`);
    await process.line(new RegExp(`got ${name}`));
  }
  Deno.writeTextFileSync(`${directory}/over`, "");
  assert.equal((await process.end()).code, 7);
});

runTest("as process 1, keva run loses no SIGHUP that soon follows another", [
  program("PID namespaces", "unshare", ...UNSHARE, "true"),
], async (t) => {
  const script = `trap 'n=$((n + 1)); echo reload $n' HUP; echo start; ${WAIT}`;
  const process = t.under("unshare", (words) => [...UNSHARE, ...words, "--", "sh", "-c", script]);
  await process.line(/start/);
  for (const count of [1, 2, 3]) {
    Deno.kill(childrenOf(process.pid)[0]!, "SIGHUP");
    await process.line(new RegExp(`reload ${count}`));
    // Within 100 ms, a signal counts as the launcher's copy of the one before.
    await pause(150);
  }
});

runTest("a restart works after Keva's files and the directory were replaced", [], async (
  t,
  directory,
) => {
  const prepare =
    'mkdir old work && for f in "$0" "$0.lib"; do [ -e "$f" ] && cp -a "$f" old; done' +
    '; cd work && exec ../old/"${0##*/}" "$@"';
  const script = "echo start $A $$ $(ls); exec sleep 600";
  const command = ["--restart", "--", "sh", "-c", script];
  const process = t.under("sh", (words) => ["-c", prepare, ...words, ...command]);
  await process.line(/start 1/);
  for (const name of ["old", "work"]) Deno.removeSync(`${directory}/${name}`, { recursive: true });
  Deno.mkdirSync(`${directory}/work`);
  Deno.writeTextFileSync(`${directory}/work/new`, "");
  await t.client.put("a/A", "2");
  await process.line(/start 2 \d+ new/);
  // The output ends only if the guard, which is the first one still, stops the second program.
  Deno.kill(process.pid, "SIGKILL");
  await process.end();
});

runTest("a program gets variables whose names no shell takes", [], async (t) => {
  const process = t.keva(["run", "a/", "--", "env"], { "log.level": "a=b\nc", "my-name": "" });
  assert.equal((await process.end()).code, 0);
  assert.match(process.text, /^log\.level=a=b\nc$/m);
  assert.match(process.text, /^my-name=$/m);
  assert.doesNotMatch(process.text, /DROPPED/);
  const long = { "a.b": "x".repeat(60_000), "a.c": "x".repeat(60_000) };
  assert.equal((await t.keva(["run", "a/", "--", "true"], long).end()).code, 0);
});

runTest(
  "the command of a script with a trap gets SIGTERM, and no variable for a lock",
  [],
  async (t) => {
    const lock = await t.client.lock("a/job");
    const script = `trap 'echo cleanup' TERM; env; sh -c 'echo start; ${WAIT}'; :`;
    const process = t.keva(["run", "a/", "--grace", "1", "--", "sh", "-c", script]);
    await process.line(/^start/);
    await lock.release();
    process.signal("SIGTERM");
    await process.line(/cleanup/);
    assert.doesNotMatch(process.text, /^JOB_/m);
  },
);

runTest("SIGHUP during a restart does not end the service", [], async (t, directory) => {
  const process = t.keva([
    "run",
    "a/",
    "--restart",
    "--grace",
    "600",
    "--",
    "sh",
    "-c",
    `echo is $A; trap : HUP; ${REPORTER}`,
  ]);
  await process.line(/start/);
  await t.client.put("a/A", "2");
  await process.line(/got TERM/);
  for (const name of ["SIGHUP", "SIGUSR2"] as const) process.signal(name);
  await process.line(/got USR2/);
  Deno.writeTextFileSync(`${directory}/over`, "");
  await process.line(/is 2/);
});

runTest("keva lock sends one SIGTERM to a program whose wrapper ends first", [], async (t) => {
  const wrapper = 'trap "sleep 0.3; exit" TERM; sh -c "$0" & wait';
  const process = t.keva(["lock", "job", "--grace", "2", "--", "sh", "-c", wrapper, REPORTER]);
  await process.line(/start/);
  process.signal("SIGTERM");
  await process.end();
  assert.deepEqual(process.text.match(/got \w+/g), ["got TERM"]);
});

/** It takes a moment to stop, and ends at once if it gets another signal meanwhile. */
const SERVER = `let isStopping = false;
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => {
  if (isStopping) process.exit(console.log("forced"));
  isStopping = true;
  setTimeout(() => process.exit(console.log("stopped", process.env.A)), 300);
});
console.log("start", process.env.A);
setTimeout(() => {}, 600_000);`;

function writeServer(directory: string): void {
  Deno.writeTextFileSync(`${directory}/server.js`, SERVER);
  Deno.writeTextFileSync(`${directory}/package.json`, '{"scripts": {"start": "node server.js"}}');
  Deno.writeTextFileSync(`${directory}/.npmrc`, "update-notifier=false\nlogs-max=0\n");
  Deno.mkdirSync(`${directory}/one-stop-shop`);
}

// With a grace period of an hour, the test ends only if the server's SIGTERM does not wait for it.
for (
  const [grace, script] of [
    ["3600", "exec npm start"],
    ["3600", "node server.js; :"],
    ["3600", "sh -c 'node server.js; :'; :"],
    ["3600", "trap 'echo cleanup' EXIT; cd one-stop-shop; node ../server.js & wait"],
    ["3600", "trap 'kill $!; wait' TERM; node server.js & wait"],
    ["4", "trap 'echo cleanup' TERM; node server.js; :"],
  ] as const
) {
  runTest(`a server gets one SIGTERM and finishes, at a restart and a stop: ${script}`, [
    BASH,
    program("npm", "npm", "--version"),
  ], async (t, directory) => {
    writeServer(directory);
    const command = ["bash", "-c", script];
    const process = t.keva(["run", "a/", "--restart", "--grace", grace, "--", ...command]);
    await process.line(/start 1/);
    await t.client.put("a/A", "2");
    await process.line(/start 2/);
    process.signal("SIGTERM");
    await process.end();
    assert.deepEqual(
      process.text.match(/(start|stopped) \d|forced|killed/g),
      ["start 1", "stopped 1", "start 2", "stopped 2"],
    );
    assert.equal(/sending SIGTERM to node.* raise --grace/.test(process.text), grace === "4");
  });
}

runTest("Ctrl-C reaches the server of npm start once", [
  SCRIPT,
  BASH,
  program("npm", "npm", "--version"),
], async (t, directory) => {
  writeServer(directory);
  Deno.writeTextFileSync(`${directory}/keys`, "");
  const process = t.under("bash", (words) => {
    // The shell stays, because `script` can lose the last output of a command that has ended.
    const line = `trap : INT; ${words.join(" ")} -- npm start; echo ended; read _`;
    return ["-c", `exec script -qfc '${line}' /dev/null < <(tail -f --pid $$ keys)`];
  });
  await process.line(/start 1/);
  Deno.writeTextFileSync(`${directory}/keys`, "\x03");
  await process.line(/ended/);
  assert.deepEqual(process.text.match(/stopped|forced/g), ["stopped"]);
});

runTest(
  "at a stop, the program outlasts --grace, and so does a child that it starts later",
  [],
  async (
    t,
  ) => {
    // The first child ends only by the signal that comes after --grace.
    const script = `trap 'wait $!; sleep 1; echo cleanup $?' TERM; sleep 600 & echo start; wait`;
    const process = t.keva(["run", "a/", "--grace", "0.2", "--", "sh", "-c", script]);
    await process.line(/start/);
    process.signal("SIGTERM");
    assert.equal((await process.line(/cleanup (\d+)/))[1], "0");
  },
);

runTest("a restart ends a program that keeps starting processes", [], async (t) => {
  const script =
    "trap '' TERM; echo start $A; while [ ! -e over ]; do (sleep 0.2 &); sleep 0.05; done";
  const process = t.keva(["run", "a/", "--restart", "--grace", "0.5", "--", "sh", "-c", script]);
  await process.line(/start 1/);
  await t.client.put("a/A", "2");
  await process.line(/start 2/);
});

runTest("what a program leaves behind at its own end gets SIGTERM", [], async (t) => {
  const process = t.keva(["run", "a/", "--grace", "3600", "--", "sh", "-c", "sleep 600 & exit 3"]);
  assert.equal((await process.end()).code, 3);
});

runTest("keva run names each process that it has to kill", [], async (t) => {
  const script = `(trap '' TERM; exec sh -c 'echo start $A $$; exec sleep 600'); :`;
  const process = t.keva(["run", "a/", "--restart", "--grace", "0.5", "--", "sh", "-c", script]);
  const [, first] = await process.line(/start 1 (\d+)/);
  await t.client.put("a/A", "2");
  const [, second] = await process.line(/start 2 (\d+)/);
  process.signal("SIGTERM");
  await process.end();
  assert.deepEqual(
    process.text.match(/killed .* of --grace/g),
    [first, second].map((pid) =>
      `killed sleep (pid ${pid}), because the program had not shut down within the 0.5 s of --grace`
    ),
  );
});

runTest("the guard of a program wakes only a few times a second", [], async (t) => {
  const process = t.keva(["run", "a/", "--", "sh", "-c", REPORTER]);
  await process.line(/start/);
  const read = (pid: number, name: string) => Deno.readTextFileSync(`/proc/${pid}/${name}`);
  const guard = childrenOf(process.pid).find((pid) => read(pid, "cmdline").includes("_guard"))!;
  const wakeUps = () => Number(/^voluntary\D+(\d+)/m.exec(read(guard, "status"))?.[1]);
  await until("a second in which the guard mostly sleeps", async () => {
    const before = wakeUps();
    await pause(1_000);
    return wakeUps() - before < 25;
  });
});
