/** The Debian package. The scripts that dpkg runs are in the folder `debian`. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import manifest from "../../package.json" with { type: "json" };
import { COMPLETION_SCRIPTS } from "../../src/apps/cli/completion/scripts.ts";
import { LICENSES } from "../licenses.ts";
import { ROOT } from "../paths.ts";
import { filesAboutBinary } from "./binary_files.ts";
import { manualFiles } from "./pages.ts";
import { run } from "./programs.ts";
import {
  commitTime,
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

/** Debian requires an address. Whoever publishes the package sets theirs, as for Debian's tools. */
const MAINTAINER = `${Deno.env.get("DEBFULLNAME") ?? "The Keva authors"} ` +
  `<${Deno.env.get("DEBEMAIL") ?? "noreply@keva.invalid"}>`;

const LINTIAN_OVERRIDES =
  `# The program is Deno's runtime, into which Deno links this library. Keva reads no images.
keva: embedded-library lcms2 [usr/bin/keva]
`;

/** Writes the package into the directory `output`. */
export async function writeDeb(platform: Platform, output: string): Promise<void> {
  const binary = await Deno.readFile(platform.binary);
  const files = await installedFiles(platform, binary);
  const architecture = platform.target.startsWith("x86_64") ? "amd64" : "arm64";
  const sizeBytes = files.reduce((sum, { content }) => sum + content.length, 0);
  const control = `Package: keva
Version: ${VERSION}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Installed-Size: ${Math.ceil(sizeBytes / 1024)}
Depends: libc6 (>= ${glibcVersionOf(binary)}), libgcc-s1, passwd
Section: database
Priority: optional
Description: distributed key-value store
 Several nodes keep the same data and agree on every change through Raft.
 The package has the node, the command line and a unit for systemd. It starts
 no node: "keva init" creates a cluster, and "keva join" adds a machine to it.
 .
${originOf(platform).replace(/(.{1,78})\s/g, " $1\n")}`;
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
    { path: "usr/share/man/man1/keva.1.gz", content: gzip(await datedManualPage()) },
    { path: "usr/share/bash-completion/completions/keva", content: COMPLETION_SCRIPTS.bash },
    { path: "usr/share/zsh/vendor-completions/_keva", content: COMPLETION_SCRIPTS.zsh },
    { path: "usr/share/fish/vendor_completions.d/keva.fish", content: COMPLETION_SCRIPTS.fish },
    { path: "usr/share/lintian/overrides/keva", content: LINTIAN_OVERRIDES },
    { path: inDocuments("copyright"), content: await copyright() },
    { path: inDocuments("changelog.gz"), content: gzip(await changelog()) },
    ...(await filesAboutBinary(platform, binary))
      .map((file) => ({ ...file, path: inDocuments(file.path) })),
    ...manualFiles(
      inDocuments,
      new Map([["LICENSE", inDocuments("copyright")], ["keva.toml.example", EXAMPLE]]),
    ),
  ];
}

function inDocuments(path: string): string {
  return `${DOCUMENTS}/${path.replace(/^docs\//, "")}`;
}

async function copyright(): Promise<string> {
  return `Copyright ${(await commitTime()).getUTCFullYear()} The Keva authors

Keva is licensed under the Apache License, Version 2.0. On Debian systems, its
text is in /usr/share/common-licenses/Apache-2.0.

The program contains Deno and packages from npm. Their copyright notices and
licences are in /${DOCUMENTS}/${LICENSES}.
`;
}

/** In the format that Debian's tools read. */
async function changelog(): Promise<string> {
  return `keva (${VERSION}) unstable; urgency=medium

  * See /${DOCUMENTS}/CHANGELOG.md.

 -- ${MAINTAINER}  ${(await commitTime()).toUTCString().replace("GMT", "+0000")}
`;
}

/** Debian's policy asks for the highest level. */
function gzip(text: string): Uint8Array {
  return gzipSync(text, { level: 9 });
}

/** The newest version of glibc that the binary names for its symbols. */
function glibcVersionOf(binary: Uint8Array): string {
  const text = Buffer.from(binary.buffer, binary.byteOffset, binary.length).toString("latin1");
  const minors = text.matchAll(/\0GLIBC_2\.(\d+)/g).map(([, minor]) => Number(minor));
  return `2.${Math.max(0, ...minors)}`;
}
