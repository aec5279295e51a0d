/** The software bill of materials (SBOM) of a package, as CycloneDX 1.6 JSON. */

import { createHash } from "node:crypto";
import manifest from "../../package.json" with { type: "json" };
import lock from "../../package-lock.json" with { type: "json" };
import { type BundledPackage, denoPackage, distinct } from "../licenses.ts";
import { ROOT } from "../paths.ts";
import { describe, type Runtime, versionsOf } from "../runtime.ts";
import { commitTime, type File } from "./staging.ts";

export type Contents = {
  readonly name: string;
  readonly type: "application" | "library";
  readonly packages: readonly BundledPackage[];
  /** For a binary: its platform, its bytes, and the runtime in it. */
  readonly binary?: {
    readonly target: string;
    readonly bytes: Uint8Array;
    readonly runtime: Runtime;
  };
  /** Whether npm installs Deno with it. */
  readonly dependsOnDeno?: boolean;
};

type Component = { readonly "bom-ref": string } & Record<string, unknown>;

/** The file as it is inside of a package. Equal contents at one commit give equal files. */
export async function sbomFile(contents: Contents): Promise<File> {
  const { name, type, binary } = contents;
  const deno = denoPackage(ROOT);
  const runtime = binary !== undefined
    ? [embeddedRuntime(deno, binary.runtime)]
    : contents.dependsOnDeno
    ? [{ ...npmComponent(deno), type: "platform" }]
    : [];
  const components = [...distinct(contents.packages).map(npmComponent), ...runtime];
  const ours = {
    type,
    "bom-ref": name,
    name,
    version: manifest.version,
    licenses: licenses(manifest.license),
    ...binary && {
      hashes: [{ alg: "SHA-256", content: sha256(binary.bytes) }],
      properties: [{ name: "keva:target", value: binary.target }],
    },
  };
  const body = {
    version: 1,
    metadata: { timestamp: (await commitTime()).toISOString(), component: ours },
    components,
    dependencies: [{ ref: name, dependsOn: references(components) }],
    // Deno is built from many Rust crates, which only its own sources list.
    ...runtime.length > 0 &&
      { compositions: [{ aggregate: "incomplete", assemblies: references(runtime) }] },
  };
  const serialNumber = `urn:uuid:${uuidOf(JSON.stringify(body))}`;
  const bom = { bomFormat: "CycloneDX", specVersion: "1.6", serialNumber, ...body };
  return { path: "SBOM.cdx.json", content: `${JSON.stringify(bom, null, 2)}\n` };
}

function npmComponent({ name, version, license }: BundledPackage): Component {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;
  const [, group, rest] = /^(?:(@[^/]+)\/)?(.*)$/.exec(name) ?? [];
  const content = archiveDigest(name, version);
  return {
    type: "library",
    "bom-ref": purl,
    group,
    name: rest,
    version,
    licenses: licenses(license),
    purl,
    hashes: content === undefined ? undefined : [{ alg: "SHA-512", content }],
  };
}

function embeddedRuntime({ name, license }: BundledPackage, runtime: Runtime): Component {
  const { deno: version, v8 } = versionsOf(runtime);
  const purl = `pkg:github/denoland/deno@v${version}`;
  return {
    type: "platform",
    "bom-ref": purl,
    name,
    version,
    description: `denort: ${describe(runtime)}`,
    licenses: licenses(license),
    purl,
    components: [{
      type: "library",
      name: "v8",
      version: v8,
      licenses: licenses("BSD-3-Clause"),
      purl: `pkg:github/v8/v8@${v8}`,
    }],
  };
}

/** The digest of the package's archive, which npm has checked when it installed the package. */
function archiveDigest(name: string, version: string): string | undefined {
  const entries = Object.entries<{ version?: string; integrity?: string }>(lock.packages);
  const integrity = entries
    .find(([path, one]) => path.endsWith(`node_modules/${name}`) && one.version === version)
    ?.[1].integrity;
  const base64 = /sha512-(\S+)/.exec(integrity ?? "")?.[1];
  return base64 === undefined ? undefined : Uint8Array.fromBase64(base64).toHex();
}

function licenses(spdx: string): object[] {
  return [spdx.includes(" ") ? { expression: spdx } : { license: { id: spdx } }];
}

function references(components: readonly Component[]): string[] {
  return components.map((component) => component["bom-ref"]);
}

/** A UUID of version 8, which unlike the usual random one is the same for the same text. */
function uuidOf(text: string): string {
  return sha256(text).replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, "$1-$2-8$3-8$4-$5");
}

function sha256(content: Uint8Array | string): string {
  return createHash("sha256").update(content).digest("hex");
}
