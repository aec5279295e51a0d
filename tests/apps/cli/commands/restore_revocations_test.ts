/** A restore keeps every revocation that the location of its backup knows. */

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { parseRule, ruleText, UPGRADE_RULE } from "../../../../src/model/access/mod.ts";
import { type Age, checkBackup, RECIPIENTS } from "../../../../src/storage/backup/mod.ts";
import { type Disk, DiskError, Secret } from "../../../../src/base/mod.ts";
import {
  type Check,
  type Mutation,
  raiseLevelCommand,
  type RecordSource,
} from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  AUTHORITY,
  CERTIFICATES,
  ENDED,
  ENFORCEMENT,
  NAMES,
  ruleRecord,
  RULES,
  TOKENS,
} from "../../../../src/api/service/mod.ts";
import { fakeAge } from "../../../support/backup_place.ts";
import { BACKUPS, SimCluster } from "../../../support/sim_cluster.ts";
import { SimDisk } from "../../../support/sim_disk.ts";
import { StoredBackup } from "../../../support/stored_backup.ts";
import { valueOf } from "../../../support/value_of.ts";
import { CONFIG } from "../backup_on_disk.ts";
import { keva } from "../fake_context.ts";
import { machine, Site, writeFile } from "../machines.ts";

const hash = nativeHash();
const CHANGES = `${BACKUPS}/changes`;
const [READ, WRITE] = ["p, role:app, *, read", "p, role:app, *, write"];

function token(name: string, { id = "a", isUser = false } = {}): Mutation {
  const secret = { salt: new Uint8Array(16), hash: new Uint8Array(32) };
  const check = { id: id.repeat(12), createdAtMs: 1, roles: [], ...secret };
  return TOKENS.set({ name, check: isUser ? { ...check, isUser } : check });
}

function certificate(id: string): Mutation {
  const texts = { authority: "", certificate: "", keyHash: "", fingerprint: "" };
  return CERTIFICATES.set({ id, name: "ann", expiresMs: 1, ...texts });
}

function authority(id: string): Mutation {
  return AUTHORITY.set({ id, certificate: "", publicKey: "", privateKey: new Secret(id) });
}

const recordOf = (text: string) => ruleRecord(hash, valueOf(parseRule(text)));
const rule = (text: string) => RULES.set(recordOf(text));
const withoutRule = (text: string) => RULES.delete(recordOf(text).name);

/** A cluster that saves each change in a file of its own. */
async function started({ levelMax = 0, disk = new SimDisk(), isContinuous = true, seed = 1 } = {}) {
  const keep = { allMs: 1e9, daysMs: 0, monthsMs: 0 };
  const backup = { everyMs: isContinuous ? 1e9 : 60_000, keep, isContinuous, age: fakeAge };
  const cluster = new SimCluster({ nodes: 1, seed, backup, backupDisk: disk });
  if (levelMax > 0) cluster.levelMax.set("n1", levelMax);
  await cluster.start("n1");
  await cluster.clock.advance(20_000);
  writeFile(disk, "keva.toml", CONFIG);
  const change = async (mutations: Mutation[], checks: Check[] = []) => {
    const node = cluster.node("n1");
    valueOf(await cluster.wait(node.execute({ checks, mutations }, cluster.clock.now() + 5_000)));
    const revision = String(node.state.applied);
    await cluster.clock.advance(isContinuous ? 10_000 : 80_000);
    return revision;
  };
  return { cluster, disk, change };
}

function lastIn(disk: Disk, folder: string): string {
  return `${folder}/${disk.list(folder).filter((name) => name !== "changes").sort().at(-1)}`;
}

const age: Age = { ...fakeAge, decrypt: (chunks) => fakeAge.decrypt(chunks, ["key"]) };
let directories = 0;

async function restore(disk: Disk, ...args: string[]) {
  const directory = `data${++directories}`;
  const flags = ["-c", "keva.toml", "-i", "host1", "-w", directory];
  const { exit, stderr } = await keva(["restore", ...args, ...flags], { disk, overrides: { age } });
  assert.equal(exit, 0, stderr);
  const path = lastIn(disk, `${directory}/snapshots`);
  const chunks = ReadableStream.from([disk.read(path, 1e7)]);
  const { records } = valueOf(await checkBackup({ path, chunks }, { hash, pause: async () => {} }));
  const { stdout } = await keva(["inspect", "dir", directory], { disk });
  // The id by which nodes know their cluster is the epoch.
  const epoch = /identity: .* cluster (\w+)/.exec(stdout)?.[1] ?? assert.fail(stdout);
  return { records, stderr, tokens: TOKENS.names(records), rules: rulesIn(records), epoch };
}

