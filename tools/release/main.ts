/** `deno task release` makes the files of a release in dist/release. It publishes nothing. */

import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import manifest from "../../package.json" with { type: "json" };
import { buildBinary, checkTarget, TARGETS } from "../build.ts";
import { bundleWithPackages } from "../bundle.ts";
import { taskFlags } from "../command_line.ts";
import { filesUnder, restrictUmask, ROOT } from "../paths.ts";
import { findRuntime, noRuntimeError } from "../runtime.ts";
import { writeArchive } from "./archive.ts";
import { sbomOfBinary } from "./binary_files.ts";
import { writeDeb } from "./debian.ts";
import { writeNpmPackages } from "./npm_packages.ts";
import { originOf, type Platform } from "./staging.ts";

const USAGE = `deno task release [--target TRIPLE] [--third-party-runtime]

Makes an archive for each platform, a .deb for those with Linux, the npm packages, their SBOMs and
SHA256SUMS in dist/release. Needs GNU tar, gzip, zip and dpkg-deb.

  --target TRIPLE        only for this platform, such as x86_64-unknown-linux-gnu
  --third-party-runtime  if Deno's runtime cannot be downloaded, uses a third party's copy from npm,
                         and says so in the release; the variable of the build has no effect here`;

const OUTPUT = `${ROOT}/dist/release`;

type Request = { readonly target: string | undefined; readonly thirdParty: boolean };

async function release(request: Request): Promise<void> {
  restrictUmask();
  const platforms = await buildPlatforms(request);
  await Deno.remove(OUTPUT, { recursive: true }).catch(() => {});
  await Deno.mkdir(OUTPUT);
  for (const platform of platforms) {
    const writers = platform.target.includes("linux") ? [writeArchive, writeDeb] : [writeArchive];
    await Promise.all(writers.map((write) => write(platform, OUTPUT)));
    const sbom = await sbomOfBinary(platform, await Deno.readFile(platform.binary));
    await writeFile(`${OUTPUT}/keva-${manifest.version}-${platform.target}.cdx.json`, sbom.content);
  }
  await writeNpmPackages(OUTPUT);
  const origins = platforms.map(originOf).join("");
  await Deno.writeTextFile(`${OUTPUT}/BUILD.txt`, origins);
  await writeChecksums();
  console.log(`\n${filesUnder("dist/release").join("\n")}\n\n${origins.trimEnd()}`);
}

async function buildPlatforms({ target: only, thirdParty }: Request): Promise<Platform[]> {
  const platforms: Platform[] = [];
  const targets = only === undefined ? await possibleTargets(thirdParty) : [only];
  const { packages } = await bundleWithPackages(ROOT, "main.ts", { shortNames: true });
  for (const target of targets) {
    const runtime = await findRuntime({ target, thirdParty });
    if (runtime.kind === "none") throw noRuntimeError(runtime, { target, task: "release" });
    const binary = await buildBinary({ target, thirdParty });
    platforms.push({ target, runtime, binary, packages });
  }
  return platforms;
}

/** This machine's comes first, because the build can try its result. */
async function possibleTargets(thirdParty: boolean): Promise<string[]> {
  const own = Deno.build.target;
  const others = TARGETS.filter((target) => target !== own);
  const { kind } = await findRuntime({ thirdParty });
  if (kind !== "given" && kind !== "third-party") return [own, ...others];
  console.log(`Left out, because they need the official runtime: ${others.join(", ")}`);
  return [own];
}

/** In the format of `sha256sum`. */
async function writeChecksums(): Promise<void> {
  let lines = "";
  for (const path of filesUnder("dist/release")) {
    const digest = createHash("sha256").update(await Deno.readFile(`${ROOT}/${path}`)).digest(
      "hex",
    );
    lines += `${digest}  ${path.split("/").at(-1)}\n`;
  }
  await Deno.writeTextFile(`${OUTPUT}/SHA256SUMS`, lines);
}

const { target, "third-party-runtime": thirdParty } = taskFlags(USAGE, {
  target: "text",
  "third-party-runtime": "switch",
});
try {
  checkTarget(target);
  await release({ target, thirdParty });
} catch (error) {
  console.error(`release: ${error instanceof Error ? error.message : error}`);
  Deno.exit(1);
}
