/**
 * Metrics for Prometheus.
 *
 * Duty: names, units and descriptions of metrics, and their text format. Other folders do the
 * counting.
 * Invariants:
 * - units are seconds and bytes, and the names of counters end in `_total`;
 * - labels have few values, such as routes, statuses and members, and never contain keys;
 * - nothing here runs unless metrics are requested.
 */

export { type Exposition, renderExposition } from "./exposition.ts";
export { counter, type Family, gauge, histogram, type Sample, seconds } from "./family.ts";
export { nodeFamilies } from "./node_families.ts";