function rulesIn(records: RecordSource): string[] {
  return RULES.all(records).map(({ rule }) => ruleText(rule)).sort();
}

Deno.test("what later change files revoke stays revoked and is named, unless that is declined", async () => {
  const { disk, change } = await started();
  const at = await change([
    ...["kept", "leaked", "replaced"].map((name) => token(name)),
    token("user", { isUser: true }),
    ...[certificate("c1"), certificate("c2"), authority("old"), rule(READ), rule(WRITE)],
  ]);
  await change([TOKENS.delete("leaked"), CERTIFICATES.delete("c1"), withoutRule(WRITE)]);
  await change([token("replaced", { id: "b" }), token("user", { id: "b", isUser: true })]);
  await change([token("later"), rule("p, later, *, admin"), authority("new")]);
  await change([TOKENS.delete("kept")], [TOKENS.isAt("kept", 1)]);

  const { records, stderr, tokens, rules } = await restore(disk, BACKUPS, "--at", at);
  assert.deepEqual(
    [tokens, rules, CERTIFICATES.names(records)],
    [["kept", "user"], [READ], ["c2"]],
  );
  assert.equal(TOKENS.get(records, "user")?.check.id, "b".repeat(12));
  assert.equal(AUTHORITY.get(records)?.id, "new");
  for (const text of ["token leaked", "token replaced", "c1 of ann", "later password", WRITE]) {
    assert.ok(stderr.includes(text), `${text} is not in: ${stderr}`);
  }
  const revived = await restore(disk, BACKUPS, "--at", at, "--revive-revoked");
  assert.deepEqual([revived.tokens.length, revived.rules], [4, [READ, WRITE]]);
});

Deno.test("a named file keeps the revocations of the later backups beside it, whatever their names", async () => {
  const { disk, change } = await started({ isContinuous: false });
  await change([token("kept"), token("leaked")]);
  const first = lastIn(disk, BACKUPS);
  await change([TOKENS.delete("leaked")]);
  const second = lastIn(disk, BACKUPS);
  assert.deepEqual((await restore(disk, first)).tokens, ["kept"]);
  writeFile(disk, `${BACKUPS}/monday.snap`, disk.read(first, 1e7));
  assert.deepEqual((await restore(disk, `${BACKUPS}/monday.snap`)).tokens, ["kept"]);

  disk.makeDirectory("own");
  writeFile(disk, "own/monday.snap", disk.read(first, 1e7));
  const stranger = await started({ seed: 2, isContinuous: false });
  for (let count = 0; count < 5; count++) await stranger.change([token("other")]);
  writeFile(disk, "own/other.snap", stranger.disk.read(lastIn(stranger.disk, BACKUPS), 1e7));
  assert.deepEqual((await restore(disk, "own/monday.snap")).tokens, ["kept", "leaked"]);
  const target = (path: string) => path === "own/monday.snap" ? first : path;
  const resolve: Disk["resolve"] = (path) => ({ path: target(path), kind: "file" });
  Object.assign(disk, { resolve });
  assert.deepEqual((await restore(disk, "own/monday.snap")).tokens, ["kept"], "through a link");
  Object.assign(disk, { resolve: undefined });
  writeFile(disk, "own/tuesday.gz", gzipSync(disk.read(second, 1e7)));
  disk.makeDirectory("archive");
  Object.assign(disk, { resolve: () => ({ path: "archive/monday.snap", kind: "file" }) });
  assert.deepEqual((await restore(disk, "own/monday.snap")).tokens, ["kept"]);
});

Deno.test("the restore of a named file says if there are later writes beside it", async () => {
  const { disk, change } = await started({ isContinuous: false });
  const older = lastIn(disk, BACKUPS);
  await change([token("later")]);
  assert.match((await restore(disk, older)).stderr, /the backups beside it go on to revision \d+/);
  assert.doesNotMatch((await restore(disk, lastIn(disk, BACKUPS))).stderr, /beside it/);
  const newest = lastIn(disk, BACKUPS);
  const cut = disk.read(newest, 1e7).slice(0, -40);
  disk.remove(newest);
  writeFile(disk, `${BACKUPS}/later.snap`, cut);
  assert.match((await restore(disk, older)).stderr, /left out: \S+later.snap is damaged/);
  writeFile(disk, `${BACKUPS}/later.snap.zst`, Uint8Array.fromHex("28b52ffd00"));
  assert.match((await restore(disk, older)).stderr, /left out: \S+later.snap.zst is compressed/);
});

