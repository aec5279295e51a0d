/** The files of a release. The Debian package is installed in overlays, which hide it from others. */

import assert from "node:assert/strict";
import manifest from "../../package.json" with { type: "json" };
import { ROOT } from "../../tools/paths.ts";
import { writeArchive } from "../../tools/release/archive.ts";
import { writeDeb } from "../../tools/release/debian.ts";
import { findRuntime } from "../../tools/runtime.ts";
import { machineNeed, need, program, succeeds, testWith } from "../support/needs.ts";
import { freePorts } from "../support/ports.ts";
import { clusterTest } from "./support/cluster.ts";
import { assertManualIsWhole, purlsInSbom } from "./support/packages.ts";
import { output, printed, RunningProcess } from "./support/process.ts";
import { copyTree } from "./support/tree.ts";

const NAME = `keva-${manifest.version}`;
const DENO_PURL = "pkg:github/denoland/deno@v";

const runtime = await findRuntime();
const RUNTIME = need(
  "a single binary: DENORT_BIN, or KEVA_THIRD_PARTY_RUNTIME=1",
  () => runtime.kind !== "none",
);

/** A release and lintian each take minutes on a busy machine. */
const SLOW_MS_MAX = 900_000;

const DPKG = program("dpkg-deb (Debian: dpkg)", "dpkg-deb", "--version");
const LINTIAN = program("lintian", "lintian", "--version");
const ZIP = [program("zip", "zip", "-v"), program("unzip", "unzip", "-v")];

/** Run in a new mount namespace, this sends all changes of the system to memory below `$0`. */
const OVERLAY = `mount -t tmpfs tmpfs "$0"
  for folder in /etc /usr /var; do
    mkdir "$0$folder" "$0$folder.work"
    mount -t overlay -o "lowerdir=$folder,upperdir=$0$folder,workdir=$0$folder.work" overlay $folder
  done
  mount -t tmpfs tmpfs /run`;

const OVERLAYS = machineNeed("this user to mount overlays", () => {
  const path = Deno.makeTempDirSync({ prefix: "keva-overlay-" });
  const works = succeeds("unshare", "--mount", "sh", "-ec", OVERLAY, path);
  Deno.removeSync(path);
  return works;
});

function shell(cwd: string, script: string): Promise<string> {
  return printed("sh", { args: ["-ec", script], cwd });
}

