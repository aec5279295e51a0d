/** Counts what backups in a bucket cost, and times the real commands on a day of change files. */

import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { BINARY } from "../../tests/e2e/support/cluster.ts";
import { output } from "../../tests/e2e/support/process.ts";
import { ObjectStore } from "../../tests/support/object_store.ts";
import { freePorts } from "../../tests/support/ports.ts";
import { pause } from "../../tests/support/wait.ts";
import { buildBinary } from "../../tools/build.ts";
import { taskFlags } from "../../tools/command_line.ts";
import { filesOf } from "./day.ts";
import { countHour } from "./traffic.ts";

const USAGE =
  `deno task bench:backup [--hours 24] [--writes 1] [--delay 30] [--encrypted] [--no-count]

  --hours      the hours of change files that the commands read
  --writes     the writes of 100 bytes per second in the busy cluster
  --delay      the milliseconds that each request of a command takes
  --encrypted  encrypt the backups
  --no-count   only time the commands`;
const HOURS_PER_MONTH = 720;

const { hours = 24, writes = 1, delay = 30, encrypted, "no-count": noCount } = taskFlags(USAGE, {
  hours: "count",
  writes: "count",
  delay: "seed",
  encrypted: "switch",
  "no-count": "switch",
});
if (!Deno.env.has("E2E_BINARY")) await buildBinary();
const identity = await generateX25519Identity();
const recipients = encrypted ? [await identityToRecipient(identity)] : [];

const plan = { recipients, writesPerSecond: writes };

if (!noCount) {
  const [idle, hour] = [await countHour({ ...plan, writesPerSecond: 0 }), await countHour(plan)];
  const monthly = (amount = 0) => Math.round(amount * HOURS_PER_MONTH);
  console.log(`A month of one node, as ${HOURS_PER_MONTH} times a simulated hour:`);
  console.table(
    Object.fromEntries(
      [...hour].sort().map((
        [what, busy],
      ) => [what, { idle: monthly(idle.get(what)), busy: monthly(busy) }]),
    ),
  );
}

const [objects, files] = [new ObjectStore(), await filesOf(hours, plan)];
objects.buckets.set("shop", files);
objects.pageSize = 1_000;
const server = Deno.serve(
  { hostname: "127.0.0.1", port: 0, onListen() {} },
  (request) => pause(delay).then(() => objects.handle(request)),
);
const cwd = Deno.makeTempDirSync({ prefix: "keva-bench-" });
const env = {
  ...objects.variables(`http://127.0.0.1:${server.addr.port}`),
  AWS_ENDPOINT_URL_S3: "",
};

async function time(what: string, line: string): Promise<void> {
  const [startedAt, before] = [performance.now(), objects.requests.length];
  const args = `${line}${encrypted ? " --age-identity key" : ""}`.split(" ");
  const { code, stderr } = await output("bash", {
    args: ["-c", 'TIMEFORMAT="%U %S"; time "$@"', "bash", BINARY, ...args],
    cwd,
    env,
    timeoutMs: 7_200_000,
  });
  if (code !== 0) throw new Error(stderr);
  const seconds = (performance.now() - startedAt) / 1_000;
  const cpu = stderr.trim().split(/\s/).slice(-2).reduce((sum, text) => sum + parseFloat(text), 0);
  console.log(
    `${what}: ${seconds.toFixed(1)} s, ${cpu.toFixed(1)} s of CPU, ${
      objects.requests.length - before
    } requests`,
  );
}

try {
  Deno.writeTextFileSync(`${cwd}/key`, identity);
  const named = (ending: RegExp) => [...files.keys()].filter((name) => ending.test(name)).sort();
  console.log(`${named(/\.changes(\.age)?$/).length} change files, ${delay} ms for each request`);
  const restore = `init --from s3://shop --no-serve -i n1 --listen 127.0.0.1:${freePorts(2)} -w`;
  await time("verify", "backup verify s3://shop");
  await time("restore", `${restore} newest`);
  for (const name of named(/\.snap(\.age)?$/).slice(1)) files.delete(name);
  await time("restore that replays all change files", `${restore} oldest`);
} finally {
  Deno.removeSync(cwd, { recursive: true });
  await server.shutdown();
}
