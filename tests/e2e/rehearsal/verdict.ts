/** Judges what the programs have suffered, and shows it as a table. */

import { table } from "../../../tools/references/markdown.ts";
import { HARMS, type Testimony } from "../in_use/witness.ts";

/** One program in one event. */
export type Cell = {
  readonly event: string;
  readonly program: string;
  readonly isPlanned: boolean;
  /** Replaces {@link CHANCE_MS} for this cell. */
  readonly chanceMs?: number | undefined;
  /** Errors that an earlier release causes. */
  readonly knownErrors?: RegExp | undefined;
  readonly keva: Testimony;
  /** From a run with only the programs that etcd carries too. Its pause is the one to compare. */
  readonly equalLoad?: Testimony | undefined;
  readonly etcd?: Testimony | undefined;
  /**
   * What the same program has suffered on etcd from such a fault in other events. A single one is too
   * small a sample, because a lease is lost only if its connection is to the silent node.
   */
  readonly alike?: readonly Testimony[];
};

/** A shorter pause is no longer than a call may take. */
const UNNOTICED_MS = 5_000;
/** Programs poll and retry in rounds, so equal failures give pauses that differ by this much. */
const CHANCE_MS = 15_000;

/** Why the cell fails the rehearsal, if it does. */
export function faultOf(cell: Cell): string | undefined {
  const { isPlanned, equalLoad, etcd, alike = [], chanceMs = CHANCE_MS } = cell;
  const keva = {
    pauseMs: (equalLoad ?? cell.keva).pauseMs,
    harms: cell.keva.harms.concat(equalLoad?.harms ?? []).filter(({ kind, text }) =>
      kind !== "error" || !cell.knownErrors?.test(text)
    ),
  };
  if (isPlanned && keva.harms.length > 0) return "a planned event did harm";
  // Without etcd's result, a planned event is expected to cause no pause.
  if (isPlanned && !etcd && keva.pauseMs > UNNOTICED_MS + CHANCE_MS) return "a long pause";
  // Whether a call is under way at the moment of a failure is chance, so errors are always allowed.
  const allowed = etcd === undefined
    ? HARMS.indexOf("crash")
    : Math.max(...[etcd, ...alike].map(worstOf), 0);
  if (worstOf(keva) > allowed) {
    return etcd ? "more harm than on etcd" : "it did not recover correctly";
  }
  if (etcd && keva.pauseMs > etcd.pauseMs + chanceMs) return "a longer pause than on etcd";
  return undefined;
}

export function reportOf(cells: readonly Cell[]): string {
  const programs = [...new Set(cells.map(({ program }) => program))];
  const rows = [...Map.groupBy(cells, ({ event }) => event)]
    .map(([event, row]) => [event, ...row.map(cellText)]);
  const faults = cells.filter(faultOf).map((cell) =>
    [`${cell.program}, ${cell.event}: ${faultOf(cell)}`, ...examplesOf(cell.keva)].join("\n")
  );
  const count = `${cells.length - faults.length} passed, ${faults.length} failed`;
  return [table(["event", ...programs], rows), ...faults, count].join("\n\n");
}

export function summaryOf({ harms, pauseMs }: Testimony): string {
  const counts = [...Map.groupBy(harms, ({ kind }) => kind)].map(([kind, all]) =>
    `${all.length} ${kind}`
  );
  if (pauseMs > UNNOTICED_MS) counts.push(`${Math.round(pauseMs / 1000)} s`);
  return counts.join(", ") || "clean";
}

/** The first harms of each kind. */
export function examplesOf({ harms }: Testimony): string[] {
  return [...Map.groupBy(harms, ({ kind }) => kind).values()]
    .flatMap((all) => all.slice(0, 2).map(({ kind, text }) => `    ${kind} ${text.slice(0, 200)}`));
}

function cellText(cell: Cell): string {
  const own = summaryOf(cell.keva) +
    (cell.equalLoad ? `; equal load: ${summaryOf(cell.equalLoad)}` : "");
  const text = own === "clean" || !cell.etcd ? own : `${own} (etcd: ${summaryOf(cell.etcd)})`;
  return faultOf(cell) ? `**${text}**` : text;
}

function worstOf({ harms }: Testimony): number {
  return HARMS.findLastIndex((kind) => harms.some((harm) => harm.kind === kind));
}
