import assert from "node:assert/strict";
import { systemProcess } from "../../../../src/server/platform/mod.ts";
import { PERMISSIONS } from "../../../../tools/npm/deno_options.js";
import { ROOT } from "../../../../tools/paths.ts";
import { OWN_MOUNTS, sampleControlGroup } from "../../../support/control_group.ts";
import { LINUX, testWith } from "../../../support/needs.ts";

Deno.test("systemProcess.usage() reports memory and CPU time", () => {
  const before = systemProcess.usage();
  assert.ok(before.heapBytes > 1e6 && before.residentBytes > before.heapBytes);
  while (systemProcess.usage().cpuSeconds === before.cpuSeconds);
  assert.ok(systemProcess.usage().cpuSeconds > before.cpuSeconds);
});

/** Runs in its own process, because other tests of this process open files too. */
const FILES = `
import { systemProcess } from "${ROOT}/src/server/platform/mod.ts";
const open = () => systemProcess.usage().openFiles;
const before = open();
const file = Deno.openSync("/dev/null");
const holding = open();
file.close();
const [ten, spare] = [systemProcess.spareFiles(10), systemProcess.spareFiles(30_000)];
console.log(JSON.stringify({ before, holding, ten, spare, after: open() }));`;

testWith("systemProcess counts open files, and those to spare up to the limit of the process", [
  LINUX,
], async () => {
  const limit = 500;
  const run = [Deno.execPath(), "eval", "--ext=ts", FILES];
  const { stdout, stderr } = await new Deno.Command("sh", {
    args: ["-c", `ulimit -n ${limit} && exec "$0" "$@"`, ...run],
    cwd: ROOT,
  }).output();
  const text = new TextDecoder().decode(stdout);
  assert.notEqual(text, "", new TextDecoder().decode(stderr));
  const { before, holding, ten, spare, after } = JSON.parse(text);
  assert.equal(holding, before + 1);
  assert.equal(ten, 10);
  assert.ok(spare <= limit && spare >= limit - before - 1, `${spare} of ${limit}`);
  assert.equal(after, before, "it leaves nothing open");
});

const MEMORY = `
import { systemProcess } from "${ROOT}/src/server/platform/process/usage.ts";
console.log(String(systemProcess.memoryLimitBytes()));`;

testWith("systemProcess takes the memory limit from the control group, or from the machine", [
  LINUX,
  OWN_MOUNTS,
], async () => {
  const machine = String(Deno.systemMemoryInfo().total);
  const directory = await Deno.makeTempDir({ prefix: "keva-groups-" });
  await Deno.writeTextFile(`${directory}/limit.ts`, MEMORY);
  const limitWith = async (version: 1 | 2, limit: string, flags = PERMISSIONS) => {
    const { launcher: [command, ...args], setLimit } = sampleControlGroup(directory, version);
    setLimit(limit);
    const { stdout, stderr } = await new Deno.Command(command as string, {
      args: [
        ...args,
        Deno.execPath(),
        "run",
        "-c",
        `${ROOT}/deno.json`,
        ...flags,
        `${directory}/limit.ts`,
      ],
    }).output();
    return new TextDecoder().decode(stdout.length > 0 ? stdout : stderr).trim();
  };
  try {
    assert.equal(await limitWith(1, "268435456"), "268435456");
    assert.equal(await limitWith(1, "9223372036854771712"), machine);
    assert.equal(await limitWith(2, "536870912"), "536870912");
    assert.equal(await limitWith(2, "max"), machine);
    assert.equal(await limitWith(2, `${machine}0`), machine);
    assert.equal(await limitWith(2, "max", []), "undefined", "without the permission");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

/** Prints the limit as the program sees it, before and after the file of its argument has changed. */
const CHANGING = `
import { revokeSpawnPermissions } from "${ROOT}/src/server/platform/process/process.ts";
import { preopenCgroupFiles } from "${ROOT}/src/server/platform/process/control_group.ts";
import { systemProcess } from "${ROOT}/src/server/platform/process/usage.ts";
preopenCgroupFiles();
await revokeSpawnPermissions();
const before = systemProcess.memoryLimitBytes();
Deno.writeTextFileSync(Deno.args[0], Deno.readTextFileSync(Deno.args[0]).replace("1000", "2000"));
console.log(before, systemProcess.memoryLimitBytes(), Deno.permissions.querySync({ name: "ffi" }).state);`;

testWith("the lowest limit counts, also of groups further up, and may change later", [
  LINUX,
  OWN_MOUNTS,
], async () => {
  const cases = [
    [2, "system.slice/keva.service/memory.high", "1000"],
    [2, "system.slice/memory.high", "1000"],
    [2, "system.slice/memory.max", "1000"],
    [2, "memory.max", "1000"],
    [1, "memory/memory.limit_in_bytes", "1000"],
    [1, "memory/keva/memory.stat", "rss 5\nhierarchical_memory_limit 1000\ntotal_rss 5"],
  ] as const;
  for (const [version, file, text] of cases) {
    const directory = await Deno.makeTempDir({ prefix: "keva-groups-" });
    try {
      const { launcher: [command, ...args], setLimit, write } = sampleControlGroup(
        directory,
        version,
      );
      setLimit("3000");
      write(file, text);
      await Deno.writeTextFile(`${directory}/limit.ts`, CHANGING);
      const script = [`${directory}/limit.ts`, `${directory}/groups/${file}`];
      const { stdout, stderr } = await new Deno.Command(command as string, {
        args: [
          ...args,
          Deno.execPath(),
          "run",
          "-c",
          `${ROOT}/deno.json`,
          ...PERMISSIONS,
          ...script,
        ],
        env: { NO_COLOR: "1" },
      }).output();
      assert.equal(
        new TextDecoder().decode(stdout.length > 0 ? stdout : stderr),
        "1000 2000 prompt\n",
        file,
      );
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  }
});

Deno.test("systemProcess reports the size of buffers beyond 4 GiB", () => {
  // Buffers that are never written take no memory.
  const buffers = Array.from({ length: 66 }, () => new ArrayBuffer(2 ** 26));
  const { bufferBytes } = systemProcess.usage();
  for (const buffer of buffers) buffer.transfer(0);
  assert.ok(bufferBytes >= 66 * 2 ** 26, `${bufferBytes} bytes`);
});
