/** Reads a backup with each kind of role, from mocks of AWS's services. roles_test.ts runs this. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { concat } from "../../../src/base/mod.ts";
import { ObjectStore } from "../../support/object_store.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { BINARY } from "./cluster.ts";

assert.ok(
  Deno.networkInterfaces().every(({ name }) => name === "lo"),
  "this needs a network of its own",
);

const objects = new ObjectStore("shop");
const cluster = await SimCluster.started({ nodes: 1 });
const { frames } = valueOf(cluster.node("n1").backup());
const parts = Array.fromAsync({ [Symbol.asyncIterator]: () => frames }, (frame) => frame.slice());
objects.buckets.get("shop")?.set("a.snap", concat(await cluster.wait(parts)));

const { id, secret } = objects.credentials;
const expiry = new Date(Date.now() + 3_600_000);
const keys = {
  AccessKeyId: id,
  SecretAccessKey: secret,
  Token: "session",
  SessionToken: "session",
  Expiration: expiry.toISOString(),
};
const asked = new Set<string>();
let refusesNext = false;
let handedOut = 0;
const tag = (name: string, text: string) => `<${name}>${text}</${name}>`;

async function answer(request: Request): Promise<Response> {
  const [{ pathname }, { headers }] = [new URL(request.url), request];
  if (pathname.startsWith("/shop")) {
    assert.equal(headers.get("x-amz-security-token"), "session");
    if (!refusesNext) return await objects.handle(request);
    refusesNext = false;
    return new Response(tag("Error", tag("Code", "ExpiredToken")), { status: 400 });
  }
  const form = new URLSearchParams(await request.text());
  const call = form.get("Action") ?? pathname.split("/")[1] ?? "";
  asked.add(call);
  switch (call) {
    case "latest":
      return pathname.endsWith("/name") ? Response.json(keys) : new Response("name");
    case "agent":
      assert.equal(headers.get("authorization"), "of-pod");
      return Response.json(keys);
    case "revoked":
      refusesNext = ++handedOut === 1;
      return Response.json({ ...keys, ...refusesNext && { AccessKeyId: "revoked" } });
    case "broken":
      return new Response(secret);
    case "federation":
      return Response.json({
        roleCredentials: {
          accessKeyId: id,
          secretAccessKey: secret,
          sessionToken: "session",
          expiration: +expiry,
        },
      });
  }
  if (call !== "AssumeRole" && form.get("WebIdentityToken") !== "of-pod") {
    const error = tag("Code", "AccessDenied") + tag("Message", "Not authorized");
    return new Response(tag("ErrorResponse", tag("Error", error)), { status: 403 });
  }
  const fields = Object.entries(keys).map((pair) => tag(...pair)).join("");
  return new Response(tag(`${call}Response`, tag(`${call}Result`, tag("Credentials", fields))));
}

const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, answer);
const url = `http://127.0.0.1:${server.addr.port}`;
const home = Deno.makeTempDirSync({ prefix: "keva-roles-" });
const ARN = "arn:aws:iam::123456789012:role/keva";
const FILES = {
  token: "of-pod",
  wrong: "of-another",
  "node/keva.toml":
    `node = [{ identity = "a", address = "127.0.0.1", keva_port = 1, user_port = 2 }]
backup = { to = "s3://shop", instance_role = true }`,
  [`.aws/sso/cache/${createHash("sha1").update(url).digest("hex")}.json`]: JSON.stringify({
    accessToken: "t",
    expiresAt: expiry,
  }),
  ".aws/config": `[profile user]
aws_access_key_id = a
aws_secret_access_key = b
[profile assumed]
role_arn = ${ARN}
source_profile = user
[profile orphan]
role_arn = ${ARN}
source_profile = missing
[profile mistyped]
role-arn = ${ARN}
source_profile = user
[profile machine]
role_arn = ${ARN}
credential_source = Ec2InstanceMetadata
[profile person]
sso_start_url = ${url}
sso_region = eu-west-1
sso_account_id = 123456789012
sso_role_name = admin
`,
};

const WEB = { AWS_ROLE_ARN: ARN, AWS_WEB_IDENTITY_TOKEN_FILE: "token" };
const INSTANCE = { KEVA_BACKUP_INSTANCE_ROLE: "true" };
const CASES: [variables: Record<string, string>, calls: string, says?: RegExp][] = [
  [WEB, "AssumeRoleWithWebIdentity"],
  [
    { ...WEB, ...INSTANCE, AWS_WEB_IDENTITY_TOKEN_FILE: "wrong" },
    "AssumeRoleWithWebIdentity",
    /role\/keva \(Not authorized\)/,
  ],
  [{
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: "token",
  }, "agent"],
  [
    { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/broken` },
    "broken",
    /\(the answer is malformed\)/,
  ],
  [{ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/revoked` }, "revoked"],
  [{ AWS_PROFILE: "orphan" }, "", /cannot get credentials for the profile orphan/],
  [
    {
      AWS_PROFILE: "orphan",
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: "token",
    },
    "agent",
    /for the profile orphan .*the profile is incomplete/,
  ],
  [{ AWS_PROFILE: "mistyped", ...INSTANCE }, "latest", /the profile is incomplete/],
  [{ AWS_PROFILE: "assumed" }, "AssumeRole"],
  [{ AWS_PROFILE: "person" }, "federation"],
  [{}, "", /no credentials/],
  [INSTANCE, "latest"],
  [{ KEVA_WORKING_DIRECTORY: "node" }, "latest"],
  [{ AWS_PROFILE: "machine" }, "", /set backup.instance_role/],
  [{ AWS_PROFILE: "machine", ...INSTANCE }, "latest,AssumeRole"],
];

try {
  Deno.mkdirSync(`${home}/.aws/sso/cache`, { recursive: true });
  Deno.mkdirSync(`${home}/node`);
  for (const [name, text] of Object.entries(FILES)) Deno.writeTextFileSync(`${home}/${name}`, text);
  for (const [variables, calls, says = /^[^\n]* can be restored[^\n]*\n$/] of CASES) {
    asked.clear();
    const { stdout, stderr } = await new Deno.Command(BINARY, {
      args: ["backup", "verify", "s3://shop/a.snap"],
      cwd: home,
      clearEnv: true,
      env: {
        PATH: Deno.env.get("PATH") ?? "",
        HOME: home,
        AWS_ENDPOINT_URL: url,
        AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
        // In this mode, AWS's clients would ask the metadata service for the region.
        AWS_DEFAULTS_MODE: "auto",
        ...variables,
      },
    }).output();
    assert.match(new TextDecoder().decode(concat([stdout, stderr])), says);
    assert.equal([...asked].join(), calls);
  }
  assert.equal(handedOut, 2, "keys are kept until the store refuses them");
} finally {
  Deno.removeSync(home, { recursive: true });
  await server.shutdown();
}
