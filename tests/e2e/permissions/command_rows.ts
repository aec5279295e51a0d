/** The rows for all commands that take a token. Each of them must be listed here. */

import assert from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { buildCommandLineParser } from "../../../src/apps/cli/run.ts";
import { world } from "../../apps/cli/fake_context.ts";
import { BINARY } from "../support/cluster.ts";
import * as t from "./table.ts";

/** A line for the shell, in which `keva` is the command. `$BEFORE` and `$LEASE` are set. */
type Entry = readonly [t.Outcomes, line: string];

const WHOLE_RANGE = { complete: t.READS_RANGE.complete, shows: [t.OPEN, t.SHUT] };
const admin = (...lines: string[]): Entry[] => lines.map((line) => [t.NOBODY, `keva ${line}`]);

function ofRanges(outcomes: t.Outcomes, line: string): Entry[] {
  const shut = { complete: outcomes.complete, shows: outcomes.shows?.slice(-1) ?? [] };
  return [[outcomes, line], [shut, line.replace("app/", "app/shut/")]];
}

/** A file that a refused command must leave as it was. */
function intoFile(line: string): string {
  return `echo kept > out; ${line} && exec cat out; code=$?; grep -q kept out && exit $code; exit 0`;
}

const COMMANDS: Readonly<Record<string, readonly Entry[]>> = {
  "get": [
    [t.READS_KEY, `keva get ${t.SHUT_KEY}`],
    ...ofRanges(t.READS_RANGE, "keva get --prefix app/"),
  ],
  "put": [[t.WRITES, `keva put ${t.SHUT_KEY} 5`]],
  "delete": [
    [t.WRITES, `keva delete ${t.SHUT_KEY}`],
    [t.WRITES, "keva delete --prefix app/"],
    [t.READS_AND_WRITES, "keva delete --prefix app/ --dry-run"],
  ],
  "list": ofRanges(t.READS_RANGE, "keva list app/ --values"),
  "txn": [[t.READS_KEY, `echo '{"then":[{"op":"get","key":"${t.SHUT_KEY}"}]}' | keva txn`]],
  "watch": ofRanges(t.WATCHES_RANGE, "exec keva watch app/ --initial"),
  "history": ofRanges(t.READS_RANGE, "keva history app/ --since $BEFORE"),
  "diff": ofRanges(t.READS_RANGE, "keva diff app/ --since $BEFORE"),
  "revert": [[t.READS_AND_WRITES, "keva revert app/ --to $BEFORE --yes"]],
  "import": [
    [t.READS_AND_WRITES, "echo b=new > a.env; keva import a.env --prefix app/ --prune"],
    [
      t.READS_AND_WRITES,
      "echo b=new > a.env; keva import a.env --prefix app/shut/ --dry-run",
    ],
  ],
  "export": [
    ...ofRanges(WHOLE_RANGE, intoFile("keva export app/ --file out --format json --lossy")),
    [t.READS_RANGE, "keva export app/ --partial --format json --lossy"],
  ],
  "edit": [[
    t.READS_AND_WRITES,
    `EDITOR="sed -i s/value/edited/" script -qec "keva edit ${t.SHUT_KEY}" /dev/null`,
  ]],
  "run": [[t.READS_KEY, "keva run app/shut/ -- env"], [WHOLE_RANGE, "keva run app/ -- env"]],
  "shell": [[t.READS_KEY, `echo get ${t.SHUT_KEY} | keva shell`]],
  "lease grant": [[t.WRITES_ANY_KEY, "keva lease grant 60"]],
  "lease renew": [[t.WRITES_ANY_KEY, "keva lease renew $LEASE"]],
  "lease keep-alive": [[
    { ...t.WRITES_ANY_KEY, shows: ["keeping"] },
    "exec keva lease keep-alive $LEASE",
  ]],
  "lease show": [[t.READS_LEASE, "keva lease show $LEASE --keys"]],
  "lease list": [[t.ANYBODY, "keva lease list"]],
  "lease revoke": [[t.WRITES, "keva lease revoke $LEASE"], ...admin("lease revoke --owner all")],
  "lock": [[t.READS_AND_WRITES, "keva lock app/shut/lock -- true"]],
  "elect": [
    [t.READS_KEY, "keva elect app/shut/vote --show"],
    [t.READS_AND_WRITES, "keva elect app/shut/free me -- true"],
  ],
  "ca show": [[t.ANYBODY, "keva ca show"]],
  "ui": [[{ ...t.ANYBODY, shows: ["http://127.0.0.1"] }, "exec keva ui --no-open --port 0"]],
  "status": admin("status"),
  "doctor": admin("doctor"),
  "usage": admin("usage"),
  "member list": admin("member list"),
  "member invite": admin("member invite b"),
  "member withdraw": admin("member withdraw"),
  "member remove": admin("member remove a"),
  "member replace": admin("member replace a"),
  "member move": admin("member move a --to 127.0.0.1:1,127.0.0.1:2"),
  "drain": admin("drain a"),
  "upgrade": admin("upgrade", "upgrade finish"),
  "clock": admin("clock", "clock sync"),
  "erase-history": admin("erase-history --cluster-name keva"),
  "backup": [[t.NOBODY, intoFile("keva backup out")]],
  "token create": [[t.NOBODY, intoFile("keva token create more --out out")]],
  "token invite": admin("token invite more"),
  "token list": admin("token list"),
  "token revoke": admin("token revoke all"),
  "policy list": admin("policy list"),
  "policy add": admin("policy add p,part,app/,read"),
  "policy remove": admin("policy remove p,part,app/open/,write"),
  "policy test": admin("policy test all admin"),
  "quota set": admin("quota set app/ 1MiB"),
  "quota list": admin("quota list"),
  "quota remove": admin("quota remove app/"),
  "ca issue": admin("ca issue more"),
  "ca list": admin("ca list"),
  "ca revoke": admin("ca revoke more"),
  "ca rotate": admin("ca rotate"),
  "keys list": admin("keys list"),
  "keys reload": admin("keys reload"),
};

