/**
 * Reads the import graph of this project with `deno info`, and checks it against the table in
 * layers.ts. The checks return a sentence for each fault.
 */

import { fromFileUrl, ROOT, toFileUrl } from "./paths.ts";
import { type Layer, LAYERS, ROOTS, SUBFOLDERS } from "./layers.ts";

export interface Import {
  /** Relative to the root of the project, such as `src/consensus/raft/log.ts`. */
  from: string;
  to: string;
  typeOnly: boolean;
}

export interface ModuleGraph {
  modules: string[];
  imports: Import[];
}

interface Info {
  modules: {
    specifier: string;
    error?: string;
    dependencies?: {
      specifier: string;
      code?: { specifier?: string; error?: string };
      type?: { specifier?: string; error?: string };
    }[];
  }[];
}

/** The graph of `files` and their imports, without packages. */
export async function readGraph(files: string[]): Promise<ModuleGraph> {
  const graph: ModuleGraph = { modules: [], imports: [] };
  for (const module of (await denoInfo(files)).modules) {
    const from = fromFileUrl(module.specifier);
    if (from === undefined || module.error !== undefined) continue; // The type check reports errors.
    graph.modules.push(from);
    for (const { code, type } of module.dependencies ?? []) {
      const to = fromFileUrl((code ?? type)?.specifier ?? "");
      if (to !== undefined) graph.imports.push({ from, to, typeOnly: code === undefined });
    }
  }
  return graph;
}

