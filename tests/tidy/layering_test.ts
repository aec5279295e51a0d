/** Imports between the folders of src follow the table in tools/layers.ts, and every file is used. */

import assert from "node:assert/strict";
import { LAYERS, WIRING } from "../../tools/layers.ts";
import {
  fileCycles,
  folderCycles,
  folderOf,
  type Import,
  importFaults,
  readGraph,
  subfolderCycles,
  subfolderFaults,
  tableFaults,
  unreachable,
} from "../../tools/module_graph.ts";
import { filesUnder, ROOT } from "../../tools/paths.ts";
import { wiringFaults } from "../../tools/wiring.ts";

const sources = filesUnder("main.ts", "src").filter((path) => /\.tsx?$/.test(path));
const graph = await readGraph(sources);

function edge(from: string, to: string, typeOnly = false): Import {
  return { from, to, typeOnly };
}

Deno.test("every import points downward and through mod.ts", () => {
  assert.deepEqual(importFaults(graph.imports), []);
});

Deno.test("there is no import cycle between folders of src", () => {
  assert.deepEqual(folderCycles(graph.imports), []);
});

Deno.test("there is no import cycle between subfolders of src", () => {
  assert.deepEqual(subfolderCycles(graph.imports), []);
  const circle = [edge("src/a/x/1.ts", "src/a/y/1.ts"), edge("src/a/y/2.ts", "src/a/x/2.ts")];
  assert.deepEqual(subfolderCycles(circle), ["a/x → a/y → a/x"]);
});

Deno.test("transport imports no protocol, and no protocol imports another", () => {
  assert.deepEqual(subfolderFaults(graph.imports), []);
  for (const [from, to] of [["http", "rest"], ["dkv", "rest"], ["other", "http"]]) {
    assert.equal(subfolderFaults([edge(`src/api/${from}/a.ts`, `src/api/${to}/a.ts`)]).length, 1);
  }
});

Deno.test("there is no import cycle between files of src", () => {
  assert.deepEqual(fileCycles(graph.imports), []);
});

// TypeScript's process ends shortly after it is closed, which the sanitizers would report as a leak.
const NO_SANITIZERS = { sanitizeOps: false, sanitizeResources: false };

Deno.test("a part of a node reaches a later one only by an event", NO_SANITIZERS, async () => {
  const source = Deno.readTextFileSync(`${ROOT}/${WIRING.file}`);
  assert.deepEqual(await wiringFaults(source, WIRING.name), []);
  const faults = (uses: string) =>
    wiringFaults(`function f() { const a = new A({ ${uses} }); const b = new B({ a }); }`, "f");
  assert.deepEqual(await faults("onDone: () => b.go(), b: other.b"), []);
  assert.deepEqual(await faults("isBusy: () => b.isBusy"), ["a uses b, which comes later"]);
});

Deno.test("every file of src can be reached from an entry point", () => {
  assert.deepEqual(unreachable(graph), []);
});

Deno.test("every folder of src is in the table and has a mod.ts", () => {
  const folders = new Set(sources.map(folderOf).filter((folder) => folder !== undefined));
  assert.deepEqual([...folders].sort(), LAYERS.map(({ folder }) => folder).sort());
  folders.delete("apps/ui"); // Nothing imports the page.
  for (const folder of folders) assert.ok(sources.includes(`src/${folder}/mod.ts`), folder);
});

Deno.test("src has at most ten folders", () => {
  assert.ok(new Set(LAYERS.map(({ folder }) => folder.split("/")[0])).size <= 10);
});

Deno.test("the table is ordered from the bottom up", () => {
  assert.deepEqual(tableFaults(), []);
  assert.equal(
    tableFaults([{ folder: "a", imports: ["b"] }, { folder: "b", imports: [] }]).length,
    1,
  );
});

