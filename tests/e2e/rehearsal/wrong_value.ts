/** An operator gives three servers under `keva run --one-at-a-time` a wrong value, and corrects it. */

import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import type { InUse } from "../in_use/in_use.ts";
import { KevaStore } from "../in_use/keva_store.ts";
import { ENDPOINTS, SHARED } from "../in_use/site.ts";

const URL = "http://127.0.0.1:8090";
const SERVER = `const pool = BigInt(process.env.POOL);
require("node:http").createServer((_, answer) => answer.end(pool + "\\n")).listen(8090, "127.0.0.1");`;

export async function setWrongValue({ site, store }: InUse): Promise<void> {
  if (!(store instanceof KevaStore)) return;
  const machines = [...site.servers, site.laptop];
  site.write("web/server.cjs", SERVER);
  await store.admit({ folder: "web", prefixes: ["web/"], credential: "token" });
  await site.laptop.run("keva put web/env/POOL 10");
  const instances = machines.map((machine) =>
    machine.start(
      `cd ${SHARED}/web; exec keva run web/env/ -e ${ENDPOINTS} --cacert ca.pem --token-file token ` +
        `--one-at-a-time web/restarts --ready 'curl -sf ${URL}' -- node server.cjs`,
      (line) => site.log("web", `${machine.name} ${line}`),
    )
  );
  const count = (text: string) =>
    instances.flatMap(({ lines }) => lines).filter((line) => line.includes(text)).length;
  const served = async () => {
    const answers = await Promise.all(machines.map((one) => one.try(`curl -sf ${URL}`)));
    const values = answers.filter(({ code }) => code === 0).map(({ text }) => text.trim());
    assert.ok(values.length >= 2, `only ${values.length} of three instances serve`);
    return values.join();
  };
  const put = async (setting: string, expected: string, isOver: () => boolean) => {
    await site.laptop.run(`keva put web/env/${setting}`);
    await until(
      `${expected} after ${setting}`,
      async () => await served() === expected && isOver(),
    );
    site.log("web", `after ${setting}, the instances serve ${expected}`);
  };
  try {
    await until("three ready instances", () => count("is ready") === 3);
    await put("POOL 2O", "10,10", () => count("not restarting") >= 2);
    await put("COLOUR red", "10,10", () => count("has failed, so") >= 2);
    await put("POOL 20", "20,20,20", () => count("is ready") === 6);
  } finally {
    for (const instance of instances) instance.signalGroup("SIGTERM");
    await Promise.all(instances.map((instance) => instance.end()));
  }
}
