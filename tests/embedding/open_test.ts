/** Embedded nodes on a real disk. */

import assert from "node:assert/strict";
import { connect } from "node:http2";
import { KevaClient, KevaNode } from "../../src/mod.ts";
import { realPorts } from "../../src/server/platform/mod.ts";
import { configFromText, silentLog } from "../../src/server/embedded_options.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { valueOf } from "../support/value_of.ts";
import { until } from "../support/wait.ts";

async function inDirectory(run: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "keva-open-" });
  try {
    await run(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

const text = (bytes: Uint8Array | undefined) => new TextDecoder().decode(bytes);

Deno.test("KevaNode.open() keeps its data after a restart", () =>
  inDirectory(async (directory) => {
    const first = await KevaNode.open({ directory });
    await first.client().put("k", "v");
    await first.stop();
    const second = await KevaNode.open({ directory });
    assert.equal(text((await second.client().get("k"))?.value), "v");
    await second.stop();
  }));

// The check is that of Deno's test runner, which fails a test that leaves a timer.
Deno.test(
  "a node that stops while it returns memory leaves no timer behind",
  { sanitizeOps: true },
  () =>
    inDirectory(async (directory) => {
      const real = realPorts();
      let hasBegun = false;
      const returnMemory: typeof real.process.returnMemory = (...args) => {
        real.process.returnMemory?.(...args);
        hasBegun = true;
      };
      const ports = { ...real, process: { ...real.process, returnMemory } };
      const [peer, user] = freePorts(2);
      const config = configFromText(
        `[[node]]\nidentity = "a"\naddress = "127.0.0.1"\nkeva_port = ${peer}\nuser_port = ${user}`,
        { identity: "a", workingDirectory: directory },
      );
      const node = valueOf(await KevaNode.start({ config, ports, log: silentLog, http: false }));
      // A node returns memory after it has sent a backup.
      const { chunks } = await node.client().backup({ timeoutMs: 60_000 });
      await Array.fromAsync(chunks);
      await until("the node returns memory", () => hasBegun);
      await node.stop();
    }),
);

Deno.test("two single nodes in one program are independent", () =>
  inDirectory(async (directory) => {
    const one = await KevaNode.open({ directory: `${directory}/1` });
    const two = await KevaNode.open({ directory: `${directory}/2` });
    await one.client().put("k", "v");
    assert.equal(await two.client().get("k"), null);
    await one.stop();
    await two.stop();
  }));

Deno.test("two single nodes that serve HTTP are independent", () =>
  inDirectory(async (directory) => {
    const [one, two] = await Promise.all(
      ["1", "2"].map((name) =>
        KevaNode.open({ directory: `${directory}/${name}`, port: freePort() })
      ),
    );
    await Promise.all([one?.client().put("k", "1"), two?.client().put("k", "2")]);
    assert.equal(text((await one?.client().get("k"))?.value), "1");
    await Promise.all([one?.stop(), two?.stop()]);
  }));

Deno.test("KevaNode.open() with a port serves HTTP there, and refuses a directory in use", () =>
  inDirectory(async (directory) => {
    const port = freePort();
    const node = await KevaNode.open({ directory, port });
    assert.deepEqual(node.userAddress, { host: "127.0.0.1", port });
    const keva = new KevaClient({ endpoints: [`127.0.0.1:${port}`], discover: false });
    await keva.put("k", "v");
    assert.equal(text((await node.client().get("k"))?.value), "v");
    await assert.rejects(KevaNode.open({ directory }), /in use|another process/);
    await node.stop();
  }));

Deno.test("KevaNode.open() accepts a configuration, and its client needs a token if access requires one", () =>
  inDirectory(async (directory) => {
    const [peerPort, port] = [freePort(), freePort()];
    const config = `[access]\nclients = "authenticated"\n[[node]]\nidentity = "a"\n` +
      `address = "127.0.0.1"\nkeva_port = ${peerPort}\nuser_port = ${port}\nwait_time = 0.2\n`;
    const node = await KevaNode.open({ directory, config, identity: "a" });
    await node.client().put("k", "v");
    const stranger = new KevaClient({ endpoints: [`127.0.0.1:${port}`], discover: false });
    await assert.rejects(stranger.get("k"), { code: "unauthenticated" });
    await node.stop();
    const wrong = KevaNode.open({ directory, config: "x = 1", identity: "a" });
    await assert.rejects(wrong, /config:1: unknown key x/);
    const nobody = KevaNode.open({ directory, config, identity: "b" });
    await assert.rejects(nobody, /no \[\[node\]\] has the identity "b"/);
  }));

Deno.test("a request after reload() meets the new policy, also if nobody waits for the reload", () =>
  inDirectory(async (directory) => {
    const [port, path] = [freePort(), `${directory}/policy.csv`];
    const allow = (prefix: string) => Deno.writeTextFileSync(path, `p, ann, ${prefix}, read\n`);
    allow("0");
    const config = `[access]\nclients = "authenticated"\npolicy = [${JSON.stringify(path)}]\n` +
      `[[node]]\nidentity = "a"\naddress = "127.0.0.1"\nkeva_port = ${freePort()}\n` +
      `user_port = ${port}\nwait_time = 0.2\n`;
    const node = await KevaNode.open({ directory: `${directory}/data`, config, identity: "a" });
    const session = connect(`http://127.0.0.1:${port}`);
    try {
      const headers = { authorization: `Bearer ${(await node.client().createToken("ann")).token}` };
      const ways: Record<string, (target: string) => Promise<unknown>> = {
        "HTTP/1.1": async (target) => {
          const response = await fetch(`http://127.0.0.1:${port}${target}`, { headers });
          await response.body?.cancel();
          return response.status;
        },
        "HTTP/2": (target) =>
          new Promise((resolve) => {
            session.request({ ":path": target, ...headers })
              .on("response", (fields) => resolve(fields[":status"])).resume().end();
          }),
        "in process": async (target) => {
          const { rules } = await node.client().policy();
          return rules[0]?.rule.includes(` ${target.split("/").at(-1)},`) ? 204 : 403;
        },
      };
      let allowed = 0;
      for (const [way, read] of Object.entries(ways)) {
        for (let round = 0; round < 5; round++) {
          allow(String(++allowed));
          const reloaded = node.reload();
          const keys = [allowed, allowed - 1];
          const answers = await Promise.all(keys.map((key) => read(`/v1/storage/key/${key}`)));
          assert.deepEqual(answers, [204, 403], way);
          await reloaded;
        }
      }
    } finally {
      await new Promise<void>((resolve) => session.close(resolve));
      await node.stop();
    }
  }));