Deno.test("importFaults() accepts imports that the table allows", () => {
  const fine = [
    edge("src/consensus/raft/log.ts", "src/consensus/raft/entry.ts"),
    edge("src/consensus/raft/log.ts", "src/base/mod.ts"),
    edge("src/api/http/routes.ts", "src/api/errors.ts"),
    edge("src/api/service/service.ts", "src/state/kv/mod.ts", true),
    edge("src/mod.ts", "src/node/mod.ts"),
    edge("main.ts", "src/server/platform/mod.ts"),
    edge("main.ts", "deno.json"),
    edge("src/server/keva_node.ts", "deno.json"),
    edge("tests/consensus/raft/log_test.ts", "src/consensus/raft/log.ts"),
  ];
  assert.deepEqual(importFaults(fine), []);
});

const FORBIDDEN: [fault: Import, says: RegExp][] = [
  [edge("src/base/a.ts", "src/consensus/raft/mod.ts"), /base may import no other folder/],
  [edge("src/consensus/raft/a.ts", "src/state/kv/mod.ts"), /raft may import only base/],
  [edge("src/consensus/raft/a.ts", "src/base/bytes.ts"), /import src\/base\/mod\.ts/],
  [edge("src/api/service/a.ts", "src/model/wire/mod.ts"), /service may only `import type`/],
  [edge("src/apps/cli/a.ts", "src/server/platform/mod.ts"), /cli may import only/],
  [edge("src/other/a.ts", "src/base/mod.ts"), /other is not in the table/],
  [edge("src/base/a.ts", "deno.json"), /only main\.ts may/],
  [edge("src/base/a.ts", "src/mod.ts"), /only main\.ts may/],
  [edge("main.ts", "src/consensus/raft/log.ts"), /import src\/consensus\/raft\/mod\.ts/],
];

for (const [fault, says] of FORBIDDEN) {
  Deno.test(`importFaults() forbids ${fault.from} → ${fault.to}`, () => {
    assert.match(importFaults([fault]).join(), says);
  });
}

Deno.test("folderCycles() finds cycles over several folders, also of type imports", () => {
  const circle = [
    edge("src/a/x.ts", "src/b/mod.ts"),
    edge("src/b/x.ts", "src/c/mod.ts", true),
    edge("src/c/x.ts", "src/a/mod.ts"),
    edge("src/c/x.ts", "src/d/mod.ts"),
  ];
  assert.deepEqual(folderCycles(circle), ["a → b → c → a"]);
  const between = [
    edge("src/state/kv/x.ts", "src/storage/mod.ts"),
    edge("src/storage/x.ts", "src/state/values/mod.ts"),
  ];
  assert.deepEqual(folderCycles(between), ["state → storage → state"]);
});

Deno.test("fileCycles() finds cycles in a folder, also of type imports", () => {
  const circle = [
    edge("src/a/x.ts", "src/a/y.ts"),
    edge("src/a/y.ts", "src/a/x.ts", true),
    edge("src/a/x.ts", "src/b/mod.ts"),
  ];
  assert.deepEqual(fileCycles(circle), ["src/a/x.ts → src/a/y.ts → src/a/x.ts"]);
});

Deno.test("unreachable() finds files that import others, but are not imported", () => {
  const modules = ["main.ts", "src/a/mod.ts", "src/a/used.ts", "src/a/alone.ts"];
  const imports = [
    edge("main.ts", "src/a/mod.ts"),
    edge("src/a/mod.ts", "src/a/used.ts"),
    edge("src/a/alone.ts", "src/a/used.ts"),
  ];
  assert.deepEqual(unreachable({ modules, imports }), ["src/a/alone.ts"]);
});

Deno.test("readGraph() distinguishes type imports, and leaves out packages", async () => {
  const { imports } = await readGraph(["tests/tidy/testdata/imports.ts"]);
  const from = "tests/tidy/testdata/imports.ts";
  assert.deepEqual(imports, [
    edge(from, "tools/paths.ts"),
    edge(from, "tools/layers.ts", true),
    edge(from, "tools/source_lines.ts"),
  ]);
});
