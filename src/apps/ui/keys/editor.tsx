/**
 * The form that changes or creates an item.
 *
 * Invariant: a write names the revision that the visitor has seen, so it never overwrites another
 * one unnoticed. After a conflict the draft stays.
 */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { bytesText, jsonFault, limits, utf8 } from "../../../base/mod.ts";
import { isJsonType, kindOf } from "../../../model/mod.ts";
import type { KevaClient, KevaError, Listed } from "../../../client/mod.ts";
import { mayDropDraft, useUnsavedDraft } from "../common/draft.ts";
import { keyText, parseKeyInput } from "../common/key_text.ts";
import { ErrorNotice, Notice, useFocus } from "../common/parts.tsx";
import { asKevaError } from "../common/poll.ts";
import { EDITABLE_VALUE_BYTES_MAX, editableText, fromHexText, hexText } from "./value_text.ts";

/** The timeout of a save, long enough to send the largest value over a slow network. */
const TIMEOUT_MS = 30_000;
const OWN_ATTEMPT = " That may have been your earlier attempt.";

type Lifetime = { readonly lease?: string; readonly expiresMs?: number };

type Props = {
  readonly client: KevaClient;
  /** The key, or the beginning of a new one for the visitor to complete. */
  readonly target: Uint8Array | string;
  /** The item as it is now. */
  readonly current: Listed | null;
  readonly initial: Lifetime & { readonly value: Uint8Array; readonly contentType: string };
  /** Called when the editor closes, with the key if it was saved. */
  readonly onEnd: (stored?: Uint8Array) => void;
  readonly onConflict?: () => void;
};

type Draft =
  | { readonly form: "text" | "hex"; readonly text: string }
  | { readonly form: "file"; readonly file?: File | undefined };

