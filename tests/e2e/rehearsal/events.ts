/** What happens to a cluster in the rehearsal: the routine of the manual, and failures. */

import { pause, until } from "../../support/wait.ts";
import type { InUse } from "../in_use/in_use.ts";
import { KevaStore } from "../in_use/keva_store.ts";
import { PATRONI } from "../in_use/programs.ts";
import { addressOf, type Machine } from "../support/machines.ts";
import { Mistakes } from "./mistakes.ts";
import { setWrongValue } from "./wrong_value.ts";
import { DEFAULT_LEADER_PRIORITY } from "../../../src/base/mod.ts";

export type Event = {
  readonly name: string;
  readonly isPlanned: boolean;
  /** Whether a node falls silent, so that programs notice it only by their timeouts. */
  readonly isSilent?: boolean;
  /** Whether all programs start at once, so that their pauses depend on how many there are. */
  readonly startsAll?: boolean;
  /** How much longer than on etcd these programs may pause, in place of the usual margin. */
  readonly chanceMs?: Readonly<Record<string, number>>;
  /** The errors of these programs that an earlier release causes. They are shown, and fail nothing. */
  readonly knownErrors?: Readonly<Record<string, RegExp>>;
  readonly run: (cluster: InUse) => Promise<void>;
};

/** Takes a node out of service, or brings it back. */
type Outage = (cluster: InUse, node: Machine, isOut: boolean) => Promise<void>;

/** Longer than every lease, so that a program which stays with the node loses its own. */
const OUTAGE_MS = 35_000;
/** Several times the longest lease, because its next holder has to notice a silent node first. */
const TAKEOVER_MS = 120_000;
/** Longer than Patroni repeats its first write. */
const ALONE_MS = 25_000;
/** How long the programs run without the nodes after a loss of power. */
const HEAD_START_MS = 10_000;
/** An operator takes at least this long from one node to the next. */
const BETWEEN_NODES_MS = 5_000;

const drained: Outage = ({ store }, node, isOut) => store.setDrained(node, isOut);
const killed: Outage = ({ store }, node, isOut) => isOut ? store.kill(node) : store.start(node);
const frozen: Outage = ({ store }, node, isOut) => store.setFrozen(node, isOut);
const cutOff: Outage = ({ site }, node, isOut) => site.machines.setConnected(node, !isOut);

export const UPGRADE: Event = {
  ...planned("upgrade", upgrade),
  // A drained node of 0.4.0 refuses these clients, which stay with it until it stops.
  knownErrors: { "Java gRPC": /UNAVAILABLE: etcdserver: server stopped/ },
};
const RESTART = planned("rolling restart", restart);
const FROZEN_FAILOVER = {
  ...silence("failover, frozen", (cluster) => failOver(cluster, frozen)),
  // A controller manager that wins its lease while the API server still calls the frozen node often
  // loses it again, and then has to wait for it to expire.
  chanceMs: { Kubernetes: 34_000 },
};

export const EVENTS: readonly Event[] = [
  UPGRADE,
  planned("long drain", eachNode(drained)),
  RESTART,
  planned("replace nodes", replace),
  planned("rotate CA", rotateCa),
  planned("rotate tokens", rotateTokens),
  planned("provision again", provideAgain),
  planned("preferred leader", preferLeader),
  planned("wrong value", setWrongValue),
  failure("node killed", eachNode(killed)),
  silence("node frozen", eachNode(frozen)),
  silence("node cut off", eachNode(cutOff)),
  failure("failover, killed", (cluster) => failOver(cluster, killed)),
  FROZEN_FAILOVER,
  silence("failover, cut off", (cluster) => failOver(cluster, cutOff)),
  powerLoss("power loss", 0),
  powerLoss("power loss, one node first", ALONE_MS),
  // The last, because it leaves much more data than etcd has.
  planned("undo mistakes", undoMistakes),
];

export const SHORT_EVENTS: readonly Event[] = [
  planned("long drain", (cluster) => takeOut(cluster, nodeOfPatroni(cluster, "primary"), drained)),
  RESTART,
  FROZEN_FAILOVER,
];

/** Waits until all nodes and applications work. */
export async function settle({ store, applications }: InUse): Promise<void> {
  await store.healthy();
  await pause(BETWEEN_NODES_MS);
  await Promise.all(applications.map((application) => application.recovered()));
}

function planned(name: string, run: Event["run"]): Event {
  return { name, isPlanned: true, run };
}

function failure(name: string, run: Event["run"]): Event {
  return { name, isPlanned: false, run };
}

function silence(name: string, run: Event["run"]): Event {
  return { ...failure(name, run), isSilent: true };
}

function powerLoss(name: string, aloneMs: number): Event {
  return { ...failure(name, (cluster) => losePower(cluster, aloneMs)), startsAll: true };
}

/** Going through all nodes meets the leader, and the node of every connection. */
async function inTurn(cluster: InUse, step: (node: Machine) => Promise<void>): Promise<void> {
  for (const [at, node] of cluster.site.nodes.entries()) {
    if (at > 0) await settle(cluster);
    await step(node);
  }
}

