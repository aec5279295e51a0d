/** Address books and an invitation for tests. */

import type { Book, BookEntry, Invitation } from "../../src/members/mod.ts";

export function entry(id: string, goal: BookEntry["goal"] = "voter"): BookEntry {
  const location = { host: id, peerPort: 379, userPort: 380 };
  const keys = [new Uint8Array(32).fill(7)];
  return { id, directory: `of ${id}`, goal, isFounder: false, location, keys, version: "1" };
}

export function bookOf(goals: Readonly<Record<string, BookEntry["goal"]>>): Book {
  const entries = Object.entries(goals).map(([id, goal]) => entry(id, goal));
  return { origin: "00", revision: 9, entries };
}

export const INVITATION: Invitation = {
  clusterName: "shop",
  name: "host4",
  era: new Uint8Array(16),
  secret: Uint8Array.from({ length: 32 }, (_, at) => 255 - at),
  contacts: [{ location: entry("host1").location, keys: entry("host1").keys }],
  settings: { "access.clients": "authenticated", wait_time: "1" },
};
