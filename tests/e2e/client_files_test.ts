/** The program of docs/client.md with credentials in files, on each runtime, with real TLS. */

import assert from "node:assert/strict";
import { bundleClient } from "../../tools/bundle.ts";
import { ROOT } from "../../tools/paths.ts";
import { withSite } from "../apps/cli/secure_site.ts";
import { codeOf } from "../embedding/support.ts";
import { areMet } from "../support/needs.ts";
import { RUNTIMES } from "../support/runtimes.ts";
import { until } from "../support/wait.ts";
import { RunningProcess } from "./support/process.ts";

/** runtimes_test.ts reports those that are missing. */
const runtimes = RUNTIMES.filter(({ needs }) => areMet(...needs));

/** It does not close the client, which must not keep the process alive. */
const WORK = `
const call = { timeoutMs: 60_000 };
try {
  for await (const { kind, value } of keva.watch({ prefix: "app/in", initial: true, ...call })) {
    if (kind === "progress") continue;
    await keva.put("app/out", "x", call);
    console.log("got", kind, new TextDecoder().decode(value), String(await keva.get("app/none", call)));
  }
} catch (error) {
  console.log("got", error.code);
}`;

Deno.test("docs/client.md: a program waits for the cluster, and outlasts its credentials", {
  sanitizeOps: false, // The process of esbuild ends a little later.
  sanitizeResources: false,
}, () =>
  withSite(async ({ directory, endpoint, keva, restart }) => {
    const cwd = `${directory}/app`;
    Deno.mkdirSync(cwd);
    const admin = async (...lines: string[]) => {
      for (const line of lines) {
        const { exit, stderr } = await keva(...line.replace("./", `${cwd}/`).split(" "));
        assert.equal(exit, 0, stderr);
      }
    };
    await admin("policy add p,shop,app/,write --force", "policy add p,shop,app/,consume");
    await admin("token create web --prefix app/ --out ./web.token");
    await admin("ca show --out ./ca.pem", "ca issue shop --out ./shop.pem");
    const printed = codeOf("docs/client.md", "ts").find((code) => code.includes("tokenFile"))!
      .replace(/\["https.*\]/, `["${endpoint}"]`).replace("keva-client", "./client.mjs") + WORK;
    Deno.writeTextFileSync(`${cwd}/client.mjs`, (await bundleClient(ROOT)).code);
    Deno.writeTextFileSync(`${cwd}/token.mjs`, printed);
    Deno.writeTextFileSync(
      `${cwd}/cert.mjs`,
      printed.replace(/tokenFile.*/, 'certFile: "shop.pem",'),
    );
    const programs: RunningProcess[] = [];
    const allSay = (text: string) =>
      until(text, () =>
        programs.every((one) => {
          assert.doesNotMatch(one.text, /Error|got (?!put|synced)/);
          return one.text.includes(text);
        }));
    try {
      await restart(() => {
        for (const file of ["token.mjs", "cert.mjs"]) {
          for (const { program, run } of runtimes) {
            const env = { KEVA_TOKEN: "overridden-by-both" };
            programs.push(new RunningProcess(program, { args: [...run, file], cwd, env }));
          }
        }
        return allSay("waiting for Keva: no node answers");
      });
      await allSay("got synced");
      await admin("token create web-2 --prefix app/ --out ./web.token", "token revoke web");
      await admin("ca rotate", "ca show --out ./ca.pem", "ca issue shop --out ./shop.pem");
      await admin("ca rotate --finish");
      // Only new connections show that the programs have read the new files.
      await restart();
      await admin("put app/in 1");
      await allSay("got put 1");
      for (const file of ["ca.pem", "shop.pem"]) Deno.truncateSync(`${cwd}/${file}`, 300);
      await restart();
      await admin("put app/in 2");
      await allSay("got put 2");
      await admin("token revoke web-2", "ca revoke shop");
      for (const [at, program] of programs.entries()) {
        assert.equal((await program.end()).code, 0, program.text);
        assert.deepEqual(program.lines.filter((line) => line.startsWith("got")), [
          ...["got synced  null", "got put 1 null", "got put 2 null"],
          at < runtimes.length ? "got unauthenticated" : "got tlsFailed",
        ]);
      }
    } finally {
      await Promise.all(programs.map((program) => program.kill()));
    }
  }));
