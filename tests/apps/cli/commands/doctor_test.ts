/** How `keva doctor` asks the nodes, what it prints, and its exit codes. */

import assert from "node:assert/strict";
import type { Cluster } from "../../../../src/model/diagnosis/mod.ts";
import { fakeCluster, problem, type Step } from "../../../client/fake_cluster.ts";
import { clusterOf, everywhere, GIB, withMember } from "../../../model/diagnosis/support.ts";
import { keva } from "../fake_context.ts";

type Answer = (id: string, path: string) => Cluster | Step;

/** Too short for a second look. */
const ONCE = ["--timeout", "2"];

/** Starts at n1. `calls` has node, path and token of each request. */
async function doctor(answer: Answer, ...args: string[]) {
  const calls: string[] = [];
  const fetch: typeof globalThis.fetch = (input, init) => {
    const { hostname, pathname } = new URL(String(input));
    const id = `n${hostname.at(-1)}`;
    calls.push(`${id} ${pathname} ${new Headers(init?.headers).get("authorization")}`);
    const given = answer(id, pathname);
    const isStatus = typeof given === "object" && "members" in given;
    return fakeCluster(isStatus ? Response.json({ ...given, answeredBy: id }) : given)
      .fetch(input, init);
  };
  const cluster = { fetch, calls: [] };
  const endpoint = `${args.includes("--token") ? "http://" : ""}10.0.0.1:3801`;
  return { calls, ...await keva(["doctor", "-e", endpoint, ...args], { cluster }) };
}

function kindsIn(stdout: string): string[] {
  return JSON.parse(stdout).findings.map(({ kind }: { kind: string }) => kind);
}

Deno.test("doctor asks every member once, and says in one line that all is well", async () => {
  const { exit, stdout, stderr, calls } = await doctor(() => clusterOf());
  assert.deepEqual([exit, stderr], [0, ""]);
  assert.equal(
    stdout,
    "OK: no problems. The cluster shop is led by n1, and tolerates 1 failure.\n",
  );
  assert.deepEqual(calls, ["n1", "n2", "n3"].map((id) => `${id} /v1/cluster/status null`));
});

