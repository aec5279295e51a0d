/** A plot of the last minutes, with the newest values, or those under the pointer, as text. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { roundedText, shortCountText } from "../common/format.ts";
import { Card } from "../common/parts.tsx";
import type { PollResult } from "../common/poll.ts";
import { SAMPLE_RETENTION_MS } from "./samples.ts";

/**
 * The shortest span of the time axis, which grows with the samples up to
 * {@link SAMPLE_RETENTION_MS}.
 */
const SPAN_MS_MIN = 60_000;
const FONT = "11px system-ui, sans-serif";

export type Series = { readonly name: string; readonly values: readonly (number | null)[] };

type Props = {
  readonly title: string;
  readonly source: PollResult<unknown>;
  readonly timesMs: readonly number[];
  /** The two lines of the plot. The second is dashed. */
  readonly series: readonly Series[];
};

export function Plot({ title, source, timesMs, series }: Props): VNode {
  const holder = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, point] = useState<number | null>(null);
  useLayoutEffect(() => {
    const element = holder.current as HTMLDivElement;
    const made = plot.current = new uPlot(optionsOf(point), [[], [], []], element);
    const sizes = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: element.clientHeight })
    );
    sizes.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => made.redraw(false);
    return () => {
      scheme.onchange = null;
      sizes.disconnect();
      made.destroy();
    };
  }, []);
  useLayoutEffect(() => {
    plot.current?.setData([[...timesMs], ...series.map(({ values }) => [...values])]);
  }, [timesMs.at(-1)]);

  const texts = series.map(({ name, values }, i) => {
    const value = values.at(pointed ?? -1) ?? null;
    return (
      <span key={name} class={`reading series${i}`}>
        <span class="quiet">{name}</span>
        <b>{value === null ? "–" : roundedText(value)}</b>
      </span>
    );
  });
  return (
    <Card title={title} class="plot" source={source} actions={source.isCurrent && texts}>
      <div ref={holder} role="img" aria-label={`Plot: ${title}`} />
    </Card>
  );
}

function optionsOf(point: (index: number | null) => void): uPlot.Options {
  // A canvas cannot use CSS variables, so the colours are looked up for each drawing.
  const colour = (name: string) => (): string =>
    getComputedStyle(document.documentElement).getPropertyValue(name);
  const axis = { stroke: colour("--quiet"), font: FONT, ticks: { show: false } };
  const lines: uPlot.Series[] = [
    { stroke: colour("--accent"), fill: colour("--accent-tint"), width: 1.75 },
    { stroke: colour("--quiet"), dash: [4, 3], width: 1.25 },
  ];
  const points = { show: false, filter: lonePoints, size: 4, fill: colour("--accent") };
  return {
    width: 300, // This size applies until the element is measured.
    height: 150,
    padding: [8, 14, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? null)] },
    scales: {
      x: { time: false, range: ({ data: [times] }) => timeRange(times) },
      y: { range: (_, __, max) => [0, (max || 1) * 1.15] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        gap: 8,
        grid: { show: false },
        splits: (_, __, min, max) => timeMarks(min, max),
        values: (_, marks) => marks.map((ms) => agoText((marks[0] as number) - ms)),
      },
      {
        ...axis,
        size: 44,
        space: 28,
        grid: { stroke: colour("--line"), width: 1 },
        values: (_, marks) =>
          marks.map((mark) => (mark < 10_000 ? roundedText : shortCountText)(mark)),
      },
    ],
    series: [{}, ...lines.map((line) => ({ ...line, points }))],
  };
}

function timeRange(times: ArrayLike<number>): [number, number] {
  const last = times[times.length - 1] ?? 0;
  return [
    last - Math.min(Math.max(last - (times[0] ?? 0), SPAN_MS_MIN), SAMPLE_RETENTION_MS),
    last,
  ];
}

/** The ticks of the time axis, counted back from the newest sample. */
function timeMarks(fromMs: number, toMs: number): number[] {
  const stepMs = toMs - fromMs < 100_000 ? 20_000 : 60_000;
  const length = Math.floor((toMs - fromMs) / stepMs) + 1;
  return Array.from({ length }, (_, i) => toMs - i * stepMs);
}

function agoText(ms: number): string {
  if (ms === 0) return "0";
  return ms % 60_000 === 0 ? `−${ms / 60_000} min` : `−${ms / 1_000} s`;
}

/** The indexes of values without neighbours, which are drawn as dots because no line shows them. */
function lonePoints({ data }: uPlot, series: number): number[] {
  const values = Array.from(data[series] ?? [], (value) => value ?? null);
  const isMissing = (i: number): boolean => (values[i] ?? null) === null;
  return [...values.keys()].filter((i) => !isMissing(i) && isMissing(i - 1) && isMissing(i + 1));
}
