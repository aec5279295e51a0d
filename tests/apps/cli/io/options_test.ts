/** Durations, and the flags that commands share. */

import assert from "node:assert/strict";
import { parseDuration } from "../../../../src/base/mod.ts";
import { parseSeconds, parseSecondsOrZero } from "../../../../src/apps/cli/io/options.ts";
import { buildCommandLineParser } from "../../../../src/apps/cli/run.ts";
import { world } from "../fake_context.ts";
import { on, withCluster } from "../machines.ts";

type AnyCommand = Awaited<ReturnType<typeof buildCommandLineParser>>;

function withSubcommands(command: AnyCommand): AnyCommand[] {
  return [command, ...(command.commands as AnyCommand[]).flatMap(withSubcommands)];
}

Deno.test("a duration has units, or is a number of seconds", () => {
  const seconds = { "30": 30, "0.25": 0.25, ".5": 0.5, "500ms": 0.5, "30s": 30, "10m": 600 };
  const longer = { "10 min": 600, "2h": 7_200, "1h30m": 5_400, "1.5d": 129_600, "1w": 604_800 };
  for (const [text, value] of Object.entries({ ...seconds, ...longer })) {
    assert.equal(parseSeconds(text), value, text);
  }
  for (const text of ["", "s", "0", "0s", "-1s", "6M", "1e3", "1h30", "1.2.3s", "11y", "5 sec"]) {
    assert.throws(() => parseSeconds(text), /such as 500ms, 30s or 10m/, text);
  }
  assert.deepEqual(["0", "0s", "2m"].map(parseSecondsOrZero), [0, 0, 120]);
  assert.equal(parseDuration("90"), null);
  assert.equal(parseDuration("48h 30d"), null);
});

Deno.test("every flag and argument for a duration takes units", async () => {
  const commands = withSubcommands(await buildCommandLineParser(world().context));
  const timed = commands.flatMap(({ options, registeredArguments }) => [
    ...options.filter(({ flags }) => /<(time|seconds|days|ms|duration)>/.test(flags)),
    ...registeredArguments.filter((argument) => /^(time|seconds)$/.test(argument.name())),
  ]);
  assert.ok(timed.length > 50);
  for (const one of timed) {
    for (const text of ["1500ms", "30s", "10m", "1h"]) {
      assert.ok(Number(one.parseArg?.(text, undefined)) > 0, `${one.name()} ${text}`);
    }
  }
});

Deno.test("the help of a command has its own options before those of the connection", async () => {
  for (const command of withSubcommands(await buildCommandLineParser(world().context))) {
    if (!command.options.some(({ long }) => long === "--token-file")) continue;
    assert.match(command.helpInformation(), /\nOptions:\n[^]*\nConnection .*\n {2}-e, [^]* -w, /);
  }
});

Deno.test("commands take the flags of their siblings", () =>
  withCluster(async (cluster) => {
    const json = async (args: string[], stdin = "") => {
      const { stdout, stderr } = await on(cluster, [...args, "--json", "--timeout", "1m"], {
        stdin,
      });
      return JSON.parse(stdout || assert.fail(stderr));
    };
    const { id } = await json(["lease", "grant", "2m"]);
    assert.equal((await json(["lease", "renew", id])).ttlMs, 120_000);
    assert.equal((await json(["txn", "--file", "-"], '{"then": []}')).branch, "then");
    assert.equal(typeof (await json(["clock"]))[0].wallTimeMs, "number");
    assert.equal((await json(["upgrade"])).nodes[0].id, "n1");
    assert.equal((await json(["keys", "list"])).node, "n1");
    assert.match((await json(["token", "create", "ci"])).token, /^keva_/);
  }));
