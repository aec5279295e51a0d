/** `keva history`, `diff` and `revert`, and the commands that print how to undo them. */

import assert from "node:assert/strict";
import { concat, utf8 } from "../../../../src/base/mod.ts";
import { quotaBytesOf } from "../../../../src/model/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import type { Fetch, KevaClient } from "../../../../src/mod.ts";
import { clientOf, textOf } from "../../../client/real_client.ts";
import { until } from "../../../support/wait.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { type Transcript, world } from "../fake_context.ts";
import { untilRegistered } from "../backup_on_disk.ts";
import { withCluster } from "../machines.ts";
import { BACKUPS, SimCluster } from "../../../support/sim_cluster.ts";
import { SimDisk } from "../../../support/sim_disk.ts";

type Options = {
  readonly disk?: SimDisk;
  readonly stdin?: string | Uint8Array;
  /** Answers the questions. With it, there is a terminal. */
  readonly answer?: (prompt: string) => string | Promise<string>;
  readonly intercept?: (url: string) => Response | undefined | Promise<undefined>;
};
type Keva = (line: string, options?: Options) => Promise<Transcript>;

function withKeva(test: (keva: Keva, client: KevaClient) => Promise<void>): Promise<void> {
  return withCluster((cluster) =>
    test(async (line, { stdin = "", answer, intercept, disk } = {}) => {
      const fetch: Fetch = async (url, init) =>
        await intercept?.(String(url)) ?? await cluster.node("n1").fetch(url, init);
      const [name = "", ...rest] = line.split(" ").map((word) => word === '""' ? "" : word);
      const given = world({
        ...disk && { disk },
        args: name === "quota"
          ? [name, ...rest, "--endpoints", "n1:2"]
          : [name, "--endpoints", "n1:2", ...rest],
        stdin: answer ? "terminal" : typeof stdin === "string" ? utf8(stdin) : stdin,
        overrides: { fetch, ...answer && { readLine: async ({ prompt }) => await answer(prompt) } },
      });
      for (const output of [given.context.stdout, given.context.stderr]) {
        Object.assign(output, { isTerminal: answer !== undefined });
      }
      return { exit: await run(given.context), stdout: given.stdout(), stderr: given.stderr() };
    }, clientOf(cluster))
  );
}

