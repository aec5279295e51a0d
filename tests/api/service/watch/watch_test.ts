/** The events of a watch. */

import assert from "node:assert/strict";
import { ChangeNotifier, err, limits, ok, utf8 } from "../../../../src/base/mod.ts";
import { ReplicatedData } from "../../../../src/state/kv/data.ts";
import { KvState } from "../../../../src/state/kv/mod.ts";
import {
  type Access,
  nobody,
  refusal,
  Service,
  type ServiceError,
  type Watch,
  type WatchEvent,
  type WatchRequest,
} from "../../../../src/api/service/mod.ts";
import { EVERY_KEY } from "../../../../src/api/service/access.ts";
import { prefixRange } from "../../../../src/api/service/key_ranges.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

class World {
  readonly clock = new VirtualClock();
  readonly replica = new FakeReplica();
  readonly service: Service;

  constructor(access?: Access) {
    this.clock.soon = queueMicrotask; // so that a watch gets its turn while a test awaits it
    this.service = new Service({ replica: this.replica, clock: this.clock, access });
  }

  put(key: string, value = ""): void {
    this.replica.change({ kind: "put", key: utf8(key), value: utf8(value), contentType: "" });
  }

  async watch(request: Partial<WatchRequest> = {}): Promise<Watch> {
    const watch = await this.service.watch(nobody, {
      prefix: utf8(""),
      initial: false,
      ...request,
    });
    assert.ok(watch.ok);
    return watch.value;
  }
}

function text(event: WatchEvent): string {
  switch (event.kind) {
    case "put":
      return `${event.at?.revision ?? "initial"} +${String.fromCharCode(...event.key)}`;
    case "delete":
      return `${event.at.revision} -${String.fromCharCode(...event.key)}`;
    case "closed":
      return `closed ${event.error.code}`;
    default:
      return `${event.kind} ${event.revision}`;
  }
}

async function next(watch: Watch): Promise<string[] | null> {
  return (await watch.next())?.map(text) ?? null;
}

/** The events up to `synced`, which may come in any number of parts. */
async function initial(watch: Watch): Promise<string[]> {
  const all: string[] = [];
  while (!all.at(-1)?.startsWith("synced")) all.push(...await next(watch) ?? assert.fail("ended"));
  return all;
}

Deno.test("Watch returns the changes under its prefix since it began", async () => {
  const world = new World();
  world.put("a/1");
  const watch = await world.watch({ prefix: utf8("a/") });
  const told = next(watch);
  world.put("b");
  world.put("a/2");
  world.replica.change({ kind: "delete", key: utf8("a/1") });
  assert.deepEqual(await told, ["3 +a/2", "4 -a/1"]);
});

Deno.test("Watch begins with the items as of one revision", async () => {
  const world = new World();
  for (let i = 0; i < 1_300; i++) world.put(`k${String(i).padStart(4, "0")}`);
  const watch = await world.watch({ initial: true });
  const first = await next(watch) as string[];
  world.put("k1299", "new");
  world.replica.change({ kind: "delete", key: utf8("k1298") });
  const second = await initial(watch);
  assert.equal(first.length + second.length, 1_301);
  assert.deepEqual(second.slice(-3), ["initial +k1298", "initial +k1299", "synced 1300"]);
  assert.deepEqual(await next(watch), ["1301 +k1299", "1302 -k1298"]);
});

Deno.test("Watch continues after a cursor, and refuses a future revision", async () => {
  const world = new World();
  world.replica.change(
    { kind: "put", key: utf8("a"), value: utf8(""), contentType: "" },
    { kind: "put", key: utf8("b"), value: utf8(""), contentType: "" },
  );
  const within = await world.watch({ after: { revision: 1, position: 0 }, initial: true });
  assert.deepEqual(await next(within), ["1 +b"]);
  const request = { prefix: utf8(""), initial: false, after: { revision: 2, position: Infinity } };
  const refused = await world.service.watch(nobody, request);
  assert.equal(refused.ok ? "" : refused.error.code, "parameterInvalid");
});

Deno.test("Watch begins with a reset if its cursor is newer than the state", async () => {
  const world = new World();
  const after = { revision: 99, position: Infinity };
  const empty = await world.watch({ after, resumes: true });
  assert.deepEqual(await next(empty), ["reset 0"]);
  world.put("a");
  const plain = await world.watch({ after, resumes: true });
  assert.deepEqual(await next(plain), ["reset 1"]);
  assert.equal(await next(plain), null);
  const renewing = await world.watch({
    after: { revision: 2, position: 0 },
    resumes: true,
    initial: true,
  });
  assert.deepEqual(await next(renewing), ["reset 1"]);
  assert.deepEqual(await initial(renewing), ["initial +a", "synced 1"]);
  world.put("b");
  assert.deepEqual(await next(renewing), ["2 +b"]);
});

Deno.test("Watch is reset if history no longer has its next change", async () => {
  const world = new World();
  world.put("a");
  const plain = await world.watch({ after: { revision: 0, position: Infinity } });
  const renewing = await world.watch({ initial: true });
  assert.deepEqual(await initial(renewing), ["initial +a", "synced 1"]);
  world.replica.state.history.bytesMax = 0;
  for (let left = 3; left > 0; left--) world.put("b");
  const { applied } = world.replica.state;
  assert.deepEqual(await next(plain), [`reset ${applied}`]);
  assert.equal(await next(plain), null);
  assert.deepEqual(await next(renewing), [`reset ${applied}`]);
  assert.deepEqual(await initial(renewing), ["initial +a", "initial +b", `synced ${applied}`]);
});