function eachNode(outage: Outage): Event["run"] {
  return (cluster) => inTurn(cluster, (node) => takeOut(cluster, node, outage));
}

async function takeOut(cluster: InUse, node: Machine, outage: Outage): Promise<void> {
  await outage(cluster, node, true);
  await pause(OUTAGE_MS);
  await outage(cluster, node, false);
}

function restart(cluster: InUse): Promise<void> {
  return inTurn(cluster, async (node) => {
    await cluster.store.stop(node);
    await cluster.store.start(node);
  });
}

function replace(cluster: InUse): Promise<void> {
  return inTurn(cluster, (node) => cluster.store.replace(node));
}

/** A restart ends a node's leadership, so it can only lead again by a transfer. etcd has no priorities. */
async function preferLeader(cluster: InUse): Promise<void> {
  const { site, store } = cluster;
  if (!(store instanceof KevaStore)) return await restart(cluster);
  const node = site.nodes[1] as Machine;
  await store.setPriority(node, 100);
  await until(
    `${node.name} leads`,
    async () => await store.metric(node, "etcd_server_is_leader") === 1,
  );
  await settle(cluster);
  await store.setPriority(node, DEFAULT_LEADER_PRIORITY);
}

/** When the mistakes are undone, no node is left that has seen them. etcd has no undo. */
async function undoMistakes(cluster: InUse): Promise<void> {
  const { store } = cluster;
  if (!(store instanceof KevaStore)) return;
  const mistakes = new Mistakes(store);
  await mistakes.make();
  await inTurn(cluster, (node) => store.reboot(node));
  await settle(cluster);
  await replace(cluster);
  await settle(cluster);
  await mistakes.undo();
}

async function upgrade(cluster: InUse): Promise<void> {
  const { site, store, applications } = cluster;
  if (!(store instanceof KevaStore)) return await restart(cluster);
  await inTurn(cluster, async (node) => {
    for (const application of applications) await application.rebalance(node, true);
    await store.upgrade(node);
    await store.healthy();
    for (const application of applications) await application.rebalance(node, false);
  });
  await site.laptop.run("keva upgrade finish");
}

/** Only new connections show whether a program has valid certificates, so the nodes restart too. */
async function rotateCa(cluster: InUse): Promise<void> {
  if (cluster.store instanceof KevaStore) await cluster.store.rotateCa(() => reload(cluster, "ca"));
  else await reload(cluster, "ca");
  await restart(cluster);
}

async function rotateTokens(cluster: InUse): Promise<void> {
  if (cluster.store instanceof KevaStore) {
    await cluster.store.rotateTokens(() => reload(cluster, "token"));
  } else await reload(cluster, "token");
  await pause(OUTAGE_MS);
}

async function provideAgain(cluster: InUse): Promise<void> {
  if (cluster.store instanceof KevaStore) await cluster.store.provideAgain();
  await restart(cluster);
}

async function reload({ applications }: InUse, renewed: "ca" | "token"): Promise<void> {
  await Promise.all(applications.map((application) => application.reload(renewed)));
}

/** The leading instance of every application dies with a node, and the other has to take over. */
async function failOver(cluster: InUse, outage: Outage): Promise<void> {
  const node = nodeOfPatroni(cluster, "standby");
  await outage(cluster, node, true);
  await Promise.all(cluster.applications.map(async (application) => {
    if (application.leader) await application.stop(application.leader, "SIGKILL");
    if ((await application.undoneWithin(TAKEOVER_MS, "lead")).length > 0) {
      application.witness.add({ kind: "stuck", text: "no instance has taken over" });
    }
  }));
  await outage(cluster, node, false);
  for (const application of cluster.applications) application.start();
}

/** The first node returns `aloneMs` before the others. */
async function losePower(cluster: InUse, aloneMs: number): Promise<void> {
  const { site, store, applications } = cluster;
  await Promise.all(site.nodes.map((node) => cutOff(cluster, node, true)));
  await Promise.all([
    ...applications.map((application) => application.kill()),
    ...site.nodes.map((node) => store.kill(node).then(() => site.dropUnsynced(node))),
  ]);
  // The time runs from here, so that the outage is not longer for the store with more applications.
  const headStart = pause(HEAD_START_MS);
  for (const application of applications) application.start();
  await headStart;
  await Promise.all(site.nodes.map(async (node, at) => {
    if (at > 0) await pause(aloneMs);
    await cutOff(cluster, node, false);
    await store.start(node);
  }));
}

/** Patroni stays with one node, while most other programs use all of them. */
function nodeOfPatroni({ site, applications }: InUse, role: "primary" | "standby"): Machine {
  const patroni = applications.find(({ program }) => program === PATRONI);
  const server = site.servers.find((one) => (one === patroni?.leader) === (role === "primary"));
  const log = server && patroni?.logOn(server);
  const host = log?.match(/(?<=Selected new etcd server https:\/\/)[^:]+/g)?.at(-1);
  return site.nodes.find(({ name }) => host === name || host === addressOf(name)) ?? site.nodes[0]!;
}
