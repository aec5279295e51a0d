/** A test cluster and a folder on the real disk, for the commands that work with settings. */

import { ok, type RunEditor } from "../../../../src/base/mod.ts";
import type { KevaClient } from "../../../../src/client/mod.ts";
import { nativeDisk } from "../../../../src/server/platform/mod.ts";
import { on, withCluster } from "../machines.ts";

export type Setting = {
  /** Sends a request to the node as it is. */
  http(path: string, init: RequestInit): Promise<Response>;
  readonly client: KevaClient;
  readonly folder: string;
  /** Runs a command with the real disk. `@` in an argument stands for `folder`. */
  keva(
    line: string,
    options?: { stdin?: string; runEditor?: RunEditor; fetch?: typeof fetch },
  ): ReturnType<typeof on>;
  stored(): Promise<Record<string, string>>;
};

export function test(name: string, body: (setting: Setting) => Promise<void>): void {
  Deno.test(name, () => withSetting(body));
}

export function withSetting(body: (setting: Setting) => Promise<void>): Promise<void> {
  return withCluster(async (cluster) => {
    const [client, folder] = [cluster.node("n1").client(), await Deno.makeTempDir()];
    const text = (bytes?: Uint8Array) => new TextDecoder().decode(bytes);
    await body({
      client,
      folder,
      http: (path, init) => cluster.node("n1").fetch(`http://n1${path}`, init),
      keva: (line, { stdin = "", ...overrides } = {}) =>
        on(cluster, line.split(" ").map((word) => word.replace("@", folder)), {
          disk: nativeDisk(),
          stdin,
          overrides: { stateDirectory: folder, ...overrides },
        }),
      stored: async () =>
        Object.fromEntries(
          await Array.fromAsync(
            client.list({ values: true }),
            ({ key, value }) => [text(key), text(value)],
          ),
        ),
    }).finally(() => Deno.remove(folder, { recursive: true }));
  });
}

export function editor(
  change: (text: string) => string | Promise<string>,
): { runEditor: RunEditor } {
  return {
    async runEditor(path) {
      await Deno.writeTextFile(path, await change(await Deno.readTextFile(path)));
      return ok();
    },
  };
}
