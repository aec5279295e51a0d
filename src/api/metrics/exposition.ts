/**
 * Formats metrics as text for Prometheus, with `prom-client`.
 *
 * Only its formatter is used. Its counters and histograms would allocate memory for each request,
 * and its default metrics do not work in this runtime.
 */

import type { Metric } from "prom-client";
import type { Family } from "./family.ts";

export type Exposition = { readonly contentType: string; readonly text: string };

export async function renderExposition(families: readonly Family[]): Promise<Exposition> {
  // Imported when it is needed, because it would slow down the start of every command.
  const { Registry } = await import("./registry.ts");
  const registry = new Registry();
  for (const family of families) registry.registerMetric(finished(family));
  return { contentType: registry.contentType, text: await registry.metrics() };
}

/** Wraps a family in an object with just the fields that the registry needs to format it. */
function finished({ name, help, type, samples }: Family): Metric {
  const values = samples.map(({ suffix = "", labels, value }) => ({
    metricName: name + suffix,
    labels,
    value,
  }));
  const metric = { name, get: () => Promise.resolve({ name, help, type, values }) };
  return metric as unknown as Metric;
}
