/** Commands whose caller may see nothing or only a part of a prefix. */

import assert from "node:assert/strict";
import { withLimits } from "../../../support/with_limits.ts";
import type { Transcript } from "../fake_context.ts";
import { withSite } from "../secure_site.ts";

type Keva = (line: string) => Promise<Transcript>;

type Setting = {
  /** In a line, `@` stands for the directory of the files. */
  readonly admin: (line: string) => Promise<string>;
  readonly job: Keva;
  readonly write: (name: string, text: string) => void;
  readonly read: (name: string) => string;
};

const ITEMS = "app/open/a old\napp/secret old\n";

/** `rules` are those of the job, each as `PREFIX,ACTION`. */
function test(name: string, rules: string, body: (setting: Setting) => Promise<void>): void {
  Deno.test(
    name,
    { sanitizeOps: false, sanitizeResources: false },
    () =>
      withSite(async ({ keva, directory, read }) => {
        const run: Keva = (line) =>
          keva(
            ...line.split(" ").map((word) => word.replace('""', "").replace("@", `${directory}/`)),
          );
        const admin = async (line: string) => {
          const { exit, stdout, stderr } = await run(line);
          assert.equal(exit, 0, stderr);
          return stdout;
        };
        await admin("token create job --out @job.token");
        for (const rule of rules.split(" ")) await admin(`policy add p,job,${rule} --raw-prefix`);
        for (const line of ITEMS.trim().split("\n")) await admin(`put ${line}`);
        const write = (name: string, text: string) =>
          Deno.writeTextFileSync(`${directory}/${name}`, text);
        const job: Keva = (line) =>
          run(line.includes("--token-file") ? line : `${line} --token-file @job.token`);
        await body({ admin, job, read, write });
      }),
  );
}

function undoIn({ stderr }: Transcript): string | undefined {
  return /: keva (revert .*)\n$/.exec(stderr)?.[1];
}

test(
  "commands that show say once that they are partial",
  "app/open/,read",
  async ({ admin, job }) => {
    for (const line of ["list app/", "get --prefix app/", "history app/", "diff app/ --since 1h"]) {
      const { exit, stdout, stderr } = await job(line);
      assert.deepEqual(
        [exit, /open\/a/.test(stdout), /secret/.test(stdout)],
        [0, true, false],
        line,
      );
      assert.equal(stderr.match(/is partial/g)?.length, 1, line);
      assert.doesNotMatch((await job(line.replace("app/", "app/open/"))).stderr, /partial/);
    }
    const lease = (await admin("lease grant 600")).trim();
    for (const key of ["app/open/b", "app/b"]) await admin(`put ${key} up --lease ${lease}`);
    assert.match((await job(`lease show ${lease} --keys`)).stderr, /is partial/);
  },
);

