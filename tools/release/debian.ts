/** The Debian package. The scripts that dpkg runs are in the folder `debian`. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import manifest from "../../package.json" with { type: "json" };
import { COMPLETION_SCRIPTS } from "../../src/cli/completion/scripts.ts";
import { LICENSES } from "../bundle.ts";
import { ROOT } from "../paths.ts";
import { run } from "./programs.ts";
import {
  datedManualPage,
  exampleConfiguration,
  type File,
  originOf,
  type Platform,
  projectFiles,
  withStaged,
} from "./staging.ts";

/** For dpkg, a version with "~" comes before the one without, as 1.0.0-rc.1 does before 1.0.0. */
const VERSION = manifest.version.replaceAll("-", "~");

const EXAMPLE = "etc/keva/keva.toml.example";
const DOCUMENTS = "usr/share/doc/keva";

/** Writes the package into the directory `output`. */
export async function writeDeb(platform: Platform, output: string): Promise<void> {
  const binary = await Deno.readFile(platform.binary);
  const files = await installedFiles(platform, binary);
  const architecture = platform.target.startsWith("x86_64") ? "amd64" : "arm64";
  const sizeBytes = files.reduce((sum, { content }) => sum + content.length, 0);
  const control = `Package: keva
Version: ${VERSION}
Architecture: ${architecture}
Maintainer: The Keva authors
Installed-Size: ${Math.ceil(sizeBytes / 1024)}
Depends: libc6 (>= ${glibcVersionOf(binary)}), libgcc-s1, passwd
Section: database
Priority: optional
Description: distributed key-value store
 Several nodes keep the same data and agree on every change through Raft.
 The package has the node, the command line and a unit for systemd.
 .
 ${originOf(platform)}`;
  const digests = files.map(({ path, content }) =>
    `${createHash("md5").update(content).digest("hex")}  ${path}\n`
  );
  const forDpkg = [
    { path: "control", content: control },
    { path: "conffiles", content: `/${EXAMPLE}\n` },
    { path: "md5sums", content: digests.join("") },
    ...projectFiles("tools/release/debian").map((script) => ({ ...script, isProgram: true })),
  ].map((file) => ({ ...file, path: `DEBIAN/${basename(file.path)}` }));
  const deb = `${output}/keva_${VERSION}_${architecture}.deb`;
  await withStaged([...files, ...forDpkg], ({ directory, env }) =>
    // The default, xz, takes many times as long.
    run("dpkg-deb", {
      args: ["--root-owner-group", "-Zgzip", "-z6", "--build", directory, deb],
      env,
    }));
}

async function installedFiles(platform: Platform, binary: Uint8Array): Promise<File[]> {
  const unit = Deno.readTextFileSync(`${ROOT}/deploy/keva.service`)
    .replace(/^(#.*\n)+/, "# To adapt this unit, run: systemctl edit keva\n")
    .replaceAll("/usr/local/bin/", "/usr/bin/");
  return [
    { path: "usr/bin/keva", content: binary, isProgram: true },
    { path: "usr/lib/systemd/system/keva.service", content: unit },
    { path: EXAMPLE, content: exampleConfiguration() },
    { path: "usr/share/man/man1/keva.1.gz", content: gzipSync(await datedManualPage()) },
    { path: "usr/share/bash-completion/completions/keva", content: COMPLETION_SCRIPTS.bash },
    { path: "usr/share/zsh/vendor-completions/_keva", content: COMPLETION_SCRIPTS.zsh },
    { path: "usr/share/fish/vendor_completions.d/keva.fish", content: COMPLETION_SCRIPTS.fish },
    { path: `${DOCUMENTS}/BUILD.txt`, content: originOf(platform) },
    { path: `${DOCUMENTS}/copyright`, content: Deno.readFileSync(`${ROOT}/LICENSE`) },
    { path: `${DOCUMENTS}/${LICENSES}`, content: platform.licenses },
    ...projectFiles("CHANGELOG.md", "SECURITY.md", "docs", "deploy").map(({ path, content }) => ({
      path: `${DOCUMENTS}/${path.replace(/^docs\//, "")}`,
      content,
    })),
  ];
}

/** The newest version of glibc that the binary names for its symbols. */
function glibcVersionOf(binary: Uint8Array): string {
  const text = Buffer.from(binary.buffer, binary.byteOffset, binary.length).toString("latin1");
  const minors = text.matchAll(/\0GLIBC_2\.(\d+)/g).map(([, minor]) => Number(minor));
  return `2.${Math.max(0, ...minors)}`;
}
