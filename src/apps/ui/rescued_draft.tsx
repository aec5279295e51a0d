/** Shows a draft whose editor was closed when the login ended, until the visitor discards it. */

import type { VNode } from "preact";
import { useCounter } from "./common/clock.ts";
import { discardRescuedDraft, rescuedDraft } from "./common/draft.ts";
import { Card } from "./common/parts.tsx";

export function RescuedDraft(): VNode | null {
  const [, render] = useCounter();
  const draft = rescuedDraft();
  if (draft === null) return null;
  const discard = (): void => {
    discardRescuedDraft();
    render();
  };
  return (
    <Card
      title="Unsaved draft"
      class="rescued"
      actions={<button type="button" onClick={discard}>Discard</button>}
    >
      <label>
        <span>
          Your login ended before you saved{" "}
          <span class="key">{draft.name || "the new key"}</span>. You can copy the text from here.
        </span>
        <textarea readOnly rows={6} value={draft.text} />
      </label>
    </Card>
  );
}
