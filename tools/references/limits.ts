/** The reference of ports and limits. The figures come from the source, so they cannot go stale. */

import { LIMITS as denoKv } from "../../src/api/deno_kv/messages.ts";
import { limits } from "../../src/base/limits.ts";
import { type MemoryBudget, memoryBudget } from "../../src/base/memory_budget.ts";
import { PORT_STANDARD } from "../../src/client/mod.ts";
import { leasesMaxFor, requestsBytesMaxFor } from "../../src/state/kv/quota.ts";
import { generatedFrom, table } from "./markdown.ts";

const PORTS = [
  ["3801", "client port (`user_port`): all APIs, metrics and the web UI", "clients, Prometheus"],
  ["3811", "peer port (`keva_port`): Raft, and nodes that join", "other nodes"],
  ["3821", "only `keva replica`: replicas find each other", "other replicas"],
];

const OTHER_PORTS = `All ports are TCP. \`keva dev\` uses 3801 to 3803 and 3811 to 3813. An endpoint
without a port means port ${PORT_STANDARD}.`;

const INTRODUCTION = `Where a [setting](settings.md#limits) is named, the figure is its default.
Some limits [depend on the memory](#limits-by-memory). All
items must also fit into [the quota](operations.md#the-quota). [Pools](sharing.md#pools) says what
happens when callers compete for a limit.`;

const BY_MEMORY = `A node with little [memory](production.md#memory) has lower limits. The quota for
keys, the leases and the idempotency keys follow the smallest member. A larger \`storage.cache_bytes\`
or \`limits.value_bytes_max\` leaves less for keys. While the keys are near their quota, a connection
that has sent long requests over TLS counts as three.`;
const MEMORIES_MIB = [256, 512, 1_024, 2_048, 4_096, 16_384];

const SIZES = [["MiB", 2 ** 20], ["KiB", 2 ** 10], ["bytes", 1]] as const;
const TIMES = [
  ["years", 365 * 86_400e3],
  ["days", 86_400e3],
  ["hours", 3_600e3],
  ["s", 1e3],
] as const;

export function limitsPage(): string {
  const rows = Object.entries(groups()).flatMap((
    [group, lines],
  ) => [[`**${group}**`, ""], ...lines]);
  return [
    "# Ports and limits",
    generatedFrom("tools/references/limits.ts"),
    "## Ports",
    table(["port", "use", "open it to"], PORTS),
    OTHER_PORTS,
    "## Limits",
    INTRODUCTION,
    table(["what", "at most"], rows),
    "## Limits by memory",
    BY_MEMORY,
    memoryTable(),
  ].join("\n\n");
}

function memoryTable(): string {
  const mib = (bytes: number) => `${count(Math.floor(bytes / 2 ** 20))} MiB`;
  const rows: Record<string, (budget: MemoryBudget) => string> = {
    "quota for keys": (one) => mib(one.keyBytesMax),
    "connections": (one) => count(Math.min(one.connectionsMax, limits.connectionsMax)),
    "HTTP/2 streams": (one) => count(one.streamsMax),
    "watches": (one) => count(one.watchesMax),
    "leases": (one) => count(leasesMaxFor(one.keyBytesMax)),
    "idempotency keys per caller": (one) => mib(requestsBytesMaxFor(one.keyBytesMax)),
    "request bodies": (one) => mib(one.bodyBytesMax),
    "writes under way": (one) => mib(one.writeBytesMax),
    "unread answers": (one) => mib(one.unsentBytesMax),
  };
  const budgets = MEMORIES_MIB.map((one) => memoryBudget({ memoryBytes: one * 2 ** 20 }));
  return table(
    ["memory", ...MEMORIES_MIB.map((one) => one < 1_024 ? `${one} MiB` : `${one / 1_024} GiB`)],
    Object.entries(rows).map(([what, limitOf]) => [what, ...budgets.map(limitOf)]),
  );
}