export function Editor({ client, target, current, initial, onEnd, onConflict }: Props): VNode {
  const [base, setBase] = useState(current);
  const [name, setName] = useState(typeof target === "string" ? target : "");
  const [contentType, setContentType] = useState(initial.contentType);
  const [draft, setDraft] = useState(() => draftOf(initial.value));
  const [failure, setFailure] = useState<KevaError | string>();
  const [isSaving, setIsSaving] = useState(false);
  const [mayBeSaved, setMayBeSaved] = useState(false);
  const [wasTemporary] = useState(isTemporary(current ?? initial));
  const first = useFocus<HTMLInputElement & HTMLTextAreaElement>();
  const form = useRef<HTMLFormElement>(null);
  const isNew = typeof target === "string";
  const isOvertaken = !isSaving && current?.revision !== base?.revision;
  const isRefused = typeof failure === "object" && failure.code === "conditionFailed";

  const [opened] = useState({ name, contentType, draft });
  const isValueChanged = contentOfDraft(draft) !== contentOfDraft(opened.draft);
  const isChanged = isValueChanged || name !== opened.name || contentType !== opened.contentType;
  const text = draft.form === "file" ? undefined : draft.text;
  useUnsavedDraft(isChanged ? { name: isNew ? name : keyText(target), text } : null);
  // A save may end after the visitor has left, and must not close what is shown by then.
  const end = useRef<Props["onEnd"] | null>(null);
  end.current = onEnd;
  useEffect(() => () => end.current = null, []);

  const choose = (input: HTMLInputElement): void => {
    const file = input.files?.[0];
    if (text !== undefined && isValueChanged && !mayDropDraft()) input.value = "";
    else setDraft(file === undefined ? opened.draft : { form: "file", file });
  };
  const save = async (over: Listed | null, namesType = false): Promise<void> => {
    if (isSaving) return;
    const key = isNew ? parseKeyInput(name) : target;
    const fault = draft.form === "text" && isJsonType(contentType) && jsonFault(draft.text);
    if (fault) {
      const field = form.current?.querySelector("textarea");
      field?.setSelectionRange(fault.offset, fault.offset + 1);
      field?.focus();
      return setFailure(`This is not JSON: ${fault.text}. Correct it, or change the content type.`);
    }
    const value = await bytesOf(draft);
    if (typeof value === "string") return setFailure(value);
    setBase(over);
    setFailure(undefined);
    setIsSaving(true);
    try {
      const guard = { ifRevision: over?.revision ?? 0, ...lifetimeOf(over) };
      // The node checks a value whose write names no type.
      const isKept = !namesType && over?.contentType === contentType &&
        kindOf(initial) !== undefined;
      await client.put(key, value, {
        ...guard,
        ...!isKept && { contentType },
        timeoutMs: TIMEOUT_MS,
      });
      end.current?.(key);
    } catch (thrown) {
      const error = asKevaError(thrown);
      if (error.effect === "unknown") setMayBeSaved(true);
      const exists = `Not saved: this key exists already.${mayBeSaved ? OWN_ATTEMPT : ""}`;
      setFailure(isNew && error.code === "conditionFailed" ? exists : error);
      onConflict?.();
    }
    setIsSaving(false);
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    void save(base);
  };

  return (
    <form ref={form} class="editor" onSubmit={submit}>
      {isNew && (
        <label>
          Key
          <input
            ref={first}
            type="text"
            required
            spellcheck={false}
            autocapitalize="off"
            value={name}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
          />
        </label>
      )}
      {draft.form !== "file" && (
        <label>
          {draft.form === "hex" ? "New value, as hexadecimal bytes" : "New value"}
          <textarea
            ref={isNew ? null : first}
            rows={10}
            spellcheck={false}
            autocapitalize="off"
            value={draft.text}
            onInput={({ currentTarget }) => setDraft({ ...draft, text: currentTarget.value })}
          />
        </label>
      )}
      <div class="pair">
        <label>
          Content type
          <input
            type="text"
            pattern="[ -~]*"
            spellcheck={false}
            value={contentType}
            onInput={({ currentTarget }) => setContentType(currentTarget.value)}
          />
        </label>
        <label>
          {draft.form === "file" ? "File with the new value" : "Or a file"}
          <input
            ref={isNew || draft.form !== "file" ? null : first}
            type="file"
            onChange={({ currentTarget }) => choose(currentTarget)}
          />
        </label>
      </div>
      {typeof failure === "string" && <Notice tone="bad">{failure}</Notice>}
      {typeof failure === "object" && !isRefused && <ErrorNotice error={failure} />}
      {(isOvertaken || isRefused) && (
        <Notice tone={isRefused ? "bad" : "warning"}>
          {isRefused ? "Not saved: this" : "This"} key has {current === null
            ? "been deleted meanwhile."
            : `changed meanwhile.${mayBeSaved ? OWN_ATTEMPT : ""} Its value now is below.`}
        </Notice>
      )}
      {wasTemporary && !isTemporary(current) && (
        <Notice tone="warning">
          The key had a lease or a time of expiry. If you save it now, it stays until it is deleted.
        </Notice>
      )}
      <div class="actions">
        <button type="submit" class="primary" aria-disabled={isSaving}>
          {isSaving ? "Saving…" : "Save"}
        </button>
        {isOvertaken && (
          <button type="button" class="danger" onClick={() => save(current)}>
            {current === null ? "Create it again" : `Overwrite revision ${current.revision}`}
          </button>
        )}
        {typeof failure === "object" && failure.code === "typeMismatch" && (
          <button
            type="button"
            class="danger"
            onClick={() => save(base, true)}
          >
            Save as {contentType} anyway
          </button>
        )}
        <button type="button" onClick={() => onEnd()}>Cancel</button>
        <span class="quiet">
          {base === null
            ? "Only if the key does not exist."
            : `Only if the key still has revision ${base.revision}.`}
        </span>
      </div>
    </form>
  );
}

function draftOf(value: Uint8Array): Draft {
  if (value.length > EDITABLE_VALUE_BYTES_MAX) return { form: "file" };
  const text = editableText(value);
  return text === null ? { form: "hex", text: hexText(value) } : { form: "text", text };
}

function contentOfDraft(draft: Draft): string | File | undefined {
  return draft.form === "file" ? draft.file : draft.text;
}

/** The bytes of the edited value, or an error message for the visitor. */
async function bytesOf(draft: Draft): Promise<Uint8Array | string> {
  if (draft.form === "file") return await contentOf(draft.file);
  if (draft.form === "hex") {
    return fromHexText(draft.text) ?? "Write each byte as two hexadecimal digits, as in 00 ff.";
  }
  return utf8(draft.text);
}

async function contentOf(file: File | undefined): Promise<Uint8Array | string> {
  if (file === undefined) return "This value is too long to edit here. Choose a file.";
  if (file.size > limits.valueBytesCeiling) {
    return `No cluster stores values above ${bytesText(limits.valueBytesCeiling)}.`;
  }
  try {
    return new Uint8Array(await file.arrayBuffer());
  } catch {
    return `${file.name} cannot be read. Choose it again.`;
  }
}

function isTemporary(item: Lifetime | null): boolean {
  return (item?.lease ?? item?.expiresMs) !== undefined;
}

/** The item's lease or expiry time. A put must repeat it, or the item would become permanent. */
function lifetimeOf(item: Lifetime | null): Lifetime {
  if (item?.lease !== undefined) return { lease: item.lease };
  return item?.expiresMs === undefined ? {} : { expiresMs: item.expiresMs };
}
