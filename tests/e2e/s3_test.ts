/** Backups in a real S3 server, and stores that are reached while a signal arrives. */

import assert from "node:assert/strict";
import { openStore } from "../../src/storage/backup/mod.ts";
import { nativeDisk, nativeHash, systemClock } from "../../src/server/platform/mod.ts";
import { content, MIB, summary } from "../storage/backup/places.ts";
import { program, testWith } from "../support/needs.ts";
import { failure, ObjectStore } from "../support/object_store.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { type Cluster, clusterTest } from "./support/cluster.ts";
import { bytesOf, put, textOf } from "./support/kv.ts";
import { MINIO, Minio, MINIO_DOMAIN, MINIO_KEYS } from "./support/minio.ts";
import { output, printed, RunningProcess } from "./support/process.ts";

const LOCAL = { hostname: "127.0.0.1", port: 0, onListen: () => {} };

/** Enough for an upload in two parts. */
async function fill({ nodes: [node] }: Cluster): Promise<void> {
  assert.ok(node !== undefined);
  for (let count = 0; count < 7; count++) {
    const value = new Uint8Array(1_000_000).fill(count + 1);
    assert.equal((await put(node.client, bytesOf(`k${count}`), value)).effect, "done");
  }
}

/** The options of a command that sees no variables and no profiles of whoever runs the test. */
function command({ directory }: Cluster, line: string, variables: Record<string, string>) {
  const own = Object.keys(Deno.env.toObject()).filter((name) => name.startsWith("AWS_"));
  const env = {
    ...Object.fromEntries(own.map((name) => [name, ""])),
    HOME: directory,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: variables["AWS_ENDPOINT_URL"] ?? assert.fail("no store"),
    ...variables,
  };
  return { args: line.split(" "), cwd: directory, env };
}

