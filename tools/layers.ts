/**
 * Defines which folders of src may import which; the layering test enforces it.
 *
 * The list begins with the lowest layer, and a folder may only import folders above its own row, so
 * the table cannot have a cycle. `types` lists folders from which only `import type` is allowed.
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
  { folder: "wire", imports: [] },
  { folder: "raft", imports: ["base"] },
  { folder: "values", imports: ["base"] },
  { folder: "kv", imports: ["base", "values"] },
  { folder: "keys", imports: ["base"] },
  { folder: "access", imports: ["base"] },
  { folder: "diagnosis", imports: ["base"], types: ["wire"] },
  { folder: "diff", imports: ["base"] },
  // storage and peers use only the types of raft and their encoding (`raft/codec.ts`).
  { folder: "storage", imports: ["base", "raft", "values"] },
  { folder: "peers", imports: ["base", "raft"] },
  { folder: "backup", imports: ["base", "values", "kv", "storage"] },
  { folder: "members", imports: ["base", "raft", "kv"], types: ["wire"] },
  {
    folder: "node",
    imports: ["base", "raft", "values", "kv", "storage", "peers", "backup", "members"],
    types: ["wire"],
  },
  {
    folder: "service",
    imports: ["base", "kv", "keys", "access", "members", "node"],
    types: ["wire"],
  },
  { folder: "api", imports: ["base", "service"], types: ["wire"] },
  { folder: "client", imports: ["base"], types: ["wire"] },
  { folder: "config", imports: ["base", "keys"] },
  {
    folder: "host",
    imports: ["base", "keys", "storage", "config"],
    types: ["wire", "backup", "node", "service", "client"],
  },
  {
    folder: "setup",
    imports: [
      "base",
      "raft",
      "kv",
      "keys",
      "access",
      "storage",
      "peers",
      "backup",
      "members",
      "node",
      "client",
      "config",
      "host",
    ],
    types: ["values"],
  },
  {
    folder: "autopilot",
    imports: ["base", "raft", "storage", "peers", "members", "node", "setup"],
  },
  { folder: "platform", imports: ["base"] },
  { folder: "memory", imports: ["base"] },
  {
    folder: "cli",
    // `keva inspect` uses storage and kv. `keva serve` starts a node with its service and api.
    imports: [
      "base",
      "access",
      "diagnosis",
      "diff",
      "client",
      "config",
      "keys",
      "storage",
      "kv",
      "backup",
      "members",
      "node",
      "service",
      "host",
      "setup",
      "autopilot",
      "api",
    ],
    types: ["wire"],
  },
  {
    folder: "server",
    imports: [
      "base",
      "access",
      "diagnosis",
      "keys",
      "storage",
      "backup",
      "node",
      "service",
      "api",
      "client",
      "config",
      "platform",
      "memory",
    ],
    manifest: true,
  },
  { folder: "ui", imports: ["base", "client", "diagnosis", "diff"], types: ["wire"] },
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
  backup: [["format"], ["stores", "keep", "restore"]],
  cli: [
    ["io"],
    ["formats"],
    ["connect"],
    ["backup", "programs", "completion"],
    ["history"],
    [
      "commands",
    ],
  ],
  kv: [["items"], ["commands", "history"], ["snapshot"]],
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
  platform: [["workarounds"], ["process", "net"], ["disk", "tls"]],
  service: [["sharing"], ["kv", "auth"], ["watch", "admin", "history"], ["locks"]],
  setup: [["new_node"], ["found", "join", "restore", "recover"]],
  storage: [["format"], ["files"], ["wal", "snapshots"], ["repair"], ["directory"]],
  ui: [["common"], ["overview", "keys", "leases"]],
};

/** The entry points: of the program, the library and the web page. */
export const ROOTS = ["main.ts", "src/mod.ts", "src/ui/main.tsx"];

/** The function that connects the parts of a node. Each may use only those that it follows. */
export const WIRING = { file: "src/node/parts.ts", name: "createParts" };
