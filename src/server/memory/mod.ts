/**
 * Disk and network in memory.
 *
 * Duty: implement the Disk and Network ports in memory, for clusters in the tests of applications.
 * Invariants: both pass the contract tests of their ports; nodes share no data except through them.
 */

export { MemoryDisk } from "./disk.ts";
export { MemoryNetwork } from "./network.ts";