/** `deno info` accepts one module, so this creates one that imports all files. */
async function denoInfo(files: string[]): Promise<Info> {
  const directory = await Deno.makeTempDir({ prefix: "keva-graph-" });
  try {
    const all = files.map((file) => `import ${JSON.stringify(toFileUrl(file))};`).join("\n");
    await Deno.writeTextFile(`${directory}/all.ts`, all);
    const { success, stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["info", "--json", "--config", `${ROOT}/deno.json`, `${directory}/all.ts`],
      cwd: ROOT,
      stderr: "inherit",
    }).output();
    if (!success) throw new Error("deno info failed; its message is above.");
    return JSON.parse(new TextDecoder().decode(stdout)) as Info;
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** The folder of src with this module. Undefined for src/mod.ts and modules outside of src. */
export function folderOf(path: string): string | undefined {
  const [, outer, inner] = /^src\/([^/]+)\/(?:([^/]+)\/)?/.exec(path) ?? [];
  return layerOf(`${outer}/${inner}`, LAYERS)?.folder ?? outer;
}

/** The file or subfolder of its folder that has this module. A subfolder ends with a slash. */
function partOf(path: string): string | undefined {
  const folder = folderOf(path);
  return folder && /^[^/]+\/?/.exec(path.slice(`src/${folder}/`.length))?.[0];
}

/** Imports that the table does not allow, or that do not use the mod.ts of another folder. */
export function importFaults(imports: Import[], layers: Layer[] = LAYERS): string[] {
  return imports.flatMap((edge) => {
    const { from, to } = edge;
    if (!from.startsWith("src/") && from !== "main.ts") return []; // Tests may import any file.
    const source = folderOf(from);
    const target = folderOf(to);
    if (target === undefined) {
      // main.ts and src/mod.ts may import anything.
      const fine = source === undefined || to === "deno.json" && layerOf(source, layers)?.manifest;
      return fine
        ? []
        : [`${from} imports ${to}: only main.ts may import from outside of a folder`];
    }
    if (source === target) return [];
    // The library exports less of a folder than other folders may use.
    if (from === "src/mod.ts" && to === `src/${target}/public.ts`) return [];
    if (to !== `src/${target}/mod.ts`) {
      return [`${from} imports ${to}: import src/${target}/mod.ts, the public face of that folder`];
    }
    return source === undefined ? [] : layerFault(edge, source, target, layers);
  });
}

function layerFault(edge: Import, source: string, target: string, layers: Layer[]): string[] {
  const layer = layerOf(source, layers);
  if (layer === undefined) {
    return [`${edge.from}: the folder ${source} is not in the table of tools/layers.ts`];
  }
  if (layer.imports.includes(target)) return [];
  if (!layer.types?.includes(target)) {
    return [`${edge.from} imports ${target}: ${source} may import ${describe(layer)}`];
  }
  return edge.typeOnly
    ? []
    : [`${edge.from} imports ${target}: ${source} may only \`import type\` from it`];
}

function layerOf(source: string, layers: Layer[]): Layer | undefined {
  return layers.find(({ folder }) => folder === source);
}

function describe({ imports, types = [] }: Layer): string {
  const all = [...imports, ...types.map((folder) => `${folder} types`)];
  return all.length === 0 ? "no other folder" : `only ${all.join(", ")}`;
}

/** Rows of the table that import a folder which is not above them. */
export function tableFaults(layers: Layer[] = LAYERS): string[] {
  return layers.flatMap(({ folder, imports, types = [] }, index) => {
    const above = layers.slice(0, index).map((layer) => layer.folder);
    return [...imports, ...types]
      .filter((name) => !above.includes(name))
      .map((name) => `${folder} may import ${name}, which does not stand above it in the table`);
  });
}

/** Modules of src that no entry point imports, directly or indirectly. */
export function unreachable({ modules, imports }: ModuleGraph, roots: string[] = ROOTS): string[] {
  const reached = new Set(roots);
  for (const module of reached) { // The loop also visits modules that are added during it.
    for (const { from, to } of imports) if (from === module) reached.add(to);
  }
  return modules.filter((path) => path.startsWith("src/") && !reached.has(path)).sort();
}

/**
 * Import cycles between folders, such as `raft → kv → raft`. Type imports count too: they cause no
 * errors, but the files of a cycle are hard to understand separately.
 */
export function folderCycles(imports: Import[]): string[] {
  const outermost = (path: string) => folderOf(path)?.split("/")[0];
  return [...new Set([folderOf, outermost].flatMap((groupOf) => cyclesBy(imports, groupOf)))];
}

/** Import cycles between subfolders, such as `api/http`. A file outside of them stands for itself. */
export function subfolderCycles(imports: Import[]): string[] {
  return cyclesBy(
    imports,
    (path) => folderOf(path) && `${folderOf(path)}/${partOf(path)}`.replace(/\/$/, ""),
  );
}

/** Imports between subfolders that are not from a later row of `SUBFOLDERS` to an earlier one. */
export function subfolderFaults(imports: Import[]): string[] {
  return imports.flatMap(({ from, to }) => {
    const folder = folderOf(from);
    const rows = SUBFOLDERS[folder ?? ""];
    if (rows === undefined || folder !== folderOf(to)) return [];
    const [source, target] = [from, to].map((path) => /(.*)\/$/.exec(partOf(path) ?? "")?.[1]);
    if (source === undefined || target === undefined || source === target) return [];
    const rowOf = (name: string) => rows.findIndex((row) => row.includes(name));
    const missing = [source, target].find((name) => rowOf(name) === -1);
    if (missing !== undefined) {
      return [`${folder}/${missing} is not in SUBFOLDERS of tools/layers.ts`];
    }
    return rowOf(source) > rowOf(target)
      ? []
      : [`${from} imports ${to}: ${source} may only import earlier rows of SUBFOLDERS`];
  });
}

/** Import cycles between files of src, type imports included. */
export function fileCycles(imports: Import[]): string[] {
  return cyclesBy(imports, (path) => path.startsWith("src/") ? path : undefined);
}

/** Cycles between groups of modules. `groupOf` returns undefined for modules that do not count. */
function cyclesBy(imports: Import[], groupOf: (path: string) => string | undefined): string[] {
  const next = new Map<string, Set<string>>();
  for (const edge of imports) {
    const [from, to] = [groupOf(edge.from), groupOf(edge.to)];
    if (from === undefined || to === undefined || from === to) continue;
    next.set(from, (next.get(from) ?? new Set()).add(to));
  }
  const cycles = new Set<string>();
  const finished = new Set<string>();
  const visit = (group: string, trail: string[]): void => {
    const start = trail.indexOf(group);
    if (start >= 0) cycles.add([...trail.slice(start), group].join(" → "));
    if (start >= 0 || finished.has(group)) return;
    for (const follower of next.get(group) ?? []) visit(follower, [...trail, group]);
    finished.add(group);
  };
  for (const group of next.keys()) visit(group, []);
  return [...cycles];
}
