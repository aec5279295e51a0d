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

runTest("SIGTERM to all processes of a service reaches the program once", [], async (t) => {
  const process = t.keva(["run", "a/", "--", "sh", "-c", REPORTER]);
  await process.line(/start/);
  for (const pid of childrenOf(process.pid)) Deno.kill(pid, "SIGTERM");
  process.signal("SIGTERM");
  await process.line(/got TERM/);
  process.signal("SIGUSR2");
  await process.line(/got USR2/);
  assert.deepEqual(process.text.match(/got \w+/g), ["got TERM", "got USR2"]);
});

const SETSID = program("setsid", "setsid", "true");

runTest("SIGTERM to the process group of keva reaches a script and its command once", [
  SETSID,
], async (t) => {
  const command = [
    "--grace",
    "3600",
    "--",
    "sh",
    "-c",
    'trap : TERM USR2; sh -c "$0"; :',
    REPORTER,
  ];
  const process = t.under("setsid", (words) => [...words, ...command]);
  await process.line(/start/);
  Deno.kill(-process.pid, "SIGTERM");
  await process.line(/got TERM/);
  Deno.kill(-process.pid, "SIGUSR2");
  await process.line(/got USR2/);
  assert.deepEqual(process.text.match(/got \w+/g), ["got TERM", "got USR2"]);
});

/** It starts a job, in a group of its own if asked to, and prints how that ends. */
const EMPLOYER = `$SIG{$_} = sub { print "got $_[0]\\n" } for qw(INT QUIT TERM); $| = 1;
  unless (fork) {
    $SIG{$_} = "DEFAULT" for qw(INT QUIT TERM); setpgrp if @ARGV; print "start\\n";
    select undef, undef, undef, 0.05 until -e "over"; exit;
  }
  wait; print "job $?\\n"`;

for (
  const [name, isForGroup] of [["SIGINT", false], ["SIGQUIT", false], ["SIGTERM", true]] as const
) {
  runTest(`${name} to ${isForGroup ? "the group" : "the pid"} of keva spares a job outside of it`, [
    SETSID,
    program("perl", "perl", "-v"),
  ], async (t, directory) => {
    const command = ["--grace", "3600", "--", "perl", "-e", EMPLOYER, ...isForGroup ? ["own"] : []];
    const process = t.under("setsid", (words) => [...words, ...command]);
    await process.line(/start/);
    Deno.kill(isForGroup ? -process.pid : process.pid, name);
    await process.line(/got/);
    Deno.writeTextFileSync(`${directory}/over`, "");
    assert.equal((await process.line(/job (\d+)/))[1], "0");
  });
}

runTest("a job outside of a signalled group may take longer than --grace", [
  SETSID,
  program("perl", "perl", "-v"),
], async (t, directory) => {
  const command = ["--grace", "0.2", "--", "perl", "-e", EMPLOYER, "own"];
  const process = t.under("setsid", (words) => [...words, ...command]);
  await process.line(/start/);
  Deno.kill(-process.pid, "SIGTERM");
  await process.line(/got/);
  await pause(2_000);
  Deno.writeTextFileSync(`${directory}/over`, "");
  assert.equal((await process.line(/job (\d+)/))[1], "0");
});

runTest("SIGINT reaches a server below a wrapper and its shell, as under npm", [], async (t) => {
  const wrapper = `process.on("SIGINT", () => {});
    child_process.spawn("sh", ["-c", 'sh -c "$0"; :', process.argv[1]], { stdio: "inherit" });`;
  const process = t.keva(["run", "a/", "--", "node", "-e", wrapper, REPORTER]);
  await process.line(/start/);
  process.signal("SIGINT");
  await process.line(/got INT/);
});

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
    Deno.kill(Number(keva), "SIGQUIT");
    await process.line(/got QUIT/);
    assert.deepEqual(process.text.match(/got \w+/g), ["got INT", "got QUIT"]);
  },
);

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

for (const [grace, code] of [["600", 137], ["0.5", 143]] as const) {
  runTest(`a script keeps its cleanup, and its background job for ${grace} s`, [], async (t) => {
    const script = `sleep 600 & trap 'sleep 2; echo cleanup $?; ${
      code === 137 ? "kill -KILL $!;" : ""
    } wait $!; echo job $?; exit' TERM; sleep 0.2; echo start; wait`;
    const process = t.keva([
      "run",
      "a/",
      "--grace",
      grace,
      "--",
      "sh",
      "-c",
      `exec < /dev/null; ${script}`,
    ]);
    await process.line(/start/);
    process.signal("SIGTERM");
    await process.end();
    assert.deepEqual(process.text.match(/(cleanup|job) \d+/g), ["cleanup 0", `job ${code}`]);
  });
}

