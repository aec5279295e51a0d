/** The npm packages: `keva`, which has everything and installs Deno, and `keva-client`. */

import { writeFile } from "node:fs/promises";
import manifest from "../../package.json" with { type: "json" };
import { bundleClient, bundleWithPackages, CLIENT_ENTRY } from "../bundle.ts";
import { taskFlags } from "../command_line.ts";
import { LICENSES, licensesOf } from "../licenses.ts";
import { libraryFiles } from "../npm/library.ts";
import { filesUnder, ROOT } from "../paths.ts";
import { manualFiles, packagedPage } from "./pages.ts";
import { run } from "./programs.ts";
import { sbomFile } from "./sbom.ts";
import { exampleConfiguration, type File, projectFiles, withStaged } from "./staging.ts";

const USAGE = `deno task pack

Makes the npm packages keva-client and keva, and their SBOMs, in dist/packages.`;

/** Writes both packages and their SBOMs into the directory `output`. */
export async function writeNpmPackages(output: string): Promise<void> {
  await run(Deno.execPath(), { args: ["run", "-A", "tools/npm/build.ts"], cwd: ROOT });
  await writeClient(output);
  await writeWhole(output);
}

async function writeClient(output: string): Promise<void> {
  const name = "keva-client";
  const { version, license, type, engines } = manifest;
  const { packages } = await bundleClient(ROOT);
  const fields = {
    name,
    version,
    private: manifest.private,
    description:
      "The client for Keva, a distributed key-value store: for Node, Deno, Bun and browsers.",
    license,
    type,
    exports: {
      ".": {
        // Bundlers take this for `require` too.
        module: "./client.js",
        require: { types: "./client.d.cts", default: "./client.cjs" },
        default: { types: "./client.d.ts", default: "./client.js" },
      },
      "./package.json": "./package.json",
    },
    sideEffects: false,
    main: "./client.cjs",
    types: "./client.d.cts",
    engines,
  };
  const path = "docs/client.md";
  const page = Deno.readTextFileSync(`${ROOT}/${path}`);
  await pack(output, {
    fields,
    sbom: await sbomFile({ name, type: "library", packages }),
    files: [
      ...await libraryFiles("client", CLIENT_ENTRY),
      {
        path: "README.md",
        content: packagedPage(page, { path, places: new Map([[path, "README.md"]]) }),
      },
      { path: LICENSES, content: licensesOf(packages) },
    ],
  });
}

/** Has the program of `npm pack`, which cannot change the pages of a clone as this does. */
async function writeWhole(output: string): Promise<void> {
  const { files: _, scripts: __, devDependencies: ___, ...fields } = manifest;
  const packages = [];
  for (const entry of ["main.ts", "src/mod.ts"]) {
    packages.push(...(await bundleWithPackages(ROOT, entry)).packages);
  }
  await pack(output, {
    fields,
    sbom: await sbomFile({ name: fields.name, type: "application", packages, dependsOnDeno: true }),
    files: [
      ...projectFiles("dist/npm", "tools/npm/deno_options.js", "tools/npm/find_deno.js"),
      ...projectFiles(fields.bin.keva).map((file) => ({ ...file, isProgram: true })),
      { path: "keva.toml.example", content: exampleConfiguration() },
      ...manualFiles(),
    ],
  });
}

type Package = {
  readonly fields: { readonly name: string };
  readonly sbom: File;
  readonly files: readonly File[];
};

async function pack(output: string, { fields, sbom, files }: Package): Promise<void> {
  const all = [sbom, ...projectFiles("LICENSE"), ...files];
  // The list tells linters of packages that the test among the examples is there on purpose.
  const listed = { ...fields, files: [...new Set(all.map(({ path }) => path.split("/")[0]))] };
  await withStaged(
    [{ path: "package.json", content: `${JSON.stringify(listed, null, 2)}\n` }, ...all],
    ({ directory: cwd }) =>
      run("npm", { args: ["pack", "--silent", "--pack-destination", output], cwd }),
  );
  await writeFile(`${output}/${fields.name}-${manifest.version}.cdx.json`, sbom.content);
}

if (import.meta.main) {
  taskFlags(USAGE, {});
  const folder = "dist/packages";
  try {
    await Deno.remove(`${ROOT}/${folder}`, { recursive: true }).catch(() => {});
    await Deno.mkdir(`${ROOT}/${folder}`, { recursive: true });
    await writeNpmPackages(`${ROOT}/${folder}`);
    console.log(filesUnder(folder).join("\n"));
  } catch (error) {
    console.error(`pack: ${error instanceof Error ? error.message : error}`);
    Deno.exit(1);
  }
}