Deno.test("a revocation counts after a damaged or missing change file", async () => {
  for (const isMissing of [false, true]) {
    const { disk, change } = await started();
    const at = await change([token("kept"), token("leaked")]);
    const unknown = await change([rule(READ)]);
    const lost = lastIn(disk, CHANGES);
    await change([TOKENS.delete("leaked")], [RULES.isAt(recordOf(READ).name, Number(unknown))]);
    if (isMissing) disk.remove(lost);
    else disk.corrupt(lost, 20, 1);
    const { tokens, stderr } = await restore(disk, BACKUPS, "--at", at);
    assert.deepEqual(tokens, ["kept"]);
    assert.match(stderr, new RegExp(`revoked after revision ${at} are valid again`));
  }
});

Deno.test("a restore is refused if it lacks the key of the later backups", async () => {
  const { cluster, disk, change } = await started();
  const at = await change([token("leaked")]);
  await cluster.stop("n1");
  cluster.recipients.set("n1", ["key"]);
  await cluster.start("n1");
  await change([TOKENS.delete("leaked")]);
  const args = ["restore", BACKUPS, "--at", at, "-c", "keva.toml", "-i", "host1", "-w", "data"];
  const { exit, stderr } = await keva(args, { disk });
  assert.deepEqual([exit, disk.exists("data")], [1, false]);
  assert.match(
    stderr,
    /must stay revoked, but .* is encrypted; .*--age-identity\n.*--revive-revoked/,
  );
});

Deno.test("a restore is refused if it may not read a backup beside the named one", async () => {
  const { disk, change } = await started({ isContinuous: false });
  disk.makeDirectory("own");
  disk.rename(lastIn(disk, BACKUPS), "own/monday.snap");
  await change([token("later")]);
  disk.rename(lastIn(disk, BACKUPS), "own/tuesday.snap");
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    if (path.includes("tuesday")) throw new DiskError("io", path, "open", "permission denied");
    return open(path, mode);
  };
  const args = ["restore", "own/monday.snap", "-c", "keva.toml", "-i", "host1", "-w", "data"];
  assert.match(
    (await keva(args, { disk })).stderr,
    /must stay revoked, but cannot read own\/tues.*\n.*move it elsewhere/,
  );
  assert.equal((await keva(["backup", "verify", "own"], { disk })).exit, 1);
});

Deno.test("a restore is refused if it lacks the key of a file with a name of its own", async () => {
  const { cluster, disk, change } = await started({ isContinuous: false });
  await change([token("leaked")]);
  disk.makeDirectory("own");
  disk.rename(lastIn(disk, BACKUPS), "own/monday.snap");
  await cluster.stop("n1");
  cluster.recipients.set("n1", ["key"]);
  await cluster.start("n1");
  await change([TOKENS.delete("leaked")]);
  const newest = disk.list(BACKUPS).filter((name) => name.endsWith(".age")).sort().at(-1);
  // As "keva backup - | gzip" writes it.
  writeFile(disk, "own/tuesday.snap.gz", gzipSync(disk.read(`${BACKUPS}/${newest}`, 1e7)));
  const args = ["restore", "own/monday.snap", "-c", "keva.toml", "-i", "host1", "-w", "data"];
  assert.match((await keva(args, { disk })).stderr, /must stay revoked, but .* is encrypted/);
  writeFile(disk, "key", "AGE-SECRET-KEY-1KEY\n");
  assert.deepEqual((await restore(disk, "own/monday.snap", "--age-identity", "key")).tokens, []);
});

Deno.test("later rules that deny apply, also those of a later role, which grants nothing", async () => {
  const { disk, change } = await started();
  const [earlier, ban, banned] = [
    "p, bob, a/, read, deny",
    "p, role:out, *, read, deny",
    "g, ann, role:out",
  ];
  const at = await change([rule(READ), rule(earlier)]);
  await change([withoutRule(earlier), rule(ban), rule(banned), rule("g, eve, role:app")]);
  assert.deepEqual(
    (await restore(disk, BACKUPS, "--at", at)).rules,
    [READ, earlier, ban, "p, ann, *, read, deny"].sort(),
  );
});

