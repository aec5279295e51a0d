/** Routes for the status of the cluster, upgrades, its clock, and the keys that identify nodes. */

import * as z from "zod";
import { MEMBER_ROLES } from "../service/mod.ts";
import type { NodeStatus } from "../../model/wire/mod.ts";
import { jsonRoute } from "../http/define_route.ts";
import { ADMIN_CHANGE_ERRORS, type Route } from "../http/route.ts";
import { asOfHeader } from "./parameters.ts";
import { prefixQuotaSchema } from "./quota_routes.ts";

const text = z.string();
const count = z.int().min(0);
const ms = z.number();

const requestCounts = () => z.looseObject({ errors: count, durations: z.array(count) });

/** The schemas of all fields of `NodeStatus`. The type checker ensures that none is missing. */
const statusFields = () => ({
  id: text,
  version: text,
  origin: text.optional(),
  level: count,
  levelMax: count,
  role: z.enum(["follower", "candidate", "leader", "learner"]),
  term: count,
  leader: text.nullable(),
  lastIndex: count,
  commit: count,
  applied: count,
  snapshotIndex: count,
  firstIndex: count,
  items: count,
  digest: text,
  uptimeMs: ms,
  diskFreeBytes: z.number(),
  diskFull: z.boolean(),
  diskStalledMs: count.optional(),
  clusterTimeMs: ms.optional(),
  timeCorrectionMs: z.number().optional(),
  wallTimeMs: ms,
  clockSet: z.looseObject({ byMs: ms, agoMs: ms }).optional(),
  drained: z.boolean().optional(),
  bookRevision: count.optional(),
  linked: z.array(text),
  unheard: z.array(text).optional(),
  outage: z.looseObject({ reason: text, isPlanned: z.boolean() }).optional(),
  wrongData: z.looseObject({ index: count, agoMs: ms, isReplaced: z.boolean() }).optional(),
  disputedAt: count.optional(),
  damage: z.looseObject({
    found: count,
    unrepaired: count,
    reason: text,
    isValueLost: z.literal(true).optional(),
    isBlocking: z.literal(true).optional(),
    agoMs: ms,
  }).optional(),
  erasure: z.looseObject({ revision: count, doneRevision: count, step: text.optional() })
    .optional(),
  forks: z.array(z.looseObject({ id: text, index: count, commit: count })).optional(),
  trouble: text.optional(),
  isOnOtherDirectory: z.literal(true).optional(),
  seedProblems: z.array(text).optional(),
  fsyncP99Ms: ms.optional(),
  loopDelayP99Ms: ms.optional(),
  backup: z.looseObject({
    everyMs: ms,
    location: text.optional(),
    keepMs: z.array(ms).optional(),
    accessProblem: text.optional(),
    pruneProblem: text.optional(),
    damaged: text.optional(),
    isLessEncrypted: z.literal(true).optional(),
    last: z.looseObject({ atMs: ms, revision: count, path: text, by: text }).optional(),
    job: z.looseObject({ id: text, isRunning: z.boolean(), problem: text.optional() }).optional(),
    problem: text.optional(),
    keysId: text.optional(),
    isFullOnly: z.literal(true).optional(),
    continuous: z.looseObject({
      lossMs: ms.optional(),
      restorable: z.looseObject({ first: count, last: count }).optional(),
      changesEnd: count.optional(),
      problem: text.optional(),
    }).optional(),
  }).optional(),
  backupRecipients: z.array(text).optional(),
  haltedRollouts: z.array(text).optional(),
  fsyncP50Ms: ms.optional(),
  isStopping: z.boolean().optional(),
  incomingSnapshot: z.looseObject({ receivedBytes: count, sizeBytes: count }).optional(),
  lacksVoters: z.boolean().optional(),
  location: text.optional(),
  linksTo: z.array(text).optional(),
  linksFrom: z.array(text).optional(),
  linkFailures: z.array(z.looseObject({ to: text, reason: text })).optional(),
  directory: text.optional(),
  diskSizeBytes: z.number().optional(),
  dataBytes: count.optional(),
  usedBytes: count.optional(),
  quotaBytes: count.optional(),
  ownQuotaBytes: count.optional(),
  residentBytes: count.optional(),
  memoryLimitBytes: count.optional(),
  openFiles: count.optional(),
  openFilesMax: count.optional(),
  connections: z.looseObject({ open: count, max: count, configured: count }).optional(),
  certificate: z.looseObject({ expiresMs: ms, isRenewed: z.boolean() }).optional(),
  reads: requestCounts().optional(),
  writes: requestCounts().optional(),
  usedKeyBytes: count.optional(),
  keyQuotaBytes: count.optional(),
  ownKeyQuotaBytes: count.optional(),
  valueFileBytes: count.optional(),
  history: z.looseObject({
    oldestRevision: count,
    sinceMs: ms.optional(),
    sizeBytes: count,
    limitBytes: count.optional(),
    periodMs: ms.optional(),
    fileBytes: count.optional(),
    endedBy: z.string().optional(),
    isFetching: z.boolean().optional(),
    mainAuthor: z.looseObject({ name: text, share: z.number() }).optional(),
  })
    .optional(),
  acceptsDeletes: z.boolean().optional(),
  pools: z.array(z.looseObject({
    name: z.string(),
    used: count,
    max: count,
    refusals: count,
    waiting: count.optional(),
    users: count,
    largest: z.array(
      z.looseObject({ caller: z.string().optional(), address: z.string().optional(), used: count }),
    ),
  })).optional(),
  fullPrefixes: z.array(prefixQuotaSchema()).optional(),
  upgradeRule: z.string().optional(),
  isPolicyOpen: z.boolean().optional(),
  endingCredentials: z.array(
    z.looseObject({
      kind: z.enum(["token", "certificate"]),
      name: z.string(),
      expiresMs: ms,
      isReplaced: z.boolean().optional(),
    }),
  ).optional(),
  leaderPriority: z.number().optional(),
  forwardsDrains: z.boolean().optional(),
  hosts: z.array(z.string()).optional(),
  isCaRotating: z.boolean().optional(),
} satisfies Record<keyof NodeStatus, z.ZodType>);