function groups(): Record<string, readonly (readonly [what: string, limit: string])[]> {
  const l = limits;
  return {
    "Items": [
      ["key", size(l.keyBytesMax)],
      [
        "value (`limits.value_bytes_max`)",
        `${size(l.valueBytesMax)}; can be raised to ${size(l.valueBytesCeiling)}`,
      ],
      ["content type", size(l.contentTypeBytesMax)],
      ["lifetime", time(l.ttlMsMax)],
      [
        "page of a list",
        `${count(l.listItemsMax)} items, ${l.listFoldersMax} folders, about ${
          size(l.listBytesMax)
        }`,
      ],
      ["delimiter of a list", size(l.delimiterBytesMax)],
      [
        "configuration to import, export or run with",
        `${size(l.configurationBytesMax)}; ${size(l.valueBytesCeiling)} in one file to import`,
      ],
      [
        "file that is imported at one revision",
        `${count(l.importSettingsMax)} settings and ${size(l.importFileBytesMax)}`,
      ],
      ["leases", `${count(l.leasesMax)}, with ${count(l.leaseItemsMax)} items each`],
      ["idempotency key", size(l.idempotencyKeyBytesMax)],
      [
        "remembered idempotency keys",
        `${count(l.requestsMax)} and ${size(l.requestsBytesMax)} per caller, twice that in all, ` +
        `for ${time(l.requestRetentionMs)}`,
      ],
    ],
    "A transaction": [
      [
        "checks and steps",
        `${count(l.transactionOperationsCeiling)}, in a body of ${size(l.transactionBodyBytesMax)}`,
      ],
      [
        "items read or changed",
        `${count(l.transactionItemsMax)}, and one deleted range of any size`,
      ],
      [
        "data",
        `${size(l.transactionBytesMax)} written, ${size(l.transactionResultBytesMax)} returned`,
      ],
      ["of a revert", `${l.revertKeysMax} keys and ${size(l.revertBytesMax)}`],
    ],
    "A cluster": [
      ["members", count(l.nodesMax)],
      ["tokens, rules and similar records", count(l.recordsMax)],
      ["rules", `${count(l.policyRulesMax)}, and as many in files`],
      ["roles and prefixes of a token", `${l.rolesPerTokenMax} and ${l.prefixesPerTokenMax}`],
      ["validity of a user's invitation", time(l.loginMsMax)],
      [
        "client certificates",
        `${count(l.clientCertificatesMax)}, with names of ${size(l.commonNameBytesMax)}`,
      ],
      ["prefixes with a quota", `${count(l.prefixQuotasMax)}, of ${size(l.quotaPrefixBytesMax)}`],
    ],
    "A node": [
      [
        "connections (`limits.connections_max`)",
        shared(l.connectionsMax, l.connectionsPerAddressMax),
      ],
      ["open files that clients cannot use", count(l.openFilesReserved)],
      ["further open files for values, if clients cannot need them", count(l.busyValueFilesMax)],
      ["TLS handshakes under load", shared(l.halfOpenClientsMax, l.halfOpenClientsPerAddressMax)],
      ["handshakes on the peer port", shared(l.halfOpenLinksMax, l.halfOpenLinksPerAddressMax)],
      [
        "running requests",
        `${count(l.runningRequestsMax)} per caller; ${l.pipelinedRequestsMax} per connection`,
      ],
      ["request bodies", size(l.bodyBytesInFlightMax)],
      [
        "on public routes",
        `${l.publicRequestsMax} requests per address; ${
          size(l.publicBodyBytesInFlightMax)
        } of bodies`,
      ],
      ["writes under way", `${size(l.writeBytesMax)}; half of it per caller`],
      ["unread answers", size(l.unsentBytesMax)],
      ["watches", `${count(l.watchesMax)}; ${count(l.readinessWatchesMax)} of gRPC's health check`],
      [
        "HTTP/2 streams",
        `${count(l.streamsMax)}, plus ${l.streamsPerConnectionMin} per connection`,
      ],
      [
        "HTTP/2 bodies above 64 KiB at once",
        `${Math.floor(l.bodyBytesInFlightMax * l.longBodiesShare / l.valueBytesMax)}, but always ` +
        `${l.longBodiesPerConnectionMin} per connection; fewer with less room for bodies`,
      ],
    ],
    "A connection": [
      [
        "handshake",
        `${time(l.clientHandshakeTimeoutMs)}; ${time(l.handshakeTimeoutMs)} on the peer port`,
      ],
      ["request header", `${size(l.headerBytesMax)}, within ${time(l.headerTimeoutMs)}`],
      [
        "sending a body, or reading an answer",
        `${time(l.bodyTimeoutMs)}; in HTTP/2 for each 64 KiB`,
      ],
      ["idle time", time(l.idleTimeoutMs)],
      ["HTTP/2 header block", `${size(l.headerBlockBytesMax)} in ${l.headerBlockFramesMax} frames`],
      ["HTTP/2 control frames", `${count(l.controlFramesPerSecondMax)} per second`],
    ],
    "etcd's API": [
      ["request", "a third more than a value, plus 64 KiB"],
      [
        "compares, and operations per branch (`limits.transaction_operations_max`)",
        count(l.transactionOperationsMax),
      ],
      [
        "all of these in a nested transaction",
        `three times that, at least ${count(l.operationsPerLargeCommandMax)} and at most ` +
        count(l.transactionOperationsCeiling),
      ],
      [
        "range that is not sorted by key",
        `${count(l.sortedItemsMax)} keys and ${size(l.sortedBytesMax)}`,
      ],
      ["values that are sorted or compared", size(l.comparedBytesMax)],
      ["deleted range of any size", "one per transaction, without `prev_kv`"],
      ["watches of a stream", count(l.watchesPerStreamMax)],
      ["changes of one revision for a watch", count(l.revisionChangesMax)],
    ],
    "Deno KV": [
      ["key and value", `${size(denoKv.keyBytes)} and ${size(denoKv.valueBytes)}`],
      [
        "write",
        `${denoKv.checks} checks, ${count(denoKv.mutations)} mutations, ${size(denoKv.writeBytes)}`,
      ],
      ["keys of a `getMany` or `watch`", count(denoKv.watchedKeys)],
      ["bigint in a sum", "1,016 bytes"],
    ],
  };
}

function count(value: number): string {
  return value.toLocaleString("en");
}

function shared(total: number, perAddress: number): string {
  return `${count(total)}; ${count(perAddress)} per address`;
}

function size(bytes: number): string {
  return inUnit(bytes, SIZES, 1);
}

function time(ms: number): string {
  return inUnit(ms, TIMES, 2);
}

/** Takes the first of `units` of which there are at least `least`. */
function inUnit(
  value: number,
  units: readonly (readonly [string, number])[],
  least: number,
): string {
  const [name, unit] = units.find(([, unit]) => value >= least * unit) ?? units.at(-1)!;
  return `${count(value / unit)} ${name}`;
}
