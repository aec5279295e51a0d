/** The status of a healthy cluster, for tests that spoil one thing in it. */

import type { Cluster, Member } from "../../../src/model/diagnosis/mod.ts";

export const GIB = 2 ** 30;
export const NOW_MS = 1_800_000_000_000;

type Status = NonNullable<Member["status"]>;
/** `undefined` takes a field away. */
export type Change = { readonly [Field in keyof Status]?: Status[Field] | undefined };

/** n1 leads. `changes` are by name; null is a member that is down. */
export function clusterOf(changes: Record<string, Change | null> = {}, size = 3): Cluster {
  const ids = Array.from({ length: size }, (_, at) => `n${at + 1}`);
  const members = ids.map((id, at): Member => {
    const host = `10.0.0.${at + 1}`;
    const addresses = { peerAddress: `${host}:3811`, clientAddress: `${host}:3801` };
    const listed = { id, ...addresses, role: "voter", isVoter: true } as const;
    if (changes[id] === null) return { ...listed, reachable: false, lag: null };
    const others = ids.filter((other) => other !== id && changes[other] !== null);
    const status = {
      role: at === 0 ? "leader" : "follower",
      term: 2,
      leader: "n1",
      level: 5,
      levelMax: 5,
      commit: 100,
      applied: 100,
      uptimeMs: 600_000,
      wallTimeMs: NOW_MS,
      clusterTimeMs: NOW_MS,
      location: `${listed.peerAddress},${listed.clientAddress}`,
      linked: others,
      linksTo: others,
      linksFrom: others,
      directory: "/var/lib/keva",
      diskFull: false,
      diskFreeBytes: 40 * GIB,
      diskSizeBytes: 50 * GIB,
      dataBytes: GIB,
      residentBytes: 2 * GIB,
      memoryLimitBytes: 20 * GIB,
      connections: { open: 10, max: 4_000, configured: 4_000 },
      backup: { everyMs: 3_600_000, last: { atMs: NOW_MS, revision: 90, path: "/b", by: "n2" } },
      ...changes[id],
    } as Status;
    return { ...listed, reachable: true, lag: 0, status };
  });
  return { cluster: "shop", answeredBy: "n1", members };
}

/** The same change for three members. */
export function everywhere(change: Change): Record<string, Change> {
  return { n1: change, n2: change, n3: change };
}

export function withMember(cluster: Cluster, id: string, fields: Partial<Member>): Cluster {
  const members = cluster.members.map((one) => one.id === id ? { ...one, ...fields } : one);
  return { ...cluster, members };
}
