/**
 * Defines which folders of src may import which; the layering test enforces it.
 *
 * The list begins with the lowest layer, and a folder may only import folders above its own row, so
 * the table cannot have a cycle. `types` lists folders from which only `import type` is allowed. A
 * folder with a row of its own is no part of the folder around it.
 */

export interface Layer {
  folder: string;
  imports: string[];
  types?: string[];
  /** Whether it may import `deno.json`, for the version. */
  manifest?: boolean;
}

export const LAYERS: Layer[] = [
  { folder: "base", imports: [] },
  { folder: "model", imports: ["base"] },
  { folder: "model/wire", imports: [] },
  { folder: "consensus/raft", imports: ["base"] },
  { folder: "state/values", imports: ["base"] },
  { folder: "state/kv", imports: ["base", "model", "state/values"] },
  { folder: "model/keys", imports: ["base"] },
  { folder: "model/access", imports: ["base"] },
  { folder: "model/diagnosis", imports: ["base", "model"], types: ["model/wire"] },
  { folder: "model/diff", imports: ["base"] },
  // storage and peers use only the types of raft and their encoding (`raft/codec.ts`).
  { folder: "storage", imports: ["base", "model", "consensus/raft", "state/values"] },
  {
    folder: "consensus/peers",
    imports: ["base", "model", "consensus/raft"],
    types: ["model/wire"],
  },
  { folder: "storage/backup", imports: ["base", "model", "state/values", "state/kv", "storage"] },
  {
    folder: "consensus/members",
    imports: ["base", "model", "consensus/raft", "state/kv"],
    types: ["model/wire"],
  },
  {
    folder: "node",
    imports: [
      "base",
      "model",
      "consensus/raft",
      "state/values",
      "state/kv",
      "storage",
      "consensus/peers",
      "storage/backup",
      "consensus/members",
    ],
    types: ["model/wire"],
  },
  {
    folder: "api/service",
    imports: [
      "base",
      "model",
      "state/kv",
      "model/keys",
      "model/access",
      "consensus/members",
      "node",
    ],
    types: ["model/wire"],
  },
  { folder: "api", imports: ["base", "model", "api/service"], types: ["model/wire"] },
  { folder: "client", imports: ["base", "model"], types: ["model/wire"] },
  { folder: "server/config", imports: ["base", "model", "model/keys"] },
  {
    folder: "server/host",
    imports: ["base", "model/keys", "storage", "server/config"],
    types: ["model/wire", "storage/backup", "node", "api/service", "client"],
  },
  {
    folder: "server/setup",
    imports: [
      "base",
      "model",
      "consensus/raft",
      "state/kv",
      "model/keys",
      "model/access",
      "storage",
      "consensus/peers",
      "storage/backup",
      "consensus/members",
      "node",
      "client",
      "server/config",
      "server/host",
    ],
    types: ["state/values"],
  },
  {
    folder: "server/autopilot",
    imports: [
      "base",
      "model",
      "consensus/raft",
      "storage",
      "consensus/peers",
      "consensus/members",
      "node",
      "server/setup",
    ],
  },
  { folder: "server/platform", imports: ["base"] },
  { folder: "server/memory", imports: ["base"] },
  { folder: "apps/common", imports: ["base", "client"], types: ["server/host"] },
  { folder: "apps/formats", imports: ["base", "model", "client", "apps/common"] },
  { folder: "apps/programs", imports: ["base", "model", "client", "apps/common", "apps/formats"] },
  {
    folder: "apps/backups",
    imports: [
      "base",
      "model",
      "model/access",
      "state/kv",
      "consensus/members",
      "storage",
      "storage/backup",
      "node",
      "api/service",
      "api",
      "server/config",
      "server/host",
      "server/setup",
      "apps/common",
      "apps/formats",
    ],
  },
  {
    folder: "apps/revert",
    imports: [
      "base",
      "model",
      "consensus/members",
      "storage/backup",
      "client",
      "apps/common",
      "apps/backups",
    ],
  },
  {
    folder: "apps/cli",
    // `keva inspect` uses storage and kv. `keva serve` starts a node with its service and api.
    imports: [
      "base",
      "model",
      "model/access",
      "model/diagnosis",
      "model/diff",
      "client",
      "server/config",
      "model/keys",
      "storage",
      "state/kv",
      "storage/backup",
      "consensus/members",
      "node",
      "api/service",
      "server/host",
      "server/setup",
      "server/autopilot",
      "api",
      "apps/common",
      "apps/formats",
      "apps/programs",
      "apps/backups",
      "apps/revert",
    ],
    types: ["model/wire"],
  },
  {
    folder: "server",
    imports: [
      "base",
      "model",
      "model/access",
      "model/diagnosis",
      "model/keys",
      "storage",
      "storage/backup",
      "node",
      "api/service",
      "api",
      "client",
      "server/config",
      "server/platform",
      "server/memory",
    ],
    manifest: true,
  },
  {
    folder: "apps/ui",
    imports: ["base", "model", "client", "model/diagnosis", "model/diff"],
    types: ["model/wire"],
  },
];

/**
 * The order inside of folders. A subfolder may import those of earlier rows, and none of its own
 * row: transport knows no protocol, and protocols do not know each other.
 */
export const SUBFOLDERS: Readonly<Record<string, string[][]>> = {
  api: [
    ["protobuf"],
    ["http"],
    ["http2"],
    // A connection begins as HTTP/1.1, and is handed over if the client speaks HTTP/2.
    ["http1", "grpc", "metrics"],
    ["rest", "dkv", "distkv", "mokv", "deno_kv", "etcd", "page"],
    ["server"],
    ["proxy"],
  ],
  "storage/backup": [["format"], ["stores", "keep", "restore"]],
  "apps/cli": [["io"], ["connect"], ["completion", "history"], ["commands"]],
  client: [["transport", "encoding"], ["requests"], ["helpers"]],
  "state/kv": [["items"], ["commands", "history"], ["snapshot"]],
  node: [
    ["core"],
    ["serving", "space"],
    ["integrity", "time", "snapshots"],
    ["maintenance", "members", "backups"],
    ["admission", "history"],
    ["writes"],
    ["departure"],
    ["startup"],
  ],
  "server/platform": [["workarounds"], ["process", "net"], ["disk", "tls"]],
  "api/service": [["sharing"], ["kv", "auth"], ["watch", "admin", "history"], ["locks"]],
  "server/setup": [["new_node"], ["found", "join", "restore", "recover"]],
  storage: [["format"], ["files"], ["wal", "snapshots"], ["repair"], ["directory"]],
  "apps/ui": [["common"], ["overview", "keys", "leases"]],
};

/** The entry points: of the program, the library and the web page. */
export const ROOTS = ["main.ts", "src/mod.ts", "src/apps/ui/main.tsx"];

/** The function that connects the parts of a node. Each may use only those that it follows. */
export const WIRING = { file: "src/node/parts.ts", name: "createParts" };
