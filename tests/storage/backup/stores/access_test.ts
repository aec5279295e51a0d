/** Where the address of a store and its credentials come from. No request leaves this process. */

import assert from "node:assert/strict";
import { asBackground, type Disk, type FetchRoleKeys, utf8 } from "../../../../src/base/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { systemClock } from "../../../../src/server/platform/mod.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { bucket, content, ENDPOINT, type Given, MIB, timed } from "../places.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "in-variable", AWS_SECRET_ACCESS_KEY: "hidden" };

const POD = { AWS_ROLE_ARN: "arn:r", AWS_WEB_IDENTITY_TOKEN_FILE: "/token" };

function keys(id: string, secret = "hidden"): string {
  return `aws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`;
}

function diskWith(files: Record<string, string>, disk = new MemoryDisk(systemClock())): MemoryDisk {
  disk.makeDirectory("/home/.aws");
  for (const [path, text] of Object.entries(files)) {
    disk.remove(path);
    disk.open(path, "create").writeAt(0, utf8(text));
  }
  return disk;
}

/** The URL, key id and region of the first request. */
async function asked(given: Given): Promise<string> {
  const objects = new ObjectStore();
  let seen = "";
  objects.fault = ({ url, headers }) => {
    const [, id, region] =
      /Credential=(.+?)\/\d+\/(.+?)\//.exec(headers.get("authorization") ?? "") ?? [];
    seen = `${url.replace(/\?.*/, "")} ${id} ${region}`;
    return new Response("<ListBucketResult/>");
  };
  await bucket(objects, { variables: {}, ...given }).list();
  return seen;
}

async function urlOf(given: Given): Promise<string | undefined> {
  return (await asked({ ...given, variables: { ...KEYS, ...given.variables } })).split(" ")[0];
}

Deno.test("credentials come from the file of the settings, else from variables, else their file", async () => {
  const objects = new ObjectStore("shop");
  const { id, secret } = objects.credentials;
  const disk = new MemoryDisk(systemClock());
  const text = `\ufeff# keys\r\n[other]\r\naws_access_key_id = x\r\n\r\n[default]\r\n` +
    `AWS_ACCESS_KEY_ID=${id}\r\naws_secret_access_key = ${secret} \r\n`;
  const file = disk.open("/keys", "create");
  file.writeAt(0, new TextEncoder().encode(text));
  const endpoint = { AWS_ENDPOINT_URL_S3: ENDPOINT, AWS_ENDPOINT_URL: "http://wrong" };
  const wrong = { AWS_ACCESS_KEY_ID: "x", AWS_SECRET_ACCESS_KEY: "y" };
  const inFile = { ...endpoint, AWS_SHARED_CREDENTIALS_FILE: "/keys" };
  const settings = { credentials: "/keys" };
  assert.deepEqual(await bucket(objects, { disk, variables: inFile }).list(), []);
  const preferred = { disk, settings, variables: { ...endpoint, ...wrong } };
  assert.deepEqual(await bucket(objects, preferred).list(), []);
  await assert.rejects(
    bucket(objects, { disk, variables: { ...inFile, AWS_PROFILE: "other" } }).list(),
    /\/keys has no aws_access_key_id and aws_secret_access_key under \[other\]/,
  );
});

Deno.test("without an endpoint, a bucket is at Amazon's store in the partition of its region", async () => {
  const domains = {
    "eu-central-1": "amazonaws.com",
    "us-gov-west-1": "amazonaws.com",
    "cn-north-1": "amazonaws.com.cn",
    "CN-Northwest-1": "amazonaws.com.cn",
    "eusc-de-east-1": "amazonaws.eu",
    "us-iso-east-1": "c2s.ic.gov",
    "us-isob-east-1": "sc2s.sgov.gov",
    "eu-isoe-west-1": "cloud.adc-e.uk",
    "us-isof-south-1": "csp.hci.ic.gov",
  };
  for (const [region, domain] of Object.entries(domains)) {
    const url = `https://shop.s3.${region.toLowerCase()}.${domain}/`;
    assert.equal(await urlOf({ settings: { region } }), url);
  }
  for (const name of ["shop.example", "Old_Shop"]) {
    const url = `https://s3.us-east-1.amazonaws.com/${name}/`;
    assert.equal(await urlOf({ where: `s3://${name}` }), url);
  }
});