const SERVER = `process.once("SIGTERM", () => setTimeout(() => {
  console.log("stopped", process.env.A);
  process.exit();
}, 300));
console.error("start", process.env.A);
setTimeout(() => {}, 600_000);`;

/** The shell, its trap for SIGTERM ("-" is none), and what follows the server's command. */
const SCRIPTS = [
  ["sh", ":", ""],
  ["sh", ":", "& sleep 600"],
  ["sh", ":", "& wait; eval wait"],
  ["sh", "kill $!; sleep 0.1", "& wait"],
  ["sh", "exit", "& wait"],
  ["sh", "-", "| cat | cat"],
  ["bash", ":", "< /dev/null"],
  ["bash", ":", "| cat"],
  ["bash", "-", "& trap 'kill $!; sleep 0.1' EXIT; wait"],
  ["bash", "-", "> >(while read line; do sleep 0.4; echo $line; done)"],
  ["sh", "sleep 3.8; exit", "& wait"],
] as const;

for (const [shell, trap, rest] of SCRIPTS) {
  runTest(`a server stops gracefully in a script: ${shell}, trap ${trap}, ${rest}`, [
    program(shell, shell, "-c", ":"),
  ], async (t) => {
    const script = [
      shell,
      "-c",
      `exec < /dev/null; trap '${trap}' TERM; node -e "$0" ${rest}; :`,
      SERVER,
    ];
    const process = t.keva(["run", "a/", "--restart", "--grace", "4", "--", ...script]);
    await process.line(/start 1/);
    await t.client.put("a/A", "2");
    await process.line(/start 2/);
    await process.line(/stopped 1/);
    process.signal("SIGTERM");
    await process.line(/stopped 2/);
  });
}

for (const rest of ["", "& wait"]) {
  runTest(`a trap that only cleans up does not delay SIGTERM: server ${rest}`, [
    program("bash", "bash", "-c", ":"),
  ], async (t, directory) => {
    const script = `# Nothing here would stop it.\ntrap 'echo cleanup' EXIT\n` +
      `echo 'Press Ctrl-C to stop'\nnode -e "$1" -- --shutdown-timeout ${rest}\n`;
    Deno.writeTextFileSync(`${directory}/main.sh`, script);
    const command = ["bash", "main.sh", SERVER];
    const process = t.keva(["run", "a/", "--restart", "--grace", "3600", "--", ...command]);
    await process.line(/start 1/);
    await t.client.put("a/A", "2");
    await process.line(/start 2/);
    process.signal("SIGTERM");
    await process.end();
    assert.deepEqual(process.text.match(/stopped \d/g), ["stopped 1", "stopped 2"]);
    assert.doesNotMatch(process.text, /killed/);
  });
}

/** It takes a moment to stop, and ends at once if it gets another signal meanwhile. */
const DRAINER = `let isStopping = false;
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => {
  if (isStopping) process.exit(console.log("forced"));
  isStopping = true;
  setTimeout(() => process.exit(console.log("stopped")), 1_500);
});
console.log("start", process.env.A);
setTimeout(() => {}, 600_000);`;
const NESTED = `bash -c 'node drainer.js; :' & wait`;
const FORWARDING = `serve() { node drainer.js & p=$!; trap 'kill $p' TERM; wait; }`;