Deno.test("a cluster in which an empty policy allows everything is not restored open", async () => {
  const { disk, change } = await started({ levelMax: 4 });
  const open = await change([token("app")]);
  const withFirst = await change([rule(WRITE)]);
  await change([rule(READ), withoutRule(WRITE)]);
  assert.deepEqual((await restore(disk, BACKUPS, "--at", open)).rules, [READ]);
  const { rules } = await restore(disk, BACKUPS, "--at", withFirst);
  assert.deepEqual(rules, ["p, role:nobody, *, admin, deny"]);
});

Deno.test("authentication that was enabled later stays enabled, and root can log in", async () => {
  const { disk, change } = await started();
  const at = await change([ENFORCEMENT.set(false)]);
  await change([
    token("root", { isUser: true }),
    rule("g, root, role:root"),
    ENFORCEMENT.set(true),
  ]);
  const { records, tokens, rules } = await restore(disk, BACKUPS, "--at", at);
  assert.deepEqual(
    [ENFORCEMENT.get(records), tokens, rules],
    [true, ["root"], ["g, root, role:root"]],
  );
});

Deno.test("a restored cluster encrypts for the keys that the old one had last", async () => {
  const { cluster, disk, change } = await started();
  const at = await change([token("app")]);
  await cluster.stop("n1");
  cluster.recipients.set("n1", ["key"]);
  await cluster.start("n1");
  await change([token("later")]);
  writeFile(disk, "key", "AGE-SECRET-KEY-1");
  const { records } = await restore(disk, BACKUPS, "--at", at, "--age-identity", "key");
  assert.deepEqual(RECIPIENTS.get(records), ["key"]);
});

Deno.test("nodes get the same epoch only if they keep the same revocations", async () => {
  const { disk, change } = await started();
  const at = await change([token("kept"), token("leaked")]);
  const epochOf = async (...flags: string[]) =>
    (await restore(disk, BACKUPS, "--at", at, ...flags)).epoch;
  const first = await epochOf();
  await change([token("later")]);
  assert.deepEqual([await epochOf(), await epochOf("--revive-revoked")], [first, first]);
  await change([TOKENS.delete("leaked")]);
  assert.notEqual(await epochOf(), first);
});

Deno.test("what a restored cluster has revoked stays revoked in a second restore", async () => {
  const { cluster, disk, change } = await started();
  await change([token("kept"), token("leaked")]);
  const backup = await StoredBackup.of(cluster, "n1");
  for (let count = 0; count < 10; count++) await change([token("newer")]);
  const lastOfFirst = (await StoredBackup.of(cluster, "n1")).bytes;
  const id = cluster.node("n1").status().origin as string;
  await cluster.stop("n1");
  cluster.wipe("n1");
  await backup.restoreTo(cluster, "n1");
  await cluster.start("n1");
  await cluster.clock.advance(20_000);
  const last = await change([TOKENS.delete("leaked")]);
  const second = await restore(disk, BACKUPS, "--cluster-id", id, "--after-revision", last);
  assert.deepEqual(second.tokens, ["kept", "newer"]);
  assert.match(second.stderr, /revoked after the last saved write are valid again/);
  const file = `${BACKUPS}/${disk.list(BACKUPS).find((name) => name.includes(id.slice(0, 8)))}`;
  const again = await keva(["restore", file, "-c", "keva.toml", "-i", "host1", "-w", "d"], {
    disk,
  });
  assert.match(again.stderr, /if that has taken over, .* --after-revision 1\d{12}\n/);

  disk.makeDirectory("own");
  writeFile(disk, "own/before.snap", disk.read(file, 1e7));
  const [newer] = disk.list(BACKUPS).filter((name) => /-0001\d{12}-.*snap$/.test(name));
  writeFile(disk, "own/after.snap", disk.read(`${BACKUPS}/${newer}`, 1e7));
  const named = ["restore", "own/before.snap", "-c", "keva.toml", "-i", "host1", "-w", "d"];
  assert.match(
    (await keva(named, { disk })).stderr,
    /such as after\.snap, whose revisions must not/,
  );
  // Only the user knows whether the restored cluster has taken over.
  writeFile(disk, `own/${file.split("/").at(-1)}`, disk.read(file, 1e7));
  const print = (...flags: string[]) => keva(["backup", "print", "own", ...flags], { disk });
  assert.match((await print()).stderr, /after\.snap is of another cluster.* --cluster-id \w{8}\n/);
  assert.equal((await print("--cluster-id", id)).exit, 0);
  writeFile(disk, "own/last.snap", lastOfFirst);
  assert.match((await print()).stderr, /own\/last\.snap has revision \d+, and is newer/);
});

