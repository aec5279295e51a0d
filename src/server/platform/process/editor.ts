/** Opens a file in the user's editor. */

import { err, ok, type RunEditor } from "../../../base/mod.ts";
import { reasonOf } from "./program_failure.ts";
import { envBeforeLauncher } from "./launcher.ts";

/** Returns a function that runs the editor. It gets the environment as it is at this call. */
export function editorRunner(): RunEditor {
  const env = envBeforeLauncher();
  const isWindows = Deno.build.os === "windows";
  const named = env["VISUAL"] || env["EDITOR"];
  const editor = named || (isWindows ? "notepad" : "vi");
  return async (path) => {
    // vi would print the value into the log of a job.
    if (!named && !Deno.stdout.isTerminal()) return err("there is no terminal for the editor");
    // The variable may have arguments, so a shell reads it. The editor stays in this session,
    // because it needs the terminal. The trap keeps Ctrl-C in the editor from ending the shell.
    const [shell, ...args] = isWindows
      ? ["cmd", "/c", ...editor.split(" "), path]
      : ["/bin/sh", "-c", `trap : INT QUIT; ${editor} "$@"`, editor, path];
    try {
      const options = { args, clearEnv: true, env, stdin: "inherit" } as const;
      const { code } = await new Deno.Command(shell as string, options).spawn().status;
      if (code === 0) return ok();
      const isMissing = code === 126 || code === 127;
      return err(
        `the editor ${editor} ${isMissing ? "cannot run (set EDITOR)" : `ended with ${code}`}`,
      );
    } catch (error) {
      return err(
        `the editor ${editor} cannot run: ${reasonOf(error)}`,
      );
    }
  };
}