Deno.test("the bucket is in the host of another store if that is asked for, and possible", async () => {
  const endpoint = "https://store.test:9000/s3";
  const [inHost, inPath] = ["https://shop.store.test:9000/s3/", `${endpoint}/shop/`];
  const variables = { AWS_S3_ADDRESSING_STYLE: "Virtual" };
  const cases: [Given, string][] = [
    [{ settings: { endpoint } }, inPath],
    [{ settings: { endpoint, addressing: "virtual" } }, inHost],
    [{ settings: { endpoint }, variables }, inHost],
    [{ settings: { endpoint, addressing: "path" }, variables }, inPath],
    [{ settings: { endpoint: "http://127.0.0.1:1" }, variables }, "http://127.0.0.1:1/shop/"],
    [{ settings: { endpoint: "http://[::1]:1" }, variables }, "http://[::1]:1/shop/"],
  ];
  for (const [given, url] of cases) assert.equal(await urlOf(given), url);
});

const PROFILES = {
  "/home/.aws/credentials": `[default]\n${keys("standard")}[ work ]\n${keys("of-work")}` +
    `[together]\n${keys("beside")}endpoint_url = http://beside.test\n`,
  "/home/.aws/config": `[default]
region = eu-west-1 ; Ireland
[profile work]
endpoint_url = http://work.test
s3 =
  addressing_style = virtual
region = office
[work]
region = not-a-profile
[profile "only here"]
${keys("in-config")}services = local
[services local]
dynamodb =
  endpoint_url = http://wrong.test
s3 =
  endpoint_url = http://local.test
[profile program]
credential_process = vault
`,
};

Deno.test("profiles in ~/.aws give what settings and variables do not", async () => {
  const disk = diskWith({ ...PROFILES, "/home/other": "[default]\nregion = sa-east-1" });
  const cases: [Record<string, string>, string][] = [
    [{}, "https://shop.s3.eu-west-1.amazonaws.com/ standard eu-west-1"],
    [{ AWS_PROFILE: "work" }, "http://shop.work.test/ of-work office"],
    [{ AWS_PROFILE: "work", AWS_REGION: "r", ...KEYS }, "http://shop.work.test/ in-variable r"],
    [{ AWS_PROFILE: "only here" }, "http://local.test/shop/ in-config us-east-1"],
    [{ AWS_CONFIG_FILE: "~/other" }, "https://shop.s3.sa-east-1.amazonaws.com/ standard sa-east-1"],
    [{ AWS_PROFILE: "together" }, "http://beside.test/shop/ beside us-east-1"],
    // The default profile is about another store.
    [{ AWS_ENDPOINT_URL: "http://a.test", ...KEYS }, "http://a.test/shop/ in-variable us-east-1"],
    [
      { AWS_ENDPOINT_URL: "http://a.test", AWS_SHARED_CREDENTIALS_FILE: "~/.aws/credentials" },
      "http://a.test/shop/ standard us-east-1",
    ],
  ];
  for (const [variables, expected] of cases) {
    assert.equal(await asked({ disk, variables }), expected);
  }
});

Deno.test("a wrong variable or profile is named before any request, without secrets", async () => {
  const disk = diskWith({ ...PROFILES, "/wrong": "[default]\nendpoint_url = store:9000" });
  const cases: [Record<string, string>, RegExp][] = [
    [
      { AWS_ENDPOINT_URL: "store.test:9000" },
      /^AWS_ENDPOINT_URL must be http:.* not "store.test:9000"$/,
    ],
    [{ AWS_ENDPOINT_URL_S3: "http://" }, /^AWS_ENDPOINT_URL_S3 must be http:/],
    [{ AWS_ENDPOINT_URL: "https://me:hidden@store.test" }, /not "https:\/\/…@store.test"$/],
    [{ AWS_CONFIG_FILE: "/wrong" }, /^endpoint_url in the profile default of \/wrong must be/],
    [{ AWS_REGION: "EU (Frankfurt)" }, /^AWS_REGION must be the name of a region/],
    [{ AWS_DEFAULT_REGION: "other.test/" }, /^AWS_DEFAULT_REGION must be the name of a region/],
    [{ AWS_S3_ADDRESSING_STYLE: "host" }, /must be one of auto, path, virtual, not "host"$/],
    [{ AWS_ACCESS_KEY_ID: "a" }, /^AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not/],
    [{ ...KEYS, AWS_ACCESS_KEY_ID: "“a”" }, /other than ASCII: check AWS_ACCESS_KEY_ID/],
    [{ ...KEYS, AWS_SESSION_TOKEN: "hidden\nb" }, /other than ASCII/],
    [{ AWS_PROFILE: "wrok" }, /^\/home\/.aws\/credentials has no .* under \[wrok\]$/],
    [{ AWS_PROFILE: "program" }, /gets its credentials by credential_process, which/],
    [{ AWS_PROFILE: "wrok", ...POD }, /under \[wrok\]$/],
  ];
  for (const [variables, says] of cases) {
    await assert.rejects(bucket(new ObjectStore(), { disk, variables }).check(), (error: Error) => {
      assert.deepEqual([error.name, /hidden/.test(error.message)], ["StoreError", false]);
      assert.match(error.message, says);
      return true;
    });
  }
});