Deno.test("a name that has ended passes nothing on", async () => {
  const { disk, change } = await started();
  const named = (name: string, since: number) => NAMES.set({ name, since });
  const at = await change(["kept", "gone", "reused"].map((name) => named(name, 2)));
  await change([NAMES.delete("gone"), named("reused", 9), named("inFiles", ENDED)]);
  const { records } = await restore(disk, BACKUPS, "--at", at);
  const ages = NAMES.all(records).map(({ name, since }) => [name, since]);
  assert.deepEqual(ages, [["inFiles", ENDED], ["kept", 2]]);
});

Deno.test("a rule that denies stays, unless it has ended with its name", async () => {
  const { disk, change } = await started();
  const denials = ["p, gone, *, read, deny", "p, kept, *, read, deny"];
  const at = await change([token("gone"), token("kept"), ...denials.map(rule)]);
  await change([TOKENS.delete("gone"), ...denials.map(withoutRule)]);
  assert.deepEqual((await restore(disk, BACKUPS, "--at", at)).rules, denials.slice(1));
});

Deno.test("an empty policy of before an upgrade stays open only while the rule for it does", async () => {
  const { cluster, disk, change } = await started({ levelMax: 4 });
  const at = await change([token("app")]);
  await cluster.stop("n1");
  cluster.levelMax.delete("n1");
  await cluster.start("n1");
  await cluster.leader();
  const { checks, mutations } = raiseLevelCommand(cluster.node("n1").state.records("setting"), 5);
  await change([...mutations, rule(ruleText(UPGRADE_RULE)), rule(READ)], [...checks]);
  assert.deepEqual((await restore(disk, BACKUPS, "--at", at)).rules, []);
  await change([NAMES.set({ name: "outside", since: ENDED })]);
  assert.ok((await restore(disk, BACKUPS, "--at", at)).rules.includes("g, app, role:full-access"));
  await change([NAMES.delete("outside")]);
  await change([ENFORCEMENT.set(true)]);
  assert.ok((await restore(disk, BACKUPS, "--at", at)).rules.includes("g, app, role:full-access"));
  await change([ENFORCEMENT.delete()]);
  const denial = "p, app, secret/, read, deny";
  await change([rule(denial)]);
  const { rules } = await restore(disk, BACKUPS, "--at", at);
  for (const kept of [denial, "g, app, role:full-access", "p, role:full-access, *, write"]) {
    assert.ok(rules.includes(kept), kept);
  }
  await change([withoutRule(ruleText(UPGRADE_RULE)), withoutRule(denial)]);
  assert.deepEqual((await restore(disk, BACKUPS, "--at", at)).rules, [READ]);
});

Deno.test("a name from after an upgrade gets no full access by a restore", async () => {
  const { disk, change } = await started();
  await change([rule(ruleText(UPGRADE_RULE))]);
  const at = await change([token("narrow")]);
  await change([token("root", { isUser: true }), ENFORCEMENT.set(true)]);
  assert.deepEqual((await restore(disk, BACKUPS, "--at", at)).rules, [ruleText(UPGRADE_RULE)]);
});

Deno.test("init --from keeps the rule of an upgrade, so that no application is locked out", async () => {
  const { disk, change } = await started();
  await change([token("app")]);
  await change([rule(ruleText(UPGRADE_RULE))]);
  disk.remove("keva.toml");
  disk.makeDirectory("/dev");
  writeFile(disk, "/dev/null", "");
  await using site = new Site();
  const founder = site.start(machine(1, { disk }), "init", "--from", BACKUPS, "--nodes", "1");
  await founder.line(/keva login |further users/);
  const verdict = await founder.client.testPolicy({ name: "app", action: "write", key: "k" });
  assert.equal(verdict.by?.rule, ruleText(UPGRADE_RULE));
  assert.doesNotMatch(founder.text, /had no policy/);
});