clusterTest("MinIO with Object Lock takes small and large backups, by a profile in ~/.aws", {
  nodes: 1,
  needs: [MINIO],
}, async ({ cluster }) => {
  await using minio = new Minio();
  await Promise.all([cluster.start(), minio.ready()]);
  await minio.makeBucket("locked", "locked");
  Deno.mkdirSync(`${cluster.directory}/.aws`);
  Deno.writeTextFileSync(
    `${cluster.directory}/.aws/credentials`,
    `[store]\naws_access_key_id = ${MINIO_KEYS.accessKeyId}\n` +
      `aws_secret_access_key = ${MINIO_KEYS.secretAccessKey}\n`,
  );
  const variables = { AWS_PROFILE: "store", AWS_ENDPOINT_URL: minio.endpoint };
  const keva = (line: string) => printed(cluster.binary, command(cluster, line, variables));
  const file = "s3://locked/a&b+ü/large.snap";
  assert.match(await keva("backup s3://locked/a&b+ü"), /^Wrote s3:.*\(0 items/);
  await fill(cluster);
  assert.match(await keva(`backup ${file}`), /\(7 items/);
  await assert.rejects(keva(`backup ${file}`), /exists already/);
  assert.equal(await keva(`backup print ${file}`), await keva("export"));
  assert.match(await keva(`restore ${file} -i n1 -w new`), /^Restored 7 items/);
  assert.deepEqual(
    [(await minio.versions("locked")).length, await minio.uploads("locked")],
    [2, 0],
  );
});

clusterTest("rclone serve s3 takes small and large backups", {
  nodes: 1,
  needs: [program("rclone (conda-forge)", "rclone", "version")],
}, async ({ cluster }) => {
  const [root, address] = [`${cluster.directory}/served`, `127.0.0.1:${freePort()}`];
  Deno.mkdirSync(`${root}/shop`, { recursive: true });
  const rclone = new RunningProcess("rclone", {
    args: ["serve", "s3", "--addr", address, "--auth-key", "keva-test,a-secret", root],
    env: { HOME: cluster.directory },
  });
  try {
    await Promise.all([cluster.start(), until("rclone", () => rclone.text.includes(address))]);
    const variables = {
      AWS_ENDPOINT_URL: `http://${address}`,
      AWS_ACCESS_KEY_ID: "keva-test",
      AWS_SECRET_ACCESS_KEY: "a-secret",
    };
    const keva = (line: string) => printed(cluster.binary, command(cluster, line, variables));
    assert.match(await keva("backup s3://shop/a"), /\(0 items/);
    await fill(cluster);
    assert.match(await keva("backup s3://shop/a"), /\(7 items/);
    assert.match(await keva("backup verify s3://shop/a"), /files: 2 full/);
    assert.match(await keva("restore s3://shop/a -i n1 -w new"), /Restored 7 items/);
  } finally {
    await rclone.kill();
  }
});

clusterTest("an archived backup with a name of its own may hold revocations, and stops a restore", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  const objects = new ObjectStore("shop");
  await using server = Deno.serve(
    LOCAL,
    async (request) => await objects.fault(request) ?? await objects.serve(request),
  );
  const variables = objects.variables(`http://127.0.0.1:${server.addr.port}/`);
  const keva = (line: string) => printed(cluster.binary, command(cluster, line, variables));
  for (const name of ["first", "later"]) await keva(`backup s3://shop/${name}.snap`);
  objects.fault = ({ url }) =>
    url.endsWith("later.snap") ? failure(403, "InvalidObjectState") : undefined;
  await assert.rejects(keva("backup verify s3://shop/later.snap"), /later\.snap is archived/);
  const restore = "restore s3://shop/first.snap -i n1 -w new";
  await assert.rejects(keva(restore), /must stay revoked, but s3:.*later\.snap is archived/);
  assert.match(await keva(`${restore} --revive-revoked`), /Restored 0 items/);
});

testWith("MinIO by virtual hosts: a discarded file is gone, or named", [MINIO], async () => {
  await using minio = new Minio();
  await minio.ready();
  const proxy = { transport: "tcp", hostname: "127.0.0.1", port: minio.port } as const;
  using client = Deno.createHttpClient({ proxy });
  for (const bucket of ["plain", "versioned", "locked"] as const) {
    await minio.makeBucket(bucket, bucket);
    const store = openStore(
      { kind: "s3", bucket, key: "a b" },
      {
        ports: { clock: systemClock(), disk: nativeDisk(), hash: nativeHash() },
        settings: { endpoint: `http://${MINIO_DOMAIN}:${minio.port}`, addressing: "virtual" },
        outside: {
          variables: minio.variables,
          web: (url, init) => fetch(url, { ...init, client }),
        },
      },
    );
    const said: string[] = [];
    for (const size of [9, 6 * MIB]) {
      const file = await store.write(`f ${size}+\x01`, content(size));
      assert.equal(await summary(file.read()), await summary(content(size)));
      assert.deepEqual(await store.list(), [`f ${size}+\x01`]);
      await file.discard().catch(({ message }) => said.push(message));
    }
    const named = said.map((text) =>
      /^version (\S+) of s3:.* is left .* delete marker$/.exec(text)?.[1]
    );
    assert.deepEqual(named.sort(), (await minio.versions(bucket)).sort());
    assert.equal(named.length, bucket === "locked" ? 2 : 0);
    assert.deepEqual(await store.list(), []);
  }
});

clusterTest("SIGTERM aborts the upload of a command, and that of a node", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  await fill(cluster);
  const objects = new ObjectStore("shop");
  const end = Promise.withResolvers<Response>();
  let [waiting, attempts] = [0, 0];
  objects.fault = ({ url }) => url.includes("partNumber=2") && ++waiting ? end.promise : undefined;
  await using server = Deno.serve(LOCAL, (request) => objects.handle(request));
  const variables = objects.variables(`http://127.0.0.1:${server.addr.port}`);
  const stopped = async (line: string): Promise<string> => {
    const before = waiting;
    const process = new RunningProcess(cluster.binary, command(cluster, line, variables));
    try {
      await until("the second part", () => waiting > before);
      assert.equal(objects.uploads.size, 1);
      process.signal("SIGTERM");
      const { code } = await process.end();
      // On a busy machine, the seconds for the abort may not be enough.
      if (/not (answer|stop) in time/.test(process.text) && attempts++ < 1) {
        objects.uploads.clear();
        return await stopped(line);
      }
      assert.deepEqual([objects.uploads.size, objects.buckets.get("shop")?.size], [0, 0]);
      return `${code} ${process.text}`;
    } finally {
      await process.kill();
    }
  };
  try {
    assert.equal(await stopped("backup s3://shop"), "1 keva: interrupted; nothing was written");
    await cluster.node("n1").stop();
    const serve = "serve -i n1 -w n1 --set backup.to=s3://shop";
    assert.match(await stopped(serve), /^0 [^]*backup failed.*was interrupted/);
  } finally {
    end.resolve(new Response());
  }
});

clusterTest("a store with the certificate of openssl req -x509 is refused with a cure that works", {
  nodes: 1,
  needs: [program("openssl", "openssl", "version")],
}, async ({ cluster }) => {
  await cluster.start();
  const cwd = cluster.directory;
  const backup = async (...more: string[]) => {
    const request =
      "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out store.pem -subj /CN=s " +
      "-addext subjectAltName=IP:127.0.0.1";
    await printed("openssl", { args: [...request.split(" "), ...more], cwd });
    const read = (name: string) => Deno.readTextFileSync(`${cwd}/${name}`);
    const objects = new ObjectStore("shop");
    const tls = { cert: read("store.pem"), key: read("key.pem") };
    await using server = Deno.serve({ ...LOCAL, ...tls }, (request) => objects.handle(request));
    const variables = objects.variables(`https://127.0.0.1:${server.addr.port}`);
    const trusting = { ...variables, AWS_CA_BUNDLE: "store.pem" };
    return await output(cluster.binary, command(cluster, "backup s3://shop", trusting));
  };
  const [, cure = ""] = /"openssl req -x509 … (.*?)"/.exec((await backup()).stderr) ?? [];
  const { stdout, stderr } = await backup(...cure.split(" "));
  assert.match(textOf(stdout) + stderr, /^Wrote s3:/);
});
