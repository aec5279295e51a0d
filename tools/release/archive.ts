/** The archive for a platform: one folder with the binary, the manual and an example configuration. */

import manifest from "../../package.json" with { type: "json" };
import { COMPLETION_SCRIPTS } from "../../src/apps/cli/completion/scripts.ts";
import { filesAboutBinary } from "./binary_files.ts";
import { manualFiles } from "./pages.ts";
import { run } from "./programs.ts";
import {
  datedManualPage,
  exampleConfiguration,
  type Platform,
  projectFiles,
  withStaged,
} from "./staging.ts";

/** Writes a `.zip` for Windows and a `.tar.gz` for other platforms into the directory `output`. */
export async function writeArchive(platform: Platform, output: string): Promise<void> {
  const name = `keva-${manifest.version}-${platform.target}`;
  const isForWindows = platform.target.includes("windows");
  const binary = await Deno.readFile(platform.binary);
  const files = [
    { path: isForWindows ? "keva.exe" : "keva", content: binary, isProgram: true },
    ...await filesAboutBinary(platform, binary),
    { path: "keva.toml.example", content: exampleConfiguration() },
    { path: "man/keva.1", content: await datedManualPage() },
    { path: "completions/keva.bash", content: COMPLETION_SCRIPTS.bash },
    { path: "completions/_keva", content: COMPLETION_SCRIPTS.zsh },
    { path: "completions/keva.fish", content: COMPLETION_SCRIPTS.fish },
    ...projectFiles("LICENSE"),
    ...manualFiles(),
  ].map((file) => ({ ...file, path: `${name}/${file.path}` }));
  await withStaged(files, ({ directory: cwd, paths, env }) => {
    if (isForWindows) {
      return run("zip", { args: ["-X", `${output}/${name}.zip`, ...paths], cwd, env });
    }
    const flags = ["--format=ustar", "--owner=0", "--group=0", "--numeric-owner", "--no-recursion"];
    return run("tar", { args: [...flags, "-czf", `${output}/${name}.tar.gz`, ...paths], cwd, env });
  });
}
