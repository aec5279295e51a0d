/** How the value of a key differs between two revisions. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { EMPTY, escapeForTerminal, utf8 } from "../../../base/mod.ts";
import { type DiffLine, lineDiff } from "../../../model/diff/mod.ts";
import type { Difference, KevaError, Version } from "../../../client/mod.ts";
import { ErrorNotice } from "../common/parts.tsx";
import { asKevaError } from "../common/poll.ts";
import { type KeyReadContext, readDifference } from "../common/reader.ts";
import { EDITABLE_VALUE_BYTES_MAX, indentedJson } from "./value_text.ts";

const SIGNS = { removed: "−", added: "+", same: " ", skipped: "⋯" } as const;

type Props = {
  readonly reader: KeyReadContext;
  readonly target: Uint8Array;
  readonly title: string;
  /** The lines of `from` are shown as removed. It may be the later revision. */
  readonly from: number;
  readonly to: number;
};

export function Differences({ reader, target: key, title, from, to }: Props): VNode | null {
  const [shown, show] = useState<{ lines?: DiffLine[] | string; error?: KevaError }>({});
  useEffect(() => {
    show({});
    const ending = new AbortController();
    const { signal } = ending;
    const span = { key, since: Math.min(from, to), until: Math.max(from, to), signal };
    const read = async () => {
      const sizes = await readDifference(reader, span);
      const isLong = [sizes?.before, sizes?.after].some((one) =>
        (one?.bytes ?? 0) > EDITABLE_VALUE_BYTES_MAX
      );
      if (isLong) return "These values are too long to compare here.";
      const found = sizes && await readDifference(reader, { ...span, values: true });
      return linesOf(
        found && from > to ? { ...found, before: found.after, after: found.before } : found,
      );
    };
    read().then(
      (lines) => signal.aborted || show({ lines }),
      (error) => signal.aborted || show({ error: asKevaError(error) }),
    );
    return () => ending.abort();
  }, [from, to]);
  const { lines, error } = shown;
  if (error?.code === "forbidden") return <p class="quiet">{error.message}</p>;
  if (error) return error.code === "revisionCompacted" ? null : <ErrorNotice error={error} />;
  return (
    <div class="differences">
      <h3>{title}</h3>
      {typeof lines !== "object"
        ? <p class="quiet">{lines ?? "Reading…"}</p>
        : (
          <pre tabIndex={0} role="group" aria-label={title}>
          {lines.map(({ kind, text }, at) => (
            <span key={at} class={kind}>{SIGNS[kind]} {escapeForTerminal(utf8(text))}</span>
          ))}
          </pre>
        )}
    </div>
  );
}

/** The changed lines, or a sentence in their place. */
function linesOf(difference: Difference | undefined): DiffLine[] | string {
  if (difference === undefined) return "There is no difference.";
  const { before, after } = difference;
  const [old, now] = [before, after].map(comparedForm) as [Uint8Array, Uint8Array];
  const lines = lineDiff(old, now);
  if (lines === null) return "These values are binary, or too different to compare by lines.";
  // A missing item has no lines, not one empty line.
  if (before === null || after === null) {
    const kind = before === null ? "added" : "removed";
    return new TextDecoder().decode(before ? old : now).split("\n").map((text) => ({ kind, text }));
  }
  return lines.some(({ kind }) => kind === "added" || kind === "removed")
    ? lines
    : "Only the spacing, the content type or the lifetime differs.";
}

function comparedForm(item: Version | null): Uint8Array {
  const value = item?.value ?? EMPTY;
  const json = indentedJson(value);
  return json === null ? value : utf8(json);
}
