/** Address registries and an invitation for tests. */

import type {
  Invitation,
  MemberRegistry,
  RegistryEntry,
} from "../../../src/consensus/members/mod.ts";

export function entry(
  id: string,
  desiredRole: RegistryEntry["desiredRole"] = "voter",
): RegistryEntry {
  const location = { host: id, peerPort: 379, userPort: 380 };
  const keys = [new Uint8Array(32).fill(7)];
  return { id, directory: `of ${id}`, desiredRole, isFounder: false, location, keys, version: "1" };
}

export function registryOf(
  desiredRoles: Readonly<Record<string, RegistryEntry["desiredRole"]>>,
): MemberRegistry {
  const entries = Object.entries(desiredRoles).map(([id, desiredRole]) => entry(id, desiredRole));
  return { origin: "00", revision: 9, entries };
}

export const INVITATION: Invitation = {
  clusterName: "shop",
  name: "host4",
  epoch: new Uint8Array(16),
  secret: Uint8Array.from({ length: 32 }, (_, at) => 255 - at),
  contacts: [{ location: entry("host1").location, keys: entry("host1").keys }],
  settings: { "access.clients": "authenticated", wait_time: "1" },
};
