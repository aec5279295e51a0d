/**
 * The profiles of `keva login`, in the user's folder for settings.
 *
 * ```
 * profiles/NAME.json   a profile; one file, so that it changes as a whole
 * profiles/NAME.pem    a copy of its authority, for other programs
 * current              the name of the profile that commands use
 * login-HASH           the nonce of a login that has not finished
 * lock                 held by whoever changes any of these
 * ```
 */

import {
  CommandError,
  DiskError,
  type DiskLock,
  err,
  ignoreDiskError,
  jsonFault,
  ok,
  orThrow,
  readOrFail,
  type Result,
  sleep,
  usageError,
} from "../../../base/mod.ts";
import { parseEndpoint } from "../../../client/mod.ts";
import { readTextFile } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { writePrivateFile } from "../io/secret_output.ts";

export type Profile = {
  readonly name: string;
  readonly cluster: string;
  /** The unique id of the cluster, which tells clusters with the same name apart. */
  readonly origin: string;
  /** The name of the token. */
  readonly user: string;
  readonly token: string;
  /** As URLs, in the order in which they are tried. */
  readonly endpoints: readonly string[];
  /** The `endpoints` that are members. Updates keep all other endpoints, such as load balancers. */
  readonly members: readonly string[];
  /** Set if this machine reaches no member directly. Updates then leave `endpoints` as they are. */
  readonly hasFixedEndpoints?: boolean;
  /** The certificates of the trusted authority, as PEM. Empty without TLS. */
  readonly authority: string;
  /** True if `authority` is not the cluster's own CA, and so may also sign for other servers. */
  readonly isExternal: boolean;
  /** The hash of the invitation's secret, by which a repeated login finds this profile. */
  readonly invitation: string;
};

const NAME = /^[A-Za-z0-9][\w.@-]{0,63}$/;
const TEXT_FIELDS = ["cluster", "origin", "user", "token", "authority", "invitation"] as const;
const CURRENT = "current";
const LOCK_WAIT_MS = 10_000;
const LOCK_POLL_MS = 20;

export function checkProfileName(name: string): string {
  if (NAME.test(name)) return name;
  throw usageError(
    "the name of a profile is 1 to 64 letters, digits and . _ @ -, the first a letter or a digit",
  );
}

export class Profiles {
  readonly directory: string;
  readonly #context: Context;

  /** Throws {@link CommandError} without a home directory. */
  constructor(context: Context) {
    if (context.configDirectory === undefined) {
      throw new CommandError("there is no folder for profiles; set HOME or XDG_CONFIG_HOME");
    }
    this.directory = context.configDirectory;
    this.#context = context;
  }

  /** The name of the profile that commands use by default, if there is one. */
  get current(): string | undefined {
    const name = this.readFile(CURRENT)?.trim() ?? "";
    return NAME.test(name) && this.has(name) ? name : undefined;
  }