Deno.test("Watch is reset when a snapshot replaces the state", async () => {
  const world = new World();
  const watch = await world.watch();
  const told = next(watch);
  const data = new ReplicatedData(nativeHash());
  data.restoreCounters(50, 0);
  const other = new KvState(nativeHash(), data);
  world.replica.state = other;
  // A progress event is due before the notification. It must not hide the missing changes.
  await world.clock.advance(limits.watchProgressIntervalMs);
  assert.deepEqual(await told, ["reset 50"]);
});

Deno.test("Watch ends without a reset when its node has stopped", async () => {
  const world = new World();
  const watch = await world.watch();
  world.put("a");
  world.replica.state.close();
  assert.equal(await next(watch), null);
});

Deno.test("Watch returns progress events, also while other keys change", async () => {
  const world = new World();
  const watch = await world.watch({ prefix: utf8("a") });
  const told = next(watch);
  for (let left = 20; left > 0; left--) {
    world.put("b");
    await world.clock.advance(limits.watchProgressIntervalMs / 20);
  }
  assert.deepEqual(await told, ["progress 20"]);
});

/** Gives a caller the keys that a test sets. */
class FakeAccess implements Access {
  readonly actsFor = () => true;
  readonly isNarrowerThan = () => true;
  readonly guarded = true;
  readonly changes = new ChangeNotifier();
  version = 0;
  visible: ReturnType<Access["readable"]>;
  /** The keys that it may read, if they differ from those that it may watch. */
  read: ReturnType<Access["readable"]> | null = null;

  constructor(first: string) {
    this.visible = ok(seeing(first));
  }

  identify = () => ok(nobody);
  readsSince = () => 0;
  check = () => assert.fail("what is seen is filtered");
  checkRange = () => refusal("forbidden", "hidden");
  readable = (_caller: unknown, demand: "read" | "watch") =>
    demand === "read" ? this.read ?? this.visible : this.visible;

  change(visible: string | ServiceError): void {
    this.visible = typeof visible === "string" ? ok(seeing(visible)) : err(visible);
    this.changes.notify(++this.version);
  }
}

function seeing(first: string) {
  return {
    includes: (key: Uint8Array) => key[0] === first.charCodeAt(0),
    ranges: () => [prefixRange(utf8(first))],
    bounds: [{ head: first, last: 0 }],
  };
}

Deno.test("Watch leaves out keys that the caller may not see", async () => {
  const world = new World(new FakeAccess("t"));
  world.put("s1");
  world.put("t1");
  const watch = await world.watch({ initial: true });
  assert.deepEqual(await initial(watch), ["initial +t1", "synced 2"]);
  world.put("s2");
  world.put("t2");
  assert.deepEqual(await next(watch), ["4 +t2"]);
});

Deno.test("Watch is refused, or ends, if the caller may watch its keys but read none", async () => {
  const access = new FakeAccess("s");
  const world = new World(access);
  world.put("s1");
  const watch = await world.watch({ initial: true });
  assert.deepEqual(await initial(watch), ["initial +s1", "synced 1"]);
  const told = next(watch);
  access.read = ok(seeing("t"));
  access.change("s");
  assert.deepEqual(await told, ["closed forbidden"]);
  const again = await world.service.watch(nobody, { prefix: utf8(""), initial: false });
  assert.equal(!again.ok && again.error.code, "forbidden");
});

Deno.test("Watch goes on when the rules change only outside of its prefix", async () => {
  const access = new FakeAccess("s");
  const world = new World(access);
  const watch = await world.watch({ prefix: utf8("s") });
  assert.equal(watch.isPartial, false);
  const told = next(watch);
  access.visible = ok(EVERY_KEY);
  access.changes.notify(++access.version);
  world.put("s1");
  assert.deepEqual(await told, ["1 +s1"]);
});

Deno.test("Watch starts again when the caller may see other keys", async () => {
  const access = new FakeAccess("s");
  const world = new World(access);
  world.put("s1");
  world.put("t1");
  const watch = await world.watch({ initial: true });
  assert.deepEqual(await initial(watch), ["initial +s1", "synced 2"]);
  const told = next(watch);
  access.change("s"); // of somebody else
  await world.clock.settle();
  world.put("s2"); // while that of this one is on its way
  access.change("t");
  assert.deepEqual(await told, ["reset 3"]);
  assert.deepEqual(await initial(watch), ["initial +t1", "synced 3"]);
});

Deno.test("Watch without items ends when the caller may see other keys", async () => {
  const access = new FakeAccess("s");
  const world = new World(access);
  const watch = await world.watch();
  const told = next(watch);
  access.change("t");
  assert.deepEqual(await told, ["reset 0"]);
  assert.equal(await next(watch), null);
});

Deno.test("Watch ends with the reason, and without further changes, when the token is revoked", async () => {
  const access = new FakeAccess("s");
  const world = new World(access);
  const watch = await world.watch();
  const told = next(watch);
  await world.clock.settle();
  world.put("s1");
  access.change(refusal("unauthenticated", "It was revoked."));
  assert.deepEqual(await told, ["closed unauthenticated"]);
  assert.equal(await next(watch), null);
  assert.ok(!(await world.service.watch(nobody, { prefix: utf8(""), initial: false })).ok);
});

Deno.test("Watch.end() ends a watch that is waiting", async () => {
  const world = new World();
  const watch = await world.watch();
  const told = next(watch);
  await world.clock.settle();
  watch.end();
  assert.equal(await told, null);
  assert.equal(await next(watch), null);
});