testWith("archives and packages are reproducible, name their runtime, and have a whole manual", [
  DPKG,
  ...ZIP,
], async () => {
  const directory = await Deno.makeTempDir({ prefix: "keva-release-" });
  try {
    const binary = `${directory}/binary`;
    await Deno.writeTextFile(binary, "#!/bin/sh\necho runs; exit\n\0GLIBC_2.27\0GLIBC_2.4\0");
    const packages = [{ name: "@a/b", version: "1.0.0", license: "(MIT OR ISC)", texts: [] }];
    const platform = { binary, packages, runtime: { kind: "third-party" } } as const;
    for (const folder of [`${directory}/a`, `${directory}/b`]) {
      await Deno.mkdir(folder);
      await writeArchive({ ...platform, target: "x86_64-pc-windows-msvc" }, folder);
      await writeArchive({ ...platform, target: "aarch64-apple-darwin" }, folder);
      await writeDeb({ ...platform, target: "aarch64-unknown-linux-gnu" }, folder);
    }
    await shell(directory, "diff -r a b; unzip a/*.zip; tar -xf a/*.gz; dpkg-deb -x a/*.deb deb");
    const programs = [`${NAME}-*-msvc/keva.exe`, `${NAME}-*-darwin/keva`, "deb/usr/bin/keva"];
    assert.equal(await shell(directory, programs.join(";")), "runs\n".repeat(3));
    const shipped = [
      ["completions/keva.bash", "bash-completion/completions/keva", /^complete -F _keva keva$/m],
      ["completions/_keva", "zsh/vendor-completions/_keva", /^#compdef keva\n/],
      ["completions/keva.fish", "fish/vendor_completions.d/keva.fish", /^complete --command keva/m],
      ["man/keva.1", "man/man1/keva.1.gz", /^\.TH KEVA 1 \d{4}-\d\d-\d\d /],
    ] as const;
    for (const [inArchive, inPackage, content] of shipped) {
      assert.match(await shell(directory, `cat ${NAME}-*-darwin/${inArchive}`), content);
      assert.match(await shell(directory, `gzip -dcf deb/usr/share/${inPackage}`), content);
    }
    const control = await shell(directory, "dpkg-deb --field a/*_arm64.deb");
    assert.match(control, /^Depends: libc6 \(>= 2\.27\)/m);
    const origins = await shell(directory, `cat ${NAME}-*/BUILD.txt deb/usr/share/doc/*/BUILD.txt`);
    assert.equal((control + origins).match(/a third-party runtime/g)?.length, 4);
    assert.equal(origins.match(/\(Deno 2\.7\.14\)/g)?.length, 3);
    for (
      const [root, manual] of [
        [`${NAME}-x86_64-pc-windows-msvc`, ""],
        [`${NAME}-aarch64-apple-darwin`, ""],
        ["deb", "/usr/share/doc/keva"],
      ]
    ) {
      const folder = `${directory}/${root}${manual}`;
      await shell(folder, `diff -r deploy/monitoring "${ROOT}/deploy/monitoring"`);
      assertManualIsWhole(`${directory}/${root}`, folder);
      assert.deepEqual(await purlsInSbom(folder), ["pkg:npm/%40a/b@1.0.0", `${DENO_PURL}2.7.14`]);
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

clusterTest("deno task release makes a Debian package that serves, and keeps data when purged", {
  needs: [RUNTIME, DPKG, OVERLAYS, LINTIAN],
  nodes: 1,
}, async ({ cluster }) => {
  const { directory } = cluster;
  const files = await release(`${directory}/project`);
  const checked = await shell(files, "LC_ALL=C sha256sum --check SHA256SUMS");
  const client = `keva-client-${manifest.version}`;
  assert.deepEqual(checked.replace(/keva_.*\.deb/, "DEB").split(": OK\n"), [
    "BUILD.txt",
    ...[".cdx.json", ".tar.gz"].map((end) => `${NAME}-${Deno.build.target}${end}`),
    ...[NAME, client].flatMap((name) => [`${name}.cdx.json`, `${name}.tgz`]),
    "DEB",
    "",
  ]);
  await assertLintianAccepts(files);
  await assertSbomFitsArchive(files);

  await Deno.mkdir(`${directory}/changes`);
  const boot = `${OVERLAY}; hostname n1; echo ready; exec sleep 900`;
  const machine = new RunningProcess("unshare", {
    args: ["--mount", "--uts", "sh", "-ec", boot, "changes"],
    cwd: directory,
  });
  const enter = ["--target", String(machine.pid), "--mount", "--uts"];
  const asRoot = (script: string) =>
    printed("nsenter", { args: [...enter, "--wd", "sh", "-ec", script] });
  try {
    await machine.line(/^ready$/);
    const advice = await asRoot("dpkg --install project/dist/release/*.deb");
    await asRoot("keva check-config -c /etc/keva/keva.toml.example");
    assert.equal(await asRoot("stat -c '%U:%G %a' /var/lib/keva"), "keva:keva 700\n");
    const licenses = await asRoot("cat /usr/share/doc/keva/THIRD-PARTY-LICENSES.txt");
    assert.match(licenses, /^===== commander [^]*?^Copyright [^]*^===== deno /m);
    const [init] = /keva init --.*/.exec(advice) ?? assert.fail(advice);
    const [peerPort, clientPort] = freePorts(2);
    await asRoot(`${init} --listen 127.0.0.1:${peerPort},${clientPort}`);

    const unit = await asRoot("cat /usr/lib/systemd/system/keva.service");
    const setting = (name: string) => new RegExp(`^${name}=(.*)$`, "m").exec(unit)?.[1] ?? "";
    const [binary = "", ...args] = setting("ExecStart").split(" ");
    const user = [`--reuid=${setting("User")}`, `--regid=${setting("Group")}`, "--clear-groups"];
    const node = cluster.node("n1");
    node.binary = binary;
    node.launcher = ["nsenter", ...enter, "setpriv", ...user];
    node.run(args);
    await node.running.line(/serves https/);
    // Away from the test's keva.toml, commands find the node in /var/lib/keva.
    await asRoot("cd /; keva put greeting hello");
    assert.equal(await asRoot("cd /; keva get greeting"), "hello");
    assert.equal((await node.stop()).code, 0);

    const data = "find /var/lib/keva -type f -user keva -exec sha256sum {} + | sort";
    const before = await asRoot(data);
    assert.notEqual(before, "");
    await asRoot(`dpkg --purge keva; test ! -e ${binary}; test ! -e /etc/keva/keva.toml.example`);
    assert.equal(await asRoot(data), before);
  } finally {
    await machine.kill();
  }
});

async function assertLintianAccepts(cwd: string): Promise<void> {
  const args = ["-c", "lintian --fail-on error,warning ./*.deb"];
  const { code, stdout, stderr } = await output("sh", { args, cwd, timeoutMs: SLOW_MS_MAX });
  assert.equal(code, 0, new TextDecoder().decode(stdout) + stderr);
}

async function assertSbomFitsArchive(files: string): Promise<void> {
  const folder = `${NAME}-${Deno.build.target}`;
  const compare = `cmp ${folder}.cdx.json ${folder}/SBOM.cdx.json`;
  const sum = await shell(files, `tar -xf ${folder}.tar.gz; ${compare}; sha256sum ${folder}/keva`);
  const { metadata, components } = JSON.parse(Deno.readTextFileSync(`${files}/${folder}.cdx.json`));
  assert.equal(metadata.component.hashes[0].content, sum.split(" ")[0]);
  // The binary itself must have the versions that are claimed for it.
  const { version, components: [v8] } = components.at(-1);
  await shell(`${files}/${folder}`, `grep -qF Deno/${version} keva; grep -qF ${v8.version} keva`);

  const purls = await purlsInSbom(`${files}/${folder}`);
  const { commander, preact } = manifest.devDependencies;
  // One of the program, one of the web UI, one that another package brings, and the runtime.
  for (const part of [`/commander@${commander}`, `/preact@${preact}`, "/asn1js@", DENO_PURL]) {
    assert.ok(purls.some((purl) => purl.includes(part)), part);
  }
  assert.deepEqual(purls.filter((purl) => /esbuild|typescript|playwright/.test(purl)), []);
}

/** Runs the task in a copy of the project at `root`, and returns the folder with its files. */
async function release(root: string): Promise<string> {
  copyTree(ROOT, root);
  await Deno.symlink(`${ROOT}/node_modules`, `${root}/node_modules`);
  await Deno.mkdir(`${root}/dist`);
  await Deno.mkdir(`${ROOT}/dist/.cache`, { recursive: true });
  await Deno.symlink(`${ROOT}/dist/.cache`, `${root}/dist/.cache`);
  const args = ["task", "release", "--target", Deno.build.target];
  if (runtime.kind === "third-party") {
    const env = { KEVA_THIRD_PARTY_RUNTIME: "1" };
    const { code, stderr } = await output(Deno.execPath(), { args, cwd: root, env });
    assert.equal(code, 1, "the variable is not enough for a release");
    assert.match(stderr, /deno task release --third-party-runtime/);
    args.push("--third-party-runtime");
  }
  const made = await output(Deno.execPath(), { args, cwd: root, timeoutMs: SLOW_MS_MAX });
  assert.equal(made.code, 0, made.stderr);
  return `${root}/dist/release`;
}