test(
  "commands that copy or replace a prefix fail if a part is hidden",
  "app/open/,read app/open/,watch app/,write",
  async ({ admin, job, read, write }) => {
    await admin("backup @backup.snap");
    write("good", "good");
    write("app.json", '{"open": {"a": "new"}}');
    write("secret.env", "secret=new");
    for (
      const line of [
        "export app/ --file @good",
        "export other/ --file @good --partial",
        "export app/ --format json --revision now --file @good",
        "import @app.json --prefix app/ --prune",
        "import @secret.env --prefix app/ --dry-run",
        "delete --prefix app/ --dry-run",
        "revert app/ --to 1h --dry-run",
        "revert app/ --to 1h --yes",
        "diff app/ --backup @backup.snap",
      ]
    ) {
      const { exit, stdout, stderr } = await job(line);
      assert.deepEqual([exit, stdout], [1, ""], line);
      assert.match(stderr, /may not|permission/, line);
    }
    assert.deepEqual([read("good"), await admin("list --values")], ["good", ITEMS]);
    assert.match((await job("export app/ --partial")).stdout, /^{"key":"app\/open\/a".*\n$/);
    await job(`${undoIn(await job("import @app.json --prefix app/"))} --yes`);
    assert.equal(await admin("list --values"), ITEMS);
  },
);

test(
  "the dry run of a job's revert fails for a caller who may not write its keys",
  "app/,read app/,write",
  async ({ admin, job, write }) => {
    write("app.env", "secret=new");
    await job("import @app.env --prefix app/");
    const id = /"job": ?"(\w+)"/.exec(await admin("history app/secret --json"))?.[1];
    const line = `revert app/ --to 1h --job ${id} --dry-run`;
    assert.equal((await job(line)).exit, 0);
    assert.match(
      (await job(line.replace(`${id}`, "0a0a0a0a"))).stderr,
      /has changed none of these/,
    );
    await admin("policy remove p,job,app/,write");
    const { exit, stdout, stderr } = await job(line);
    assert.deepEqual([exit, stdout.includes("app/secret")], [1, true]);
    assert.match(stderr, /you may not write app\/secret/);
  },
);

test(
  "reading needs no other permission",
  "app/,read app/open/,watch",
  async ({ admin, job, write }) => {
    assert.equal((await job("export app/")).stdout, await admin("export app/"));
    await admin("policy remove p,job,app/open/,watch");
    assert.equal((await job("export app/")).stdout, await admin("export app/"));
    write("app.env", "secret=new");
    for (
      const line of ["revert app/ --to 1h", "delete --prefix app/", "import @app.env --prefix app/"]
    ) {
      const { exit, stdout, stderr } = await job(`${line} --dry-run`);
      assert.deepEqual([exit, stdout.includes("- app/secret\n")], [1, true], line);
      assert.match(stderr, /^keva: you may not write/);
    }
  },
);

test(
  "a caller that may only write is offered no undo",
  "app/,write",
  async ({ admin, job, write }) => {
    write("app.env", "secret=new");
    write("items", '{"key":"app/secret","value":"new"}');
    const imported = await job("import @app.env --prefix app/");
    assert.match(imported.stdout, /0 added, .* 1 stored that you may not read/);
    for (const done of [imported, await job("import @items"), await job("delete --prefix app/")]) {
      assert.deepEqual([done.exit, done.stderr], [0, ""]);
    }
    assert.equal(await admin("list"), "");
  },
);

test(
  "a caller that may only write changes no type by a typo",
  "app/,write",
  async ({ admin, job, write }) => {
    await admin("put app/on true --content-type application/json");
    write("app.yaml", "'on': flase");
    assert.match((await job("import @app.yaml --prefix app/")).stderr, /holds a boolean/);
  },
);

test(
  "writes in parts do not begin if a later part is forbidden",
  "app/,read app/a,write",
  async ({ admin, job, write }) => {
    const lines = Array.from({ length: 200 }, (_, at) => `a${at}=longer\n`);
    write("app.env", `${lines.join("")}secret=new`);
    assert.match((await job("import @app.env --prefix app/")).stderr, /may not write app\/secret/);
    assert.equal(await admin("list --values"), ITEMS);

    await admin("import @app.env --prefix app/");
    const { job: id } = JSON.parse(await admin("history app/secret --limit 1 --json"));
    const imported = await admin("list --values");
    await withLimits({ revertKeysMax: 2 }, async () => {
      const { stderr } = await job(`revert app/ --to 1h --job ${id} --yes`);
      assert.match(stderr, /may not write app\/secret.*\n.*nothing was changed/);
    });
    assert.equal(await admin("list --values"), imported);
  },
);

test("a value that is withheld does not look empty", "app/,read", async ({ admin, job }) => {
  await admin("put app/secret new");
  await admin("token create later --prefix app/ --out @later.token");
  assert.match(
    (await job("history app/secret --token-file @later.token")).stdout,
    /put app\/secret new\n.* put app\/secret \(withheld: /,
  );
});

test("a backup names the permission that it takes", "app/,read", async ({ job }) => {
  assert.match((await job("backup @all.snap")).stderr, /a backup takes the permission admin/);
});

test(
  "a name without a value does not blank a key that the caller may not read",
  "app/,write",
  async ({ admin, job, write }) => {
    write("app.yaml", "secret:\n");
    assert.match(
      (await job("import @app.yaml --prefix app/")).stderr,
      /line 1: .* may lose a value/,
    );
    assert.equal(await admin("list --values"), ITEMS);
  },
);

test(
  "the dry run of items sees a quota around the caller's keys",
  "app/open/,read app/open/,write",
  async ({ admin, job, write }) => {
    await admin("quota set app/ 1KiB");
    write("items", JSON.stringify({ key: "app/open/b", value: "a b".repeat(1_000) }));
    assert.match((await job("import @items --dry-run")).stderr, /exceeds the quota of app\//);
  },
);

test(
  "a copy fails if it cannot compare with the keys that it replaces",
  "new/,read app/,write",
  async ({ admin, job }) => {
    await admin("put new/secret null --content-type application/json");
    assert.equal((await job("import --from new/ --prefix app/")).exit, 1);
    assert.match(await admin("get app/secret"), /^old/);
    await admin("policy add p,job,app/,read");
    assert.equal((await job("import --from new/ --prefix app/ --lossy")).exit, 0);
  },
);
