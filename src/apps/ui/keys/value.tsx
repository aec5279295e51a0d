/** A value as text, JSON or bytes. A long one is shown a part at a time. */

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { escapeForTerminal, fromUtf8, utf8 } from "../../../base/mod.ts";
import { U64_CONTENT_TYPE } from "../../../model/mod.ts";
import { countText } from "../common/format.ts";
import { hexDump, indentedJson, sliceAtUtf8Boundaries } from "./value_text.ts";

const PART_BYTES = { Text: 8_192, JSON: 16_384, Bytes: 2_048 } as const;
type Form = keyof typeof PART_BYTES;

type Props = { readonly name: string; readonly value: Uint8Array; readonly contentType: string };

export function Value({ name, value, contentType }: Props): VNode {
  const json = useMemo(() => {
    const text = indentedJson(value);
    return text === null ? null : utf8(text);
  }, [value]);
  const [chosen, choose] = useState<{ form?: Form; part: number }>({ part: 0 });
  const isCounter = contentType === U64_CONTENT_TYPE && value.length === 8;
  const fitting = useMemo(() => fittingForm(value, json !== null), [value]);
  const form = chosen.form === "JSON" && json === null ? fitting : chosen.form ?? fitting;
  const bytes = form === "JSON" ? json ?? value : value;
  const parts = Math.max(1, Math.ceil(bytes.length / PART_BYTES[form]));
  const part = Math.min(chosen.part, parts - 1);
  const columns = innerWidth < 1_200 ? 8 : 16;
  const text = useMemo(() => partText(bytes, { form, part, columns }), [
    bytes,
    form,
    part,
    columns,
  ]);
  const turn = (by: number) => () => choose({ form, part: (part + by + parts) % parts });
  return (
    <div class="value">
      <div class="actions">
        <div class="choice" role="group" aria-label="Show the value as">
          {(Object.keys(PART_BYTES) as Form[]).map((choice) => (
            <button
              key={choice}
              type="button"
              aria-pressed={choice === form}
              disabled={choice === "JSON" && json === null}
              onClick={() => choose({ form: choice, part: 0 })}
            >
              {choice}
            </button>
          ))}
        </div>
        {parts > 1 && (
          <div class="actions">
            <button type="button" aria-label="Previous part" onClick={turn(-1)}>‹</button>
            <span class="quiet">Part {countText(part + 1)} of {countText(parts)}</span>
            <button type="button" aria-label="Next part" onClick={turn(1)}>›</button>
          </div>
        )}
        <button type="button" onClick={() => download(name, value)}>Download</button>
      </div>
      {isCounter && (
        <p>
          <code>
            Deno.KvU64({String(new DataView(value.slice().buffer).getBigUint64(0, true))}n)
          </code>
        </p>
      )}
      {value.length === 0
        ? <p class="quiet">The value is empty.</p>
        : <pre class={form.toLowerCase()} tabIndex={0} role="group" aria-label="Value">{text}</pre>}
    </div>
  );
}

function fittingForm(value: Uint8Array, isJson: boolean): Form {
  const start = fromUtf8(sliceAtUtf8Boundaries(value, 0, PART_BYTES.Text));
  if (!start.ok || start.value.includes("\0")) return "Bytes";
  return isJson && /^\s*[{[]/.test(start.value) ? "JSON" : "Text";
}

function partText(
  bytes: Uint8Array,
  { form, part, columns }: { form: Form; part: number; columns: number },
): string {
  const offset = part * PART_BYTES[form];
  const end = offset + PART_BYTES[form];
  if (form !== "Bytes") return escapeForTerminal(sliceAtUtf8Boundaries(bytes, offset, end));
  return hexDump(bytes.subarray(offset, end), { offset, columns });
}

/** Downloads as plain bytes, so that the browser never renders the value as a web page. */
function download(name: string, value: Uint8Array): void {
  const link = document.createElement("a");
  const blob = new Blob([value as BlobPart], { type: "application/octet-stream" });
  link.href = URL.createObjectURL(blob);
  link.download = name.replace(/[^\w.-]+/g, "_");
  link.click();
  URL.revokeObjectURL(link.href);
}