Deno.test("commands within the advice of doctor and status name the cluster", async () => {
  const down = clusterOf({ n3: null });
  const { stdout } = await doctor((id) => id === "n3" ? "refused" : down, ...ONCE);
  assert.match(stdout, /"keva member replace n3 --endpoints 10.0.0.1:3801"/);
  for (const answer of [down, clusterOf(everywhere({ level: 4 }))]) {
    const cluster = fakeCluster(Response.json(answer));
    const said = await keva(["status"], { cluster, env: { KEVA_ENDPOINTS: "a:1" } });
    assert.match(said.stdout + said.stderr, /(replace n3|upgrade finish) --endpoints a:1"/);
  }
});

Deno.test("doctor prints cause and fix, with its own endpoints but without its token", async () => {
  const cluster = clusterOf({ ...everywhere({ level: 4 }), n2: { level: 4, diskFreeBytes: GIB } });
  const { exit, stdout } = await doctor(() => cluster, ...ONCE, "--token", "keva_secret");
  assert.equal(exit, 1);
  assert.equal(
    stdout,
    `\
WARNING: the disk of n2 is nearly full, and 1 more.

[warning] the disk of n2 is nearly full
  Cause: 1 GiB of 50 GiB are free. A full disk stops writes.
  Fix:   Free or add space, but delete nothing in the data directory.
           df -h /var/lib/keva  # on n2

[warning] an upgrade is not finished
  Cause: The cluster still has format version 4, so it cannot use what the new version adds.
  Fix:   All nodes have the new version. No earlier one can run after this:
           keva upgrade finish --endpoints http://10.0.0.1:3801
`,
  );
});

Deno.test("doctor exits with 0 for hints, 2 without an answer, and 3 if it is refused", async () => {
  const hint = await doctor(() => clusterOf(everywhere({ backup: undefined })), "--json");
  assert.deepEqual([hint.exit, JSON.parse(hint.stdout).verdict], [0, "ok"]);
  assert.deepEqual(kindsIn(hint.stdout), ["noBackups"]);
  for (const step of ["refused", "hang"] as const) {
    const { exit, stdout } = await doctor(() => step, "--json", "--timeout", "0.2");
    assert.deepEqual([exit, kindsIn(stdout)], [2, ["noAnswer"]]);
  }
  const refused = await doctor(() => problem(403, { code: "denied", detail: "No inspect." }));
  assert.deepEqual([refused.exit, refused.stdout], [3, ""]);
  assert.match(refused.stderr, /No inspect/);
  assert.equal((await doctor(() => clusterOf(), "--token-file", "missing")).exit, 3);
});

Deno.test("doctor names expired certificates, also if they keep it from asking", async () => {
  const failure = (why: string) =>
    new TypeError(`client error (Connect): invalid peer certificate: ${why}`);
  const expired = failure("certificate expired");
  const overTls = ["-e", "https://10.0.0.1:3801", "--json", ...ONCE];
  const all = await doctor(() => expired, ...overTls);
  assert.deepEqual([all.exit, kindsIn(all.stdout)], [2, ["certificate"]]);
  assert.match(all.stdout, /the certificate of \S*10.0.0.1:3801 has expired/);
  const cluster = clusterOf({ n2: { certificate: { expiresMs: 0, isRenewed: false } } });
  const one = await doctor((id) => id === "n2" ? expired : cluster, ...overTls);
  assert.deepEqual([one.exit, kindsIn(one.stdout)], [2, ["certificate"]]);
  assert.equal((await doctor(() => failure("UnknownIssuer"), ...overTls)).exit, 3);
});

Deno.test("doctor finds the leader although its first node is cut off", async () => {
  const lonely = {
    role: "candidate",
    leader: null,
    linked: [],
    linksTo: [],
    linksFrom: [],
  } as const;
  const answer: Answer = (id) =>
    id === "n1"
      ? clusterOf({ n1: lonely, n2: null, n3: null })
      : clusterOf({ n1: null, n2: { role: "leader", leader: "n2" }, n3: { leader: "n2" } });
  const { exit, stdout } = await doctor(answer, "--json", ...ONCE);
  assert.deepEqual([exit, kindsIn(stdout), JSON.parse(stdout).leader], [2, ["cutOff"], "n2"]);
});

Deno.test("doctor ends within its timeout if a member hangs", async () => {
  const answer: Answer = (id) => id === "n3" ? "hang" : clusterOf({ n3: null });
  const { exit, stdout } = await doctor(answer, "--json", "--timeout", "0.5");
  assert.deepEqual([exit, kindsIn(stdout)], [2, ["unreachable"]]);
});

Deno.test("doctor does not report what is over a second later", async () => {
  const electing = clusterOf(everywhere({ role: "candidate", leader: null }));
  let count = 0;
  const { exit, calls } = await doctor(
    () => ++count <= 3 ? electing : clusterOf(),
    "--timeout",
    "600",
  );
  assert.deepEqual([exit, calls.length], [0, 6]);
});

Deno.test("doctor takes no lag from the time between two answers", async () => {
  const answer: Answer = (id) =>
    id === "n3"
      ? withMember(clusterOf({ n3: { commit: 9_000, applied: 9_000 } }), "n2", { lag: 8_900 })
      : clusterOf();
  assert.deepEqual(kindsIn((await doctor(answer, "--json", ...ONCE)).stdout), []);
});

Deno.test("doctor gives no token to another cluster at the address of a member", async () => {
  const answer: Answer = (id, path) => {
    const origin = id === "n3" ? "copy" : "own";
    return path === "/v1/authority" ? Response.json({ origin }) : clusterOf(everywhere({ origin }));
  };
  for (const token of [["--token", "secret"], []]) {
    const { stdout, calls } = await doctor(answer, "--json", ...ONCE, ...token);
    assert.deepEqual(kindsIn(stdout), ["clientAddress"]);
    assert.match(stdout, /belongs to another cluster/);
    const trusted = calls.filter((call) => call.endsWith("secret")).map((call) => call.slice(0, 2));
    assert.deepEqual(trusted, token.length > 0 ? ["n1", "n2"] : []);
  }
});

Deno.test("doctor blames no address if a token is valid on one node only", async () => {
  const answer: Answer = (id) =>
    id === "n1" ? clusterOf() : problem(401, { code: "unauthenticated" });
  assert.deepEqual(kindsIn((await doctor(answer, "--json")).stdout), []);
});
