/** The machines of a cluster in use: three nodes, two for applications, and an operator's laptop. */

import { basename, dirname } from "node:path";
import { ROOT } from "../../../tools/paths.ts";
import { machineNeed, program, succeeds } from "../../support/needs.ts";
import { type Machine, MACHINES, Machines } from "../support/machines.ts";
import { printed } from "../support/process.ts";

export const SITE = [
  ...MACHINES,
  program("mkfs.ext4 (Debian: e2fsprogs)", "mkfs.ext4", "-V"),
  program("openssl", "openssl", "version"),
  machineNeed("loop devices", () => succeeds("losetup", "--find")),
];

/** All machines have this folder. */
export const SHARED = "/srv/shared";
/** Each node has a volume of its own here. */
export const DATA = "/var/lib/keva";
export const VOLUME_MIB = 512;
/** Real nodes have processors of their own, so these come before the applications. */
export const NICE_OF_NODES = -10;
export const NODES = ["host1", "host2", "host3"];
export const ENDPOINTS = NODES.map((name) => `https://${name}:3801`).join();
/** The name of the load balancer, which runs on each machine of the applications. */
export const BALANCER = "keva.example.net";

const MOUNT = `mount -o loop /run/volume ${DATA}`;
/** EXT4_IOC_SHUTDOWN with the flag NOLOGFLUSH drops all that the volume has not synced. */
const DROP_UNSYNCED =
  `findmnt --noheadings --output SOURCE --mountpoint ${DATA} | grep ^/dev/loop &&
  perl -e 'open(F, "${DATA}") && ioctl(F, 0x8004587d, $flag = pack("L", 2)) or die $!'`;

export class Site implements AsyncDisposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "keva-in-use-" });
  readonly #logs: string;
  readonly machines: Machines;

  /** `logs` is a folder that outlasts the site. */
  constructor(logs: string) {
    this.#logs = logs;
    for (const path of [logs, this.path("bin")]) Deno.mkdirSync(path, { recursive: true });
    this.machines = new Machines(this.#directory, {
      mounts: { [SHARED]: this.path(""), [`${ROOT}/node_modules`]: `${ROOT}/node_modules` },
      log: (line) => this.log("operator", line),
    });
  }

  async boot(): Promise<void> {
    for (const name of [...NODES, "laptop", "app1", "app2"]) {
      const machine = await this.machines.get(name);
      await machine.run(`PATH=${SHARED}/bin:$PATH; echo 127.0.0.1 ${BALANCER} >> /etc/hosts`);
    }
    await Promise.all(this.nodes.map((node) => this.newVolume(node)));
  }

  get nodes(): Machine[] {
    return this.#named("host");
  }

  get servers(): Machine[] {
    return this.#named("app");
  }

  get laptop(): Machine {
    return this.#named("laptop")[0] as Machine;
  }

  /** Where the test finds a file of the shared folder. */
  path(name: string): string {
    return `${this.#directory}/shared/${name}`;
  }

  write(name: string, text: string): void {
    Deno.mkdirSync(dirname(this.path(name)), { recursive: true });
    Deno.writeTextFileSync(this.path(name), text);
  }

  /** Machines see neither home directories nor /usr/local/bin, where a program may be. */
  async install(program: string, name = basename(program)): Promise<void> {
    const args = ["-c", 'cp --no-clobber "$(command -v "$0")" "$1" || test -x "$1"', program];
    await printed("sh", { args: [...args, this.path(`bin/${name}`)] });
  }

  /** Writes `name`.pem and `name`.key for a server with these host names. */
  async selfSign(name: string, hosts: readonly string[]): Promise<void> {
    await this.laptop.run(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \\
      -subj /CN=test -addext subjectAltName=${hosts.map((host) => `DNS:${host}`)} \\
      -keyout ${SHARED}/${name}.key -out ${SHARED}/${name}.pem`);
  }

  async newVolume(node: Machine): Promise<void> {
    await node.run(`umount --quiet ${DATA}; rm -f /run/volume
      mkfs.ext4 -q /run/volume ${VOLUME_MIB}M && ${MOUNT} && install -d -o keva -g keva -m 0700 ${DATA}`);
  }

  /** No process may use the volume any more. */
  async dropUnsynced(node: Machine): Promise<void> {
    await node.run(`${DROP_UNSYNCED} && umount ${DATA} && ${MOUNT}`);
  }

  log(name: string, line: string): void {
    const text = `${new Date().toISOString()} ${line}\n`;
    Deno.writeTextFileSync(`${this.#logs}/${name}.log`, text, { append: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { name, journal } of this.nodes) this.log(name, journal);
    await this.machines.close();
    await Deno.remove(this.#directory, { recursive: true });
  }

  #named(start: string): Machine[] {
    return this.machines.booted.filter(({ name }) => name.startsWith(start));
  }
}