for (
  const [name, script, ending] of [
    ["Ctrl-C ends the script first", "node drainer.js & wait", "SIGINT"],
    [
      "the script ends by itself",
      `trap 'kill $(jobs -p)' EXIT; node drainer.js & sleep 3; ${WAIT}`,
      null,
    ],
    ["a trap signals the group", `trap 'trap "" TERM; kill 0' EXIT; ${NESTED}`, "SIGTERM"],
    [
      "a sourced function forwards",
      ". ./lib.sh; trap pass TERM; node drainer.js & wait",
      "SIGTERM",
    ],
    [
      "a sourced function cleans up",
      ". ./lib.sh; trap pass EXIT; node drainer.js & wait",
      "SIGTERM",
    ],
    ["a script without a trap stops it", `node drainer.js & sleep 3; ${WAIT}; kill $!`, null],
    ["a subshell forwards", `${FORWARDING}; serve & trap 'kill $!' TERM; wait`, "SIGTERM"],
  ] as const
) {
  runTest(`a server gets only one signal if ${name}`, [
    program("bash", "bash", "-c", ":"),
  ], async (t, directory) => {
    const files = { "drainer.js": DRAINER, "lib.sh": "pass() { kill $!; }", "main.sh": script };
    for (const [file, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${directory}/${file}`, text);
    }
    const process = t.keva(["run", "a/", "--grace", "3600", "--", "bash", "main.sh", "-c", "x"]);
    await process.line(/start/);
    if (ending === null) Deno.writeTextFileSync(`${directory}/over`, "");
    else process.signal(ending);
    await process.end();
    assert.deepEqual(process.text.match(/stopped|forced/g), ["stopped"]);
  });
}

for (
  const [who, script] of [
    ["a script", "node server.js & trap 'kill $!' TERM; wait"],
    ["a parent below a wrapper", `bash -c "node server.js & trap 'kill \\$!; wait' TERM; wait"; :`],
  ] as const
) {
  runTest(`a server that ${who} has signalled has all of --grace, then a warning`, [
    program("bash", "bash", "-c", ":"),
  ], async (t, directory) => {
    const server = `let at; process.on("SIGTERM", () => {
    if (at !== undefined) process.exit(console.log("again after", Math.round(performance.now() - at)));
    at = performance.now();
  }); console.log("start"); setTimeout(() => {}, 600_000);`;
    Deno.writeTextFileSync(`${directory}/server.js`, server);
    const process = t.keva(["run", "a/", "--grace", "6", "--", "bash", "-c", script]);
    await process.line(/start/);
    process.signal("SIGTERM");
    const [, ms] = await process.line(/again after (\d+)/);
    assert.ok(Number(ms) > 4_000, `${ms} ms`);
    await process.line(/sending SIGTERM to node .* raise --grace/);
  });
}

runTest("a background job that ignores Ctrl-C gets SIGTERM at once", [], async (t) => {
  const script = "sh -c 'echo start; exec sleep 600' & wait";
  const process = t.keva(["run", "a/", "--grace", "3600", "--", "sh", "-c", script]);
  await process.line(/start/);
  process.signal("SIGINT");
  await process.end();
});

runTest("in a terminal, a script that signals its group is restarted", [
  SCRIPT,
], async (t, directory) => {
  Deno.writeTextFileSync(`${directory}/drainer.js`, DRAINER);
  const script = `trap 'trap "" TERM; kill 0' EXIT; node drainer.js & wait`;
  Deno.writeTextFileSync(`${directory}/main.sh`, script);
  const process = t.under("bash", (words) => {
    const command = `exec ${words.join(" ")} --restart -- bash main.sh`;
    return ["-c", `exec script -qfc '${command}' /dev/null < <(tail -f --pid $$ /dev/null)`];
  });
  await process.line(/start 1/);
  await t.client.put("a/A", "2");
  await process.line(/start 2/);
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

runTest("a script keeps its logger until its cleanup is over", [
  program("bash", "bash", "-c", ":"),
], async (t) => {
  const script = `exec > >(cat); trap 'sleep 1; echo cleanup' TERM; node -e "$0"; :`;
  const process = t.keva(["run", "a/", "--grace", "2", "--", "bash", "-c", script, SERVER]);
  await process.line(/start/);
  process.signal("SIGTERM");
  await process.line(/cleanup/);
});

runTest("a parent under a wrapper stops its worker by itself", [], async (t) => {
  const parent = `trap 'sleep 0.1; kill $!; wait' TERM; node -e "$0" & wait`;
  const script = ["sh", "-c", 'sh -c "$0" "$1"; :', parent, SERVER];
  const process = t.keva(["run", "a/", "--grace", "600", "--", ...script]);
  await process.line(/start/);
  process.signal("SIGTERM");
  await process.line(/stopped/);
});

const WAITING_WRAPPER = `process.on("SIGTERM", () => {});
  child_process.spawn("node", ["-e", process.argv[1]], { stdio: "inherit" });`;

for (
  const [grace, script] of [["3600", 'echo | node -e "$0"'], [
    "3600",
    'node -e "$0" < <(sleep 600)',
  ], ["4", 'node -e "$1" "$0"']] as const
) {
  runTest(
    `SIGTERM reaches the server of ${script}`,
    [program("bash", "bash", "-c", ":")],
    async (t) => {
      const command = ["bash", "-c", `${script}; :`, SERVER, WAITING_WRAPPER];
      const process = t.keva(["run", "a/", "--grace", grace, "--", ...command]);
      await process.line(/start/);
      process.signal("SIGTERM");
      await process.line(/stopped/);
      await process.end();
    },
  );
}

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