Deno.test("credentials that are replaced during an upload are read again", async () => {
  const objects = new ObjectStore("shop");
  const write = (disk?: MemoryDisk) => {
    const { id, secret } = objects.credentials;
    return diskWith({ "/home/.aws/credentials": `[default]\n${keys(id, secret)}` }, disk);
  };
  const disk = write();
  objects.fault = ({ url }) => {
    if (!url.includes("partNumber=2")) return undefined;
    objects.credentials = { id: "next", secret: "with # inside" };
    write(disk);
    return undefined;
  };
  const store = bucket(objects, { disk, variables: { AWS_ENDPOINT_URL: ENDPOINT } });
  await store.write("f", content(6 * MIB));
  assert.deepEqual(await store.list(), ["f"]);
});

Deno.test("a home directory that hangs fails the request, and only if it is needed", async () => {
  const objects = new ObjectStore("shop");
  const clock = new VirtualClock();
  // It has none of the calls that would block.
  const disk = { background: asBackground(diskWith({}), () => new Promise(() => {})) } as Disk;
  const variables = { AWS_ENDPOINT_URL: ENDPOINT };
  const { error } = await timed(clock, bucket(objects, { disk, clock, variables }).list());
  assert.match(error ?? "", /\/home\/.aws\/config cannot be used: its file system does not answer/);
  assert.deepEqual(await bucket(objects, { disk, clock }).list(), []);

  const store = bucket(objects, { disk, clock, variables });
  const listing = store.list();
  store.interrupt?.();
  await assert.rejects(listing, /interrupted/);
});

Deno.test("fixed keys come before roles, and the role of the machine needs its setting", async () => {
  const fetchRoleKeys: FetchRoleKeys = ({ usesInstanceRole }) =>
    Promise.resolve({ accessKeyId: usesInstanceRole ? "any" : "named", secretAccessKey: "s" });
  const disk = diskWith({ "/config": "[default]\nrole_arn = r" });
  const idOf = async (variables: Record<string, string>, usesInstanceRole = true) =>
    (await asked({ disk, variables, settings: { usesInstanceRole }, fetchRoleKeys })).split(" ")[1];
  const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: "http://agent.test" };
  for (const role of [container, POD, { AWS_CONFIG_FILE: "/config" }]) {
    assert.equal(await idOf(role, false), "named");
    assert.equal(await idOf({ ...role, ...KEYS }), "in-variable");
  }
  assert.equal(await idOf({}), "any");
  await assert.rejects(idOf({}, false), /no credentials.*backup.instance_role/);
  await assert.rejects(idOf({ AWS_EC2_METADATA_DISABLED: "true" }), /forbids it/);
  await assert.rejects(idOf({ AWS_WEB_IDENTITY_TOKEN_FILE: "/token" }), /AWS_ROLE_ARN is not/);
  await assert.rejects(
    idOf({ AWS_CONTAINER_CREDENTIALS_FULL_URI: "https://agent.test" }),
    /must be the http:/,
  );
});

Deno.test("a check asks for no keys of a role, and refused ones are renewed", async () => {
  const objects = new ObjectStore("shop");
  let held: typeof objects.credentials | undefined;
  const fetchRoleKeys: FetchRoleKeys = ({ isRefused }) => {
    if (held === undefined || isRefused) held = objects.credentials;
    return Promise.resolve({ accessKeyId: held.id, secretAccessKey: held.secret });
  };
  const variables = { ...POD, AWS_ENDPOINT_URL: ENDPOINT };
  const store = bucket(objects, { fetchRoleKeys, variables });
  await store.check();
  assert.equal(held, undefined);
  objects.fault = ({ url }) =>
    void (url.includes("partNumber=2") && (objects.credentials = { id: "next", secret: "s" }));
  await store.write("f", content(6 * MIB));
  assert.deepEqual(await store.list(), ["f"]);
});

Deno.test("parallel requests read the profile once, because each read occupies a thread", async () => {
  const objects = new ObjectStore("shop");
  let reads = 0;
  const disk = {
    background: asBackground(diskWith({}), () => Promise.resolve(void reads++)),
  } as Disk;
  const store = bucket(objects, {
    disk,
    variables: { ...objects.variables(ENDPOINT), AWS_PROFILE: "a" },
  });
  await Promise.all(Array.from({ length: store.filesAtOnce }, () => store.list()));
  assert.equal(reads, 1);
});
