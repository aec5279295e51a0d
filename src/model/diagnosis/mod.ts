/**
 * What the status of a cluster means for its operator.
 *
 * Duty: the only rules by which `keva status`, `keva doctor` and the web page judge a cluster.
 * They build on `model/health.ts`, which has the rules that the nodes themselves use.
 * Invariants: pure. Texts are printable, also where they quote a node.
 */

export * from "./diagnose.ts";
export { commonReach, type HistoryReach, historyReaches } from "./history.ts";
export { expiredCertificatesFinding } from "./resources.ts";
export { poolAmountText, poolUserText, prefixText } from "./sharing.ts";
export { durationText, faultToleranceText, roleText } from "./text.ts";
export * from "./thresholds.ts";
export * from "./traffic.ts";
export type * from "./types.ts";
export { upgradeState } from "./upgrade.ts";
