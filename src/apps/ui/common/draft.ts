/** The text that the visitor has typed and not saved. Whatever would drop it asks first. */

import { useLayoutEffect } from "preact/hooks";

export type UnsavedDraft = {
  /** The key, as it is shown. */
  readonly name: string;
  /** Undefined if the new value is a file. */
  readonly text: string | undefined;
};

/** The draft of the open editor. There is one editor at a time. */
let edited: UnsavedDraft | null = null;
/** A draft that has outlived its editor, because the login has ended. */
let rescued: UnsavedDraft | null = null;

/** Declares the draft of an editor, or null while it has no changes. */
export function useUnsavedDraft(draft: UnsavedDraft | null): void {
  useLayoutEffect(() => {
    edited = draft;
    return () => edited = null;
  });
}

/** Whether the editor may be closed. It asks the visitor if that would drop a draft. */
export function mayDropDraft(): boolean {
  return edited === null ||
    confirm(`Discard your unsaved changes to ${edited.name || "the new key"}?`);
}

/** Keeps the draft of an editor that must close without asking. */
export function rescueDraft(): void {
  if (edited?.text !== undefined) rescued = edited;
}

export function rescuedDraft(): UnsavedDraft | null {
  return rescued;
}

export function discardRescuedDraft(): void {
  rescued = null;
}

/** Makes the browser ask before it reloads, leaves or closes the page. */
export function guardDraftsOnUnload(): void {
  addEventListener("beforeunload", (event) => {
    if (edited !== null || rescued !== null) event.preventDefault();
  });
}
