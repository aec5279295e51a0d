/**
 * Opens a URL with a secret in the user's browser. Other users can read the arguments of programs,
 * so the browser gets the name of a private file that redirects to the URL.
 */

import { tryOrUndefined } from "../calls.ts";
import { envBeforeLauncher } from "./launcher.ts";
import { revokeSpawnPermissions } from "./process.ts";

/** Returns a function that deletes the redirect file, or null if no browser could be started. */
export type OpenBrowser = (url: string) => Promise<(() => void) | null>;

/** Variables that may hold credentials, and so are not passed to the browser. */
const OWN_VARIABLES = /^(KEVA|DKV|ETCDCTL)_/;

/** Returns a function that opens the browser, and then revokes Deno's permission to spawn. */
export function browserOpener(): OpenBrowser {
  const variables = Object.entries(envBeforeLauncher());
  const env = Object.fromEntries(variables.filter(([name]) => !OWN_VARIABLES.test(name)));
  return async (url) => {
    const remove = open(url, env);
    await revokeSpawnPermissions();
    return remove;
  };
}

function open(url: string, env: Record<string, string>): (() => void) | null {
  const [program, ...args] = openerOf(Deno.build.os, env);
  if (program === undefined) return null;
  let directory: string | undefined;
  const remove = (): void => {
    tryOrUndefined(() => directory && Deno.removeSync(directory, { recursive: true }));
  };
  try {
    directory = Deno.makeTempDirSync({ prefix: "keva-ui-", ...placeForFile(env) });
    const file = `${directory}${Deno.build.os === "windows" ? "\\" : "/"}open.html`;
    const html = `<!doctype html><meta http-equiv="refresh" content="0;url=${url}">\n`;
    Deno.writeTextFileSync(file, html, { mode: 0o600 });
    const streams = { stdin: "null", stdout: "null", stderr: "null" } as const;
    // Detached, so that Ctrl-C does not end the browser.
    const options = { args: [...args, file], clearEnv: true, env, detached: true, ...streams };
    new Deno.Command(program, options).spawn().unref();
    return remove;
  } catch {
    remove();
    return null;
  }
}

/** The command that opens a file. Empty without a display, where a text browser would start. */
function openerOf(os: string, env: Record<string, string>): string[] {
  if (os === "windows") return ["rundll32", "url.dll,FileProtocolHandler"];
  if (os === "darwin") return env["SSH_CONNECTION"] ? [] : ["open"];
  return env["DISPLAY"] || env["WAYLAND_DISPLAY"] ? ["xdg-open"] : [];
}

/** Where to put the redirect file: the home directory if snap is used, as snaps cannot see /tmp. */
function placeForFile({ HOME: home }: Record<string, string>): { dir?: string } {
  return home && tryOrUndefined(() => Deno.statSync(`${home}/snap`).isDirectory)
    ? { dir: home }
    : {};
}