  names(): string[] {
    const path = `${this.directory}/profiles`;
    return readOrFail(path, () => this.#context.ports.disk.list(path))
      .filter((file) => file.endsWith(".json"))
      .map((file) => file.slice(0, -".json".length)).filter((name) => NAME.test(name)).sort();
  }

  has(name: string): boolean {
    const { disk } = this.#context.ports;
    return ignoreDiskError(() => disk.exists(`${this.directory}/${fileOf(name)}`)) ?? false;
  }

  read(name: string): Result<Profile, string> {
    if (!this.has(checkProfileName(name))) {
      return err(`there is no profile ${name}; "keva profile list" shows those that there are`);
    }
    const text = this.readFile(fileOf(name));
    if (text === undefined) {
      return err(this.damaged(name, "it cannot be read; check its owner and mode"));
    }
    const profile = parse(name, text);
    return profile.ok ? profile : err(this.damaged(name, profile.error));
  }

  /** Like `read`, but throws {@link CommandError} if the profile is missing or damaged. */
  get(name: string): Profile {
    return orThrow(this.read(name));
  }

  damaged(name: string, fault: string): string {
    return `the profile ${this.directory}/${fileOf(name)} is damaged: ${fault}. It may have the ` +
      "only copy of a token, so correct it, or else move it aside and log in again";
  }

  /** Returns the path of the profile's `.pem` file, after rewriting it if it is out of date. */
  async authorityFile(name: string): Promise<string> {
    const file = authorityFileOf(name);
    if (this.readFile(file) !== this.get(name).authority) {
      await this.locked(() => this.write(this.get(name)));
    }
    return `${this.directory}/${file}`;
  }

  /** Undefined if the file cannot be read. */
  readFile(file: string): string | undefined {
    return readTextFile(this.#context, `${this.directory}/${file}`);
  }

  /** Runs `change` while no other process changes profiles. Throws {@link CommandError}. */
  async locked<T>(change: () => Promise<T>, waitMs = LOCK_WAIT_MS): Promise<T> {
    try {
      const lock = await this.#lock(waitMs);
      try {
        return await change();
      } finally {
        lock.release();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      throw new CommandError(`cannot write in ${this.directory}: ${error.reason}`);
    }
  }

  // The following methods may be called only inside `locked`.

  async write({ name, ...fields }: Profile): Promise<void> {
    if (fields.authority !== "") await this.writeFile(authorityFileOf(name), fields.authority);
    await this.writeFile(fileOf(name), `${JSON.stringify(fields, null, 2)}\n`);
  }

  async use(name: string): Promise<void> {
    await this.writeFile(CURRENT, `${name}\n`);
  }

  remove(name: string): void {
    if (this.current === name) this.removeFile(CURRENT);
    this.removeFile(authorityFileOf(name));
    this.removeFile(fileOf(name));
  }

  /** Writes a file that only its owner can read, unless it has this text already. */
  async writeFile(file: string, text: string): Promise<void> {
    if (this.readFile(file) === text) return;
    await writePrivateFile(this.#context, { path: `${this.directory}/${file}`, text });
  }

  removeFile(file: string): void {
    this.#context.ports.disk.remove(`${this.directory}/${file}`);
  }

  async #lock(waitMs: number): Promise<DiskLock> {
    const { disk, clock } = this.#context.ports;
    const giveUpAt = clock.now() + waitMs;
    disk.makeDirectory(`${this.directory}/profiles`);
    while (true) {
      const lock = disk.lock(`${this.directory}/lock`);
      if (lock.ok) {
        this.#removeLeftovers();
        return lock.value;
      }
      if (clock.now() >= giveUpAt) {
        throw new CommandError("another keva command is changing the profiles; try again");
      }
      await sleep(clock, LOCK_POLL_MS);
    }
  }

  /** Removes the temporary files of killed processes, because they may contain a token. */
  #removeLeftovers(): void {
    const { disk } = this.#context.ports;
    for (const folder of [this.directory, `${this.directory}/profiles`]) {
      for (const file of disk.list(folder)) {
        if (/\.[0-9a-f]{8}\.new$/.test(file)) disk.remove(`${folder}/${file}`);
      }
    }
  }
}

function fileOf(name: string): string {
  return `profiles/${name}.json`;
}

function authorityFileOf(name: string): string {
  return `profiles/${name}.pem`;
}

/** Parses a profile. Unknown fields are kept, as a later version may need them. */
function parse(name: string, text: string): Result<Profile, string> {
  let fields: Record<string, unknown>;
  try {
    fields = { ...JSON.parse(text) };
  } catch {
    // Only the line is named, because the error of `JSON.parse` may quote the token.
    const line = text.slice(0, jsonFault(text)?.offset).split("\n").length;
    return err(`line ${line} is not valid JSON`);
  }
  const { endpoints, members, isExternal, token, authority } = fields;
  const scheme = authority === "" ? "http://" : "https://";
  const areUrls = (list: unknown): list is string[] =>
    Array.isArray(list) &&
    list.every((url) => typeof url === "string" && url.startsWith(scheme) && parseEndpoint(url).ok);
  const wrong = TEXT_FIELDS.find((field) => typeof fields[field] !== "string") ??
    Object.entries({
      token: /^[\w-]+$/.test(String(token)),
      isExternal: typeof isExternal === "boolean",
      members: areUrls(members),
      endpoints: areUrls(endpoints) && endpoints.length > 0,
    }).find(([, isValid]) => !isValid)?.[0];
  if (wrong === undefined) return ok({ ...fields, name } as Profile);
  return err(`"${wrong}" is missing or not valid`);
}