export type Place = { readonly directory: string; readonly endpoint: string };

export async function commandRows(place: Place): Promise<t.Row[]> {
  const names = withTokens(await buildCommandLineParser(world().context), []);
  assert.deepEqual(names.toSorted(), Object.keys(COMMANDS).sort(), "each command needs a row");
  await Deno.mkdir(`${place.directory}/work`);
  await Deno.symlink(BINARY, `${place.directory}/work/keva`);
  return Object.values(COMMANDS).flat().map(([outcomes, line]) => ({
    ...outcomes,
    name: line,
    send: (attempt) => run(line, { ...place, ...attempt }),
  }));
}

function withTokens(command: CommandUnknownOpts, path: readonly string[]): string[] {
  const own = command.options.some(({ long }) => long === "--token-file") ? [path.join(" ")] : [];
  return [...own, ...command.commands.flatMap((one) => withTokens(one, [...path, one.name()]))];
}

async function run(
  line: string,
  { directory, endpoint, caller, stored, isEnough }: Place & t.Attempt,
): Promise<t.Answer> {
  const cwd = `${directory}/work`;
  const env = {
    PATH: `${cwd}:${Deno.env.get("PATH")}`,
    HOME: cwd,
    KEVA_ENDPOINTS: endpoint,
    KEVA_CACERT: `${directory}/ca.pem`,
    KEVA_TOKEN_FILE: `${directory}/${caller}.token`,
    BEFORE: String(stored.before),
    LEASE: stored.lease,
  };
  const args = ["-c", `exec 2>&1; ${line}`];
  const options = { args, cwd, env, clearEnv: true, stdin: "null", stdout: "piped" } as const;
  const child = new Deno.Command("/bin/sh", options).spawn();
  let [text, isStopped] = ["", false];
  for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
    text += part;
    if (isStopped || !line.startsWith("exec ") || !isEnough(text)) continue;
    isStopped = true;
    child.kill();
  }
  const { success } = await child.status;
  const isRefused = /permission|may not|does not let/.test(text);
  const kind = success || isStopped ? "done" : isRefused ? "refused" : "failed";
  // Whoever has asked for the readable part need not be told.
  return { kind, text, ...!line.includes("--partial") && { isPartial: /is partial/.test(text) } };
}
