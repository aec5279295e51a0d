/** A control group with a limit on memory, below that of this process. */

import { existsSync } from "node:fs";
import { machineNeed } from "../../support/needs.ts";
import { until } from "../../support/wait.ts";

const VERSIONS = [
  {
    line: /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m,
    root: "/sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    swap: (bytes: number) => ["memory.memsw.limit_in_bytes", bytes] as const,
  },
  {
    line: /^0::(.*)$/m,
    root: "/sys/fs/cgroup",
    limit: "memory.max",
    swap: () => ["memory.swap.max", 0] as const,
  },
];

/** In version 2, a group with processes of its own cannot limit the groups below it. */
export const CONTROL_GROUPS = machineNeed("control groups with a limit on memory", () => {
  try {
    Deno.removeSync(new ControlGroup(2 ** 30).path);
    return true;
  } catch {
    return false;
  }
});

export class ControlGroup {
  readonly path: string;

  constructor(limitBytes: number) {
    const own = Deno.readTextFileSync("/proc/self/cgroup");
    const version = VERSIONS.find(({ line }) => line.test(own));
    if (version === undefined) throw new Error("this process has no control group for memory");
    const { line, root, limit, swap } = version;
    this.path = `${root}${line.exec(own)?.[1]}/keva-test-${crypto.randomUUID()}`;
    Deno.mkdirSync(this.path);
    try {
      this.#write(limit, limitBytes);
      const [file, bytes] = swap(limitBytes);
      if (existsSync(`${this.path}/${file}`)) this.#write(file, bytes);
    } catch (error) {
      Deno.removeSync(this.path);
      throw error;
    }
  }

  /** A command that runs its arguments in this group. */
  get launcher(): string[] {
    return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', this.path];
  }

  /** Its processes must have been ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    await until(
      "an empty control group",
      () => Deno.remove(this.path).then(() => true, () => false),
    );
  }

  #write(file: string, bytes: number): void {
    Deno.writeTextFileSync(`${this.path}/${file}`, String(bytes), { create: false });
  }
}