const clusterAnswer = () =>
  z.strictObject({
    cluster: text,
    answeredBy: text,
    members: z.array(z.strictObject({
      id: text,
      peerAddress: text,
      clientAddress: text,
      role: z.enum(MEMBER_ROLES),
      isVoter: z.boolean(),
      reachable: z.boolean(),
      lag: count.nullable(),
      status: z.looseObject(statusFields()).optional(),
    })),
  });

const keysAnswer = () =>
  z.strictObject({
    node: text,
    keyed: z.boolean(),
    own: text.optional(),
    authorised: z.array(z.strictObject({
      node: text,
      fingerprint: text,
      state: z.enum(["own", "proven", "absent", "unknown"]),
    })).optional(),
    links: z.array(z.strictObject({ node: text, up: z.boolean(), trouble: text.nullable() }))
      .optional(),
    refused: z.array(z.looseObject({ host: text, reason: text })).optional(),
  });

export const clusterRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: "/v1/cluster/status",
    id: "clusterStatus",
    summary: "Every member's view",
    description: "How each member is, as it says itself.",
    permission: "inspect",
    answer: { description: "The members.", schema: clusterAnswer },
    errors: [],
    run: ({ service, caller }) => service.admin.clusterStatus(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/upgrade/finish",
    id: "finishUpgrade",
    summary: "Let the cluster use what a new version adds",
    description:
      "Raises the format version of the cluster to that of the new release, once all nodes have " +
      "it. They cannot return to the old version afterwards.",
    permission: "admin",
    answer: {
      description: "The format version.",
      schema: () => z.strictObject({ level: count, pending: z.array(text) }),
    },
    errors: [...ADMIN_CHANGE_ERRORS, "upgradeIncomplete"],
    run: ({ service, caller }) => service.admin.finishUpgrade(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/clock/sync",
    id: "syncClock",
    summary: "Set cluster time to the clocks",
    description:
      "Sets the time by which items expire to the one on which the clocks of a majority of the " +
      "voters agree. No lifetime gets shorter.",
    permission: "admin",
    answer: {
      description: "By how much it was changed.",
      schema: () => z.strictObject({ byMs: z.number() }),
    },
    errors: [...ADMIN_CHANGE_ERRORS, "clockRefused"],
    run: ({ service, caller }) => service.admin.syncClock(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/history/erase",
    id: "eraseHistory",
    summary: "Erase the history on all nodes",
    description:
      "Has all nodes remove overwritten and deleted data from their files. A node has finished " +
      "when `erasure.doneRevision` in its status has reached the revision of the answer.",
    permission: "admin",
    headers: asOfHeader,
    answer: {
      description: "The revision up to which the history is erased.",
      schema: () => z.strictObject({ revision: count }),
    },
    errors: ADMIN_CHANGE_ERRORS,
    run: ({ service, caller, options }) => service.admin.eraseHistory(caller, options),
  }),
  jsonRoute({
    method: "GET",
    path: "/v1/cluster/keys",
    id: "keys",
    summary: "The keys that this node knows others by",
    description: "By which keys this node knows the others, and what its links make of them.",
    permission: "inspect",
    answer: { description: "The keys.", schema: keysAnswer },
    errors: [],
    run: ({ service, caller }) => service.admin.keys(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/cluster/keys/reload",
    id: "reloadKeys",
    summary: "Read the keys of nodes anew, on this node",
    description: "Reads the files with the keys of nodes anew, on this node.",
    permission: "admin",
    answer: { description: "The keys as they are now.", schema: keysAnswer },
    errors: ["keysAbsent", "keysInvalid"],
    async run({ service, caller }) {
      const reloaded = await service.admin.reloadKeys(caller);
      return reloaded.ok ? service.admin.keys(caller) : reloaded;
    },
  }),
];