async function itemsOf(client: KevaClient): Promise<string> {
  const items = await Array.fromAsync(client.list({ values: true }));
  return items.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`).join(" ");
}

function problem(status: number, code: string, detail = "Refused."): Response {
  const headers = { "Content-Type": "application/problem+json" };
  return Response.json({ code, detail, effect: "none" }, { status, headers });
}

/** The command that a message ends with. */
function commandIn({ stderr }: Transcript): string {
  return /: keva (revert .*)\n$/.exec(stderr)?.[1] ?? assert.fail(stderr);
}

Deno.test("history and diff escape what could control a terminal", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("app/a\n", Uint8Array.of(0xff, 0x1b));
    const later = await client.put("app/a\n", "two\nlines");
    const { stdout } = await keva("history app/");
    const times = / \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\+0[12]:00 /g;
    assert.equal(
      stdout.replace(times, " TIME "),
      `${later.revision} TIME - put $'app/a\\n' two\\nlines\n${revision} TIME - put $'app/a\\n' \\xff\\x1b\n`,
    );
    assert.equal(
      (await keva(`diff app/ --since ${revision}`)).stdout,
      "- $'app/a\\n' \\xff\\x1b\n+ $'app/a\\n' two\\nlines\n",
    );
  }));

Deno.test("diff shows only the changed lines of a longer text", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("a", "1\n2\n3\n4\n5\n6\n");
    await client.put("a", "1\n2\n3\n4\n5\r\n6\x1b\n");
    const lines = ["… 2 unchanged lines", "  3", "  4", "- 5", "- 6", "+ 5\\r", "+ 6\\x1b"];
    assert.equal(
      (await keva(`diff a --since ${revision}`)).stdout,
      `~ a\n${lines.map((line) => `    ${line}\n`).join("")}`,
    );
  }));

Deno.test("the history of a key ends with the item from before it", () =>
  withKeva(async (keva, client) => {
    await client.put("a", "erased");
    const { revision } = await client.put("a", "old");
    await client.eraseHistory();
    await until(
      "the erasure",
      () => client.revision({ at: revision - 1 }).then(() => false, () => true),
    );
    await client.delete("a");
    const { stdout } = await keva("history a");
    assert.match(stdout, RegExp(`^\\d+ \\S+ - delete a\\n${revision} - - put a old\\n$`));
    const refused = await keva(`revert a --to ${revision - 1} --yes`);
    assert.match(refused.stderr, /history of n1 reaches back to revision \d+ .*keva backup print/s);
    await client.put("a", "new");
    assert.equal((await keva(`get a --revision ${revision}`)).stdout, "old");
    assert.match(
      (await keva(`revert a --to ${revision} --yes --values`)).stdout,
      /^- a new\n\+ a old\nReverted/,
    );
  }));

Deno.test("revert asks, and fails if a key changes before the answer", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("app/a", "1");
    await client.put("app/a", "2");
    const line = `revert app/ --to ${revision}`;
    assert.equal((await keva(line)).exit, 2);
    const declined = await keva(line, { answer: () => "" });
    assert.deepEqual([declined.exit, declined.stdout], [1, "- app/a 2\n+ app/a 1\n"]);
    const late = await keva(line, { answer: () => client.put("app/a", "3").then(() => "y") });
    assert.match(late.stderr, /app\/a has changed since revision \d+\.\n.*nothing was changed/);
    assert.ok(late.stderr.includes(`later changes too: keva ${line}`), late.stderr);
    assert.equal(await itemsOf(client), "app/a=3");
    const done = await keva(line, { answer: () => "yes" });
    assert.equal(await itemsOf(client), "app/a=1");
    await keva(`${commandIn(done)} --yes`);
    assert.equal(await itemsOf(client), "app/a=3");
  }));

Deno.test("a revert does not call an ended lease that of a running program", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("a", "permanent");
    const { id: lease } = await client.grantLease(600_000);
    const leased = await client.put("a", "leased", { lease });
    await client.revokeLease(lease);
    await client.put("a", "later");
    const { stderr } = await keva(`revert a --to ${revision} --from ${leased.revision} --yes`);
    assert.match(stderr, /has changed since .*\n.*\n.*later changes too: keva revert a --to \d+ /);
  }));

Deno.test("the undo of a revert or an import takes keys out of the lease that it gave them", () =>
  withKeva(async (keva, client) => {
    const { id: lease } = await client.grantLease(600_000);
    await client.put("app/a", "leased", { lease });
    const { revision } = await client.put("app/b", "leased", { lease });
    const { stdout: stdin } = await keva("list app/ --values --json");
    await client.put("app/a", "permanent");
    await client.delete("app/b");
    const { stdout: wanted } = await keva("export app/");
    for (const command of [`revert app/ --to ${revision} --yes`, "import"]) {
      const undo = commandIn(await keva(command, { stdin }));
      assert.equal((await client.get("app/b"))?.lease, lease);
      const careful = await keva(`${undo.replace(" --leased", "")} --yes`);
      assert.match(careful.stdout, /^= app\/a .*--leased reverts it too\n= app\/b /);
      const { stdout, stderr } = await keva(`${undo} --yes`);
      assert.match(stdout, /Reverted 2 keys/);
      assert.doesNotMatch(stderr, /--leased/);
      assert.deepEqual(
        [(await client.get("app/a"))?.lease, await client.get("app/b")],
        [undefined, null],
      );
      assert.equal((await keva("export app/")).stdout, wanted);
      assert.equal(
        (await keva(`${undo} --dry-run`)).stdout,
        "These keys have been reverted already.\n",
      );
    }
  }));

Deno.test("a revert in parts writes nothing if a key has changed and changed back since", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      for (const key of "abcde") await client.put(`app/${key}`, key);
      const undo = commandIn(await keva("delete --prefix app/")).replace(" --conflicts skip", "");
      await client.put("app/e", "for a moment");
      await client.delete("app/e");
      for (const flag of ["--dry-run", "--yes"]) {
        const { stderr } = await keva(`${undo} ${flag}`);
        assert.match(stderr, /app\/e has changed since .*\n.*nothing was changed/);
      }
      assert.equal(await client.get("app/a"), null);
    })));

Deno.test("an import that fails half way says how to undo what it has stored", () =>
  withKeva(async (keva, client) => {
    await client.put("app/a", "right");
    const failed = await keva("import", { stdin: '{"key":"app/a","value":"wrong"}\n{"kye":1}\n' });
    assert.equal(failed.exit, 1);
    await keva(`${commandIn(failed)} --yes`);
    assert.equal((await keva("get app/a")).stdout.trim(), "right");
  }));

Deno.test("an import that is interrupted while it waits for input says how to undo it", () =>
  withCluster(async (cluster) => {
    const client = clientOf(cluster);
    async function* chunks() {
      yield utf8('{"key":"app/a","value":"wrong"}\n'.padEnd(100_000, "\n"));
      await new Promise(() => {});
    }
    const fetch: Fetch = (url, init) => cluster.node("n1").fetch(url, init);
    const given = world({ args: ["import", "--endpoints", "n1:2"], overrides: { fetch } });
    Object.assign(given.context.stdin, { chunks });
    const running = run(given.context);
    await until("the item is stored", async () => await client.get("app/a") !== null);
    given.raise("SIGINT");
    assert.equal(await running, 1);
    assert.match(given.stderr(), /interrupted; .*\n.*to undo revision \d+: keva revert app\/ /);
  }));

Deno.test("a revert fails if an item that it has shown ends before the answer", () =>
  withKeva(async (keva, client) => {
    const { id: lease } = await client.grantLease(600_000);
    await client.put("app/a", "right");
    const { revision } = await client.put("app/b", "right", { lease });
    for (const key of ["app/a", "app/b"]) await client.put(key, "wrong");
    const answer = () => client.revokeLease(lease).then(() => "y");
    const { exit, stdout, stderr } = await keva(`revert app/ --to ${revision}`, { answer });
    assert.match(stdout, /\+ app\/b right .*\nReverted 1 key/);
    assert.match(stderr, /^to undo .*\nkeva: not reverted, because .*: 1 key; /);
    assert.equal(exit, 1);
  }));

/** Stores 70 keys, which take two transactions of a revert, and deletes them. Returns the undo. */
async function deleteMany(keva: Keva, client: KevaClient): Promise<string> {
  const then = Array.from(
    { length: 70 },
    (_, at) => ({ op: "put", key: `app/${at}`, value: "old" } as const),
  );
  await client.txn({ then });
  return commandIn(await keva("delete --prefix app/"));
}

async function countOf(client: KevaClient): Promise<number> {
  return (await itemsOf(client)).match(/=old/g)?.length ?? 0;
}

function failingSecondPart(): (url: string) => Response | undefined {
  let parts = 0;
  return (url) => url.includes("/txn") && ++parts > 1 ? problem(418, "teapot") : undefined;
}

Deno.test("a revert in parts says so, and can be continued after a failure", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      const undo = await deleteMany(keva, client);
      const stopped = await keva(`${undo} --yes`, { intercept: failingSecondPart() });
      assert.match(stopped.stdout, /Revert 70 keys .* in several transactions/);
      assert.doesNotMatch(stopped.stderr, /keva import/);
      assert.deepEqual([stopped.exit, await countOf(client)], [1, 64]);
      const rest = await keva(`${commandIn(stopped)} --yes`);
      assert.match(rest.stdout, /Reverted 6 keys at revision \d+\./);
      assert.equal(await countOf(client), 70);
    })));

Deno.test("a revert in parts does not begin if a later change is in its way", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      for (const key of "abcde") await client.put(`app/${key}`, key);
      const undo = commandIn(await keva("delete --prefix app/")).replace(" --conflicts skip", "");
      assert.match(undo, / --endpoints n1:2$/);
      await client.put("app/e", "later");
      assert.match(
        (await keva(`${undo} --yes`)).stderr,
        /app\/e has changed .*\n.*nothing was changed/,
      );
      assert.equal(await itemsOf(client), "app/e=later");
    })));

Deno.test("without a job, the undo of an import says so if others have written meanwhile", () =>
  withKeva(async (keva, client) => {
    const stdin = '{"key":"a","value":"1"}\n{"key":"b","value":"1"}\n';
    const intercept = (url: string) =>
      url.includes("/room")
        ? Response.json({}, { status: 403 })
        : url.includes("/key/b")
        ? client.put("other", "1").then(() => undefined)
        : undefined;
    const { stderr } = await keva("import --parallel 1", { stdin, intercept });
    assert.match(stderr, /^to undo revisions \d+ to \d+, including what others changed/);
  }));

Deno.test("a deletion that cannot plan its undo on a node that is too old changes nothing", () =>
  withKeva(async (keva, client) => {
    await client.put("app/a", "1");
    const intercept = (url: string) =>
      url.includes("/room") ? problem(404, "routeUnknown") : undefined;
    assert.match((await keva("delete --prefix app/", { intercept })).stderr, /may be too old/);
    assert.equal(await itemsOf(client), "app/a=1");
  }));

Deno.test("an import leaves out expired items, and their keys alone", () =>
  withKeva(async (keva, client) => {
    await client.put("a", "live");
    const stdin = ["a", "b"].map((key) => `{"key":"${key}","value":"1","expiresMs":1}\n`).join("");
    assert.match((await keva("import --dry-run", { stdin })).stdout, /^0 added, 0 changed, 0 del/);
    const { stdout, stderr } = await keva("import", { stdin });
    assert.deepEqual([stdout, await itemsOf(client)], ["stored 0 items\n", "a=live"]);
    assert.match(stderr, /left out, because expired: 2 items/);
  }));

Deno.test("the dry run of an import compares and shows lifetimes and leases", () =>
  withKeva(async (keva, client) => {
    const expiresMs = Date.UTC(2200, 0);
    const { id: lease } = await client.grantLease(600_000);
    const lives = { a: {}, b: { expiresMs }, c: { lease } };
    for (const [key, life] of Object.entries(lives)) {
      await client.put(key, "1", { ...life, contentType: "a/b" });
    }
    const stdin = ["a", "b", "c", "d"]
      .map((key) => JSON.stringify({ key, value: "1", contentType: "a/b", expiresMs })).join("\n");
    const end = "until 2200-01-01T00:00:00.000Z, without a lease";
    assert.deepEqual(
      (await keva("import --dry-run --values", { stdin })).stdout.match(/^[+\d].*/gm),
      [
        `+ a 1 (as a/b, ${end})`,
        `+ d 1 (${end})`,
        "1 added, 1 changed, 0 deleted, 1 unchanged (dry run; nothing was stored)",
      ],
    );
  }));

Deno.test("the commands that delete and import print undo exactly their changes", () =>
  withKeva(async (keva, client) => {
    for (const key of ["app/a", "apple", "-x"]) await client.put(key, "1");
    const before = await itemsOf(client);
    assert.equal(
      (await keva("delete --raw-prefix app --dry-run")).stdout,
      "- app/a\n- apple\nwould delete 2 items (dry run; nothing was deleted)\n",
    );
    const items = '{"key":"app/a","value":"2"}\n{"key":"app/b/c","value":"2"}\n';
    const runs = [
      ["delete --raw-prefix app", ""],
      ['delete --prefix "" --all', ""],
      ["delete --raw-prefix -- -", ""],
      ["import --prefix app/ --format env --prune", "B=2\n"],
      ["import", items],
    ] as const;
    for (const [line, stdin] of runs) {
      const undo = commandIn(await keva(line, { stdin }));
      assert.notEqual(await itemsOf(client), before);
      await client.put("app/later", "stays");
      assert.equal((await keva(undo.replace("revert", "revert --yes"))).exit, 0, undo);
      assert.ok((await client.delete("app/later")).existed);
      assert.equal(await itemsOf(client), before, line);
    }
  }));

Deno.test("get, list, export and watch take an age", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("a", "1");
    assert.equal((await keva("get a --revision 0s")).stdout, "1");
    assert.match((await keva("get a --revision 1h")).stderr, /does not exist at that time/);
    assert.equal((await keva("list --revision 1h")).stdout, "");
    await client.delete("a");
    assert.match((await keva(`export --revision ${revision}`)).stdout, /^{"key":"a","value":"1"/);
    for await (const event of client.watch({ from: { ageMs: 3_600_000 } })) {
      assert.deepEqual([event.kind, event.revision], ["put", revision]);
      break;
    }
  }));

Deno.test("the printed undo lists and keeps later writes, which can be overwritten on request", () =>
  withKeva(async (keva, client) => {
    for (const key of "abcd") await client.put(`app/${key}`, "old");
    const undo = commandIn(await keva("delete --prefix app/"));
    const { id: lease } = await client.grantLease(600_000);
    await client.put("app/a", "registered", { lease });
    await client.put("app/e", "new");
    const { exit, stdout } = await keva(undo, {
      answer: () => client.put("app/b", "late").then(() => "y"),
    });
    assert.match(stdout, /^= app\/a .*changed again.*Skipped 2 keys.*Reverted 2 keys/s);
    assert.deepEqual(
      [exit, await itemsOf(client)],
      [0, "app/a=registered app/b=late app/c=old app/d=old app/e=new"],
    );
    const overwrite = `${undo.replace("skip", "overwrite")} --yes --values`;
    assert.match(
      (await keva(overwrite)).stdout,
      /^= app\/a .*lease.*\n- app\/b late\n\+ app\/b old\nSkipped 1 /,
    );
    assert.match(await itemsOf(client), /^app\/a=registered app\/b=old /);
    await keva(`${overwrite} --leased`);
    assert.equal(await itemsOf(client), "app/a=old app/b=old app/c=old app/d=old app/e=new");
  }));

Deno.test("a revert in parts shows its progress on a terminal", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      const { stderr } = await keva(await deleteMany(keva, client), { answer: () => "y" });
      assert.match(stderr, /reverted 64 items\r.*\[Kto undo /s);
    })));

Deno.test("a revert that overwrites is not sent again after its answer was lost", () =>
  withKeva(async (keva, client) => {
    const { revision } = await client.put("a", "old");
    await client.put("a", "wrong");
    let sent = 0;
    const intercept = (url: string) =>
      url.includes("overwrite") && sent++ === 0
        ? Promise.reject(new TypeError("connection reset"))
        : undefined;
    const { stderr } = await keva(`revert a --to ${revision} --conflicts overwrite -y`, {
      intercept,
    });
    assert.equal(sent, 1);
    assert.match(stderr, /some keys may be reverted; to go on: /);
  }));

function linesOf(keys: Iterable<string>, more = {}): string {
  return Array.from(keys, (key) => JSON.stringify({ key: `app/${key}`, value: "wrong", ...more }))
    .join("\n");
}

for (const historyBlockBytes of [1, 65_536]) {
  Deno.test(`the undo of an import keeps what others wrote during it, in blocks of ${historyBlockBytes}`, () =>
    withLimits(
      { historyBlockBytes, historyIndexFanout: 2 },
      () =>
        withKeva(async (keva, client) => {
          for (const key of "abcd") await client.put(`app/${key}`, "old");
          const intercept = async (url: string) => {
            if (!/key\/app(\/|%2F)c/.test(url)) return undefined;
            for (const key of "adx") await client.put(`app/${key}`, "other");
          };
          const imported = await keva("import --parallel 1", {
            stdin: linesOf("abcdeb"),
            intercept,
          });
          assert.match((await keva("history app/e")).stdout, / - put app\/e wrong/);
          const { stdout } = await keva(`${commandIn(imported)} --yes`);
          assert.match(stdout, /^= app\/a .*Skipped 1 key.*Reverted 4 keys/s);
          assert.equal(
            await itemsOf(client),
            "app/a=other app/b=old app/c=old app/d=other app/x=other",
          );
        }),
    ));
}

Deno.test("an import whose only write is in doubt prints an undo that keeps later writes", () =>
  withKeva(async (keva, client) => {
    const intercept = (url: string) =>
      url.includes("/key/") ? Promise.reject(new TypeError("connection reset")) : undefined;
    const undo = commandIn(await keva("import --timeout 1", { stdin: linesOf("a"), intercept }));
    await client.put("app/b", "other");
    await client.put("app/a", "late", { asJob: /--job (\w+)/.exec(undo)?.[1] });
    await keva(`${undo} --yes`);
    assert.equal(await itemsOf(client), "app/b=other");
  }));

Deno.test("an import of items that expire spares leased keys", () =>
  withKeva(async (keva, client) => {
    await client.put("app/a", "up", { lease: (await client.grantLease(600_000)).id });
    const { stdout } = await keva("import", { stdin: linesOf("ab", { expiresMs: 4e12 }) });
    assert.deepEqual([stdout, (await client.get("app/a"))?.text()], ["stored 1 item\n", "up"]);
  }));

/** Replaces app/a by an item that has expired, and returns the command that undoes this. */
async function expireByMistake(client: KevaClient): Promise<string> {
  await client.put("app/a", "old");
  const { revision } = await client.put("app/a", "wrong", { expiresMs: 1 });
  return `revert app/ --to ${revision - 1} --from ${revision} --conflicts skip --yes`;
}

Deno.test("the undo of an item that has expired keeps later writes", () =>
  withKeva(async (keva, client) => {
    const undo = await expireByMistake(client);
    await until("the expiry", async () => await itemsOf(client) === "");
    await client.put("app/c", "other");
    await keva(undo);
    assert.equal(await itemsOf(client), "app/a=old app/c=other");
  }));

Deno.test("diff and revert take a prefix from a backup, and leave running programs alone", () =>
  withKeva(async (keva, client) => {
    const [{ id: lease }, { id: ended }] = [
      await client.grantLease(600_000),
      await client.grantLease(600_000),
    ];
    for (const key of ["app/a", "app/b", "app/same", "other"]) await client.put(key, "old");
    await client.put("app/gone", "old", { lease: ended });
    await client.put("app/held", "old", { lease });
    await client.put("app/ttl", "old", { expiresMs: 4e12 });
    const stdin = concat(
      await Array.fromAsync((await client.backup()).chunks, (one) => one.slice()),
    );
    await client.revokeLease(ended);
    await client.delete("app/a");
    for (const key of ["app/b", "app/held", "app/new", "app/ttl", "other"]) {
      await client.put(key, "new");
    }
    await client.put("app/up", "new", { lease });
    const wrong = await itemsOf(client);
    assert.equal(
      (await keva("diff app/b --backup -", { stdin })).stdout,
      "- app/b old\n+ app/b new\n",
    );
    const done = await keva("revert app/ --backup - --yes", { stdin });
    assert.match(done.stdout, /= app\/gone .*= app\/up .*Reverted 5 keys at revision \d+\./s);
    assert.equal(
      await itemsOf(client),
      "app/a=old app/b=old app/held=old app/same=old app/ttl=old app/up=new other=new",
    );
    assert.deepEqual(
      [(await client.get("app/held"))?.lease, (await client.get("app/ttl"))?.expiresMs],
      [lease, 4e12],
    );
    assert.match(
      (await keva("revert app/ --backup - --yes", { stdin })).stdout,
      /nothing to revert/,
    );
    await keva(`${commandIn(done)} --yes`);
    assert.equal(await itemsOf(client), wrong);
    for (
      const [rule, items] of [
        ["fail", /^app.b=fail/],
        ["skip", /^app.a=old app.b=skip/],
        ["overwrite", /b=old/],
      ] as const
    ) {
      const intercept = async (url: string) =>
        void (/txn|key\//.test(url) && await client.put("app/b", rule));
      await keva(`revert app/ --backup - --yes --conflicts ${rule}`, { stdin, intercept });
      assert.match(await itemsOf(client), items);
    }
  }));

Deno.test("a revert from a backup has one revision, if a transaction can hold it", () =>
  withKeva(async (keva, client) => {
    const stdin = Array.from({ length: 200 }, (_, at) => `A${at}=old\n`).join("");
    await keva("import --prefix app/ --format env", { stdin });
    const saved = await Array.fromAsync((await client.backup()).chunks, (one) => one.slice());
    await keva("delete --prefix app/");
    const { stdout } = await keva("revert app/ --backup - --yes", { stdin: concat(saved) });
    assert.match(stdout, /Reverted 200 keys at revision \d+\.\n/);
    const { stderr } = await keva("revert gone/ --backup - --yes", { stdin: concat(saved) });
    assert.match(
      stderr,
      /under gone\/, now or at revision \d+; check the name, or go further back/,
    );
  }));

Deno.test("with a small history, commands warn and print no undo that would fail", () =>
  withKeva(async (keva, client) => {
    const intercept = (url: string) =>
      url.includes("/room")
        ? Response.json({ oldestRevision: 0, limitBytes: 300, freeBytes: 0 })
        : undefined;
    for (const key of "abc") await client.put(`app/${key}`, "old");
    const warning = /only a backup .* storage.history_bytes\n$/;
    assert.equal((await keva("delete --raw-prefix app/a --dry-run", { intercept })).stderr, "");
    for (
      const line of ["delete --prefix app/ --dry-run", "import --dry-run", "delete --prefix app/"]
    ) {
      assert.match((await keva(line, { intercept, stdin: linesOf("abc") })).stderr, warning);
    }
  }));

Deno.test("a revert in parts needs no history once it has begun, and waits for a full disk", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      const undo = await deleteMany(keva, client);
      let writes = 0;
      const intercept = (url: string) =>
        /txn|revert/.test(url) && ++writes === 2
          ? problem(507, "diskFull")
          : writes > 1 && url.includes("/history")
          ? problem(410, "revisionCompacted")
          : undefined;
      await keva(`${undo} --yes`, { intercept });
      assert.equal(await countOf(client), 70);
    })));

Deno.test("a revert in parts does not begin if its result exceeds a quota", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      const undo = await deleteMany(keva, client);
      const usedBytes = 70 * quotaBytesOf(utf8("app/10"), { bytes: 3, contentType: "" });
      await client.setQuota("app/", Math.floor(0.95 * usedBytes));
      assert.match(
        (await keva(`${undo} --yes`)).stderr,
        /exceeds a quota .*\n.*nothing was changed/,
      );
      assert.equal(await countOf(client), 0);
    })));

Deno.test("the dry run of a revert fails if its result exceeds a quota", () =>
  withKeva(async (keva, client) => {
    const undo = await deleteMany(keva, client);
    await client.setQuota("app/", 1_000);
    const { exit, stderr } = await keva(`${undo} --dry-run`);
    assert.equal(exit, 1);
    assert.match(stderr, /^keva: the result exceeds a quota/);
  }));

Deno.test("a key that has changed again does not hide that a revert exceeds a quota", () =>
  withKeva(async (keva, client) => {
    const { revision: since } = await client.put("q/a", "v".repeat(5_000));
    const { revision: until } = await client.put("q/a", "wrong");
    await client.put("q/a", "later");
    await client.setQuota("q/", 1_000);
    const line = `revert q/ --to ${since} --from ${until} --conflicts overwrite --dry-run`;
    assert.match((await keva(line)).stderr, /^keva: the result exceeds a quota/);
  }));

Deno.test("the dry run of items counts on no room that a later line makes", () =>
  withKeva(async (keva, client) => {
    await client.put("q/b", "v".repeat(2_000));
    await client.setQuota("q/", 3_000);
    const stdin = [{ key: "q/a", value: "v".repeat(2_000) }, { key: "q/b", value: "v" }]
      .map((item) => JSON.stringify(item)).join("\n");
    const reversed = { stdin: stdin.split("\n").reverse().join("\n") };
    assert.equal((await keva("import --encoding text --dry-run", reversed)).exit, 0);
    for (const flag of ["--dry-run", "--parallel 1"]) {
      assert.match((await keva(`import --encoding text ${flag}`, { stdin })).stderr, /quota/);
    }
  }));

Deno.test("a revert in parts completes if its result fits the quota", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      assert.equal((await keva("quota set q/ 1500KiB")).exit, 0);
      for (const key of "ab") await client.put(`q/a/${key}`, "v".repeat(500_000));
      const revision = await client.revision();
      await keva("delete --prefix q/");
      for (const key of "ab") await client.put(`q/z/${key}`, "v".repeat(500_000));
      assert.match((await keva(`revert q/ --to ${revision} --yes`)).stdout, /Reverted 4 keys/);
    })));

Deno.test("a key that was written and deleted after a wrong item has expired stays deleted", () =>
  withKeva(async (keva, client) => {
    const undo = await expireByMistake(client);
    await client.put("app/a", "later");
    await client.delete("app/a");
    assert.match((await keva(undo)).stdout, /Skipped 1 key/);
  }));

Deno.test("a delete whose answer is lost prints its undo", () =>
  withKeva(async (keva) => {
    const intercept = (url: string) =>
      url.includes("/txn") ? Promise.reject(new TypeError("connection reset")) : undefined;
    const { stderr } = await keva("delete --prefix app/ --timeout 1", { intercept });
    assert.match(stderr, /to undo what it may have written: keva revert app\/ --to \d+ --job /);
  }));

Deno.test("printed undo commands take back several mistakes, also a repeated one", () =>
  withKeva(async (keva, client) => {
    for (const key of "ab") await client.put(`app/${key}`, "old");
    const undos = [commandIn(await keva("delete --prefix app/"))];
    for (const value of ["bad", "bad", "worse"]) {
      undos.unshift(commandIn(await keva("import", { stdin: linesOf("ab", { value }) })));
    }
    await client.put("app/b", "later");
    for (const undo of undos) await keva(`${undo} --yes`);
    assert.equal(await itemsOf(client), "app/a=old app/b=later");
  }));

Deno.test("a revert from backups keeps later writes, but not a repetition of the mistake", () =>
  withKeva(async (keva, client) => {
    const disk = new SimDisk();
    const backup = {
      everyMs: 1e9,
      keep: { allMs: 1e9, daysMs: 0, monthsMs: 0 },
      isContinuous: true,
    };
    const saved = await SimCluster.started({ nodes: 1, backup, backupDisk: disk });
    await saved.clock.advance(10_000);
    const revisions = [];
    for (const value of ["good", "bad"]) {
      for (const key of "ab") await saved.put("n1", `app/${key}`, value);
      revisions.push(saved.node("n1").state.applied);
    }
    await saved.stop("n1");
    while ((await client.put("app/c", "later")).revision < revisions[1]!);
    await client.put("app/a", "bad", { contentType: "" });
    await client.put("app/b", "later");
    const line = `revert app/ --backup ${BACKUPS} --to ${revisions[0]} --from ${
      revisions[1]
    } --conflicts skip --yes`;
    const ofOther = /--cluster-id \w+/.exec((await keva(line, { disk })).stderr)?.[0];
    await keva(`${line} ${ofOther}`, { disk });
    assert.equal(await itemsOf(client), "app/a=good app/b=later app/c=later");
    const late = await keva(
      `revert app/ --backup ${BACKUPS} --to ${revisions[0]} --from 2020-01-01T01:00Z --yes`,
      { disk },
    );
    assert.match(late.stderr, /give such a revision with --from/);
  }));

for (const quota of ["q/", "q/in_"]) {
  Deno.test(`an import that prunes completes if it fits the quota of ${quota}, or changes nothing`, () =>
    withKeva(async (keva, client) => {
      await keva(`quota set ${quota} 300KiB --raw-prefix`);
      const exitOf = async (name: string, length: number) => {
        const stdin = Array.from({ length }, (_, at) => `in_${name}${at}=${"v".repeat(600)}\n`)
          .join("");
        return (await keva("import --format env --prefix q/ --prune", { stdin })).exit;
      };
      assert.deepEqual([await exitOf("a", 900), await itemsOf(client)], [1, ""]);
      assert.deepEqual(
        [await exitOf("a", 300), await exitOf("b", 430), await exitOf("c", 900)],
        [0, 0, 1],
      );
      assert.equal((await itemsOf(client)).match(/q.in_b/g)?.length, 430);
      const stdin = `in_long=${"v".repeat(50_000)}`;
      assert.match(
        (await keva("import --format env --prefix q/ --dry-run", { stdin })).stderr,
        /exceeds the quota (of q.in_ )?by/,
      );
    }));
}

Deno.test("an empty diff of one key mentions --prefix", () =>
  withKeva(async (keva, client) => {
    await client.put("app/a", "new");
    assert.match((await keva("diff app --since 1h")).stderr, /add --prefix/);
  }));

Deno.test("a revert that stops half way saves the rest if the history has lost it", () =>
  withLimits({ revertKeysMax: 2 }, () =>
    withKeva(async (keva, client) => {
      const [undo, disk, fail] = [
        await deleteMany(keva, client),
        new SimDisk(),
        failingSecondPart(),
      ];
      const intercept = (url: string) =>
        url.includes("/room") ? Response.json({ oldestRevision: 1e9 }) : fail(url);
      const { exit, stderr } = await keva(`${undo} --yes`, { intercept, disk });
      assert.deepEqual([exit, await countOf(client)], [1, 64]);
      await keva(/keva (import \S+)/.exec(stderr)?.[1] ?? assert.fail(stderr), { disk });
      assert.equal(await countOf(client), 70);
    })));

Deno.test("a revert takes the backup of another cluster only if that is named", () =>
  withKeva(async (keva, client) => {
    await client.put("app/a", "old");
    await untilRegistered(client);
    const { chunks, origin = "" } = await client.backup();
    const stdin = concat(await Array.fromAsync(chunks, (one) => one.slice()));
    await client.put("app/a", "new");
    const intercept = (url: string) =>
      url.endsWith("/members/endpoints") ? Response.json({ origin: "other" }) : undefined;
    const revert = (flags: string) =>
      keva(`revert app/ --backup - --yes${flags}`, { stdin, intercept });
    const flag = ` --cluster-id ${origin.slice(0, 8)}`;
    assert.ok((await revert("")).stderr.endsWith(`if you mean that, add${flag}\n`));
    assert.match((await revert(" --cluster-id 00000000")).stderr, /not of that cluster/);
    assert.equal(await itemsOf(client), "app/a=new");
    await revert(flag);
    assert.equal(await itemsOf(client), "app/a=old");
  }));
