/** Reverts the keys under a prefix: asks for a moment, shows what would change, and does it. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { limits, printedKey } from "../../../base/mod.ts";
import type { KevaError, RevertAnswer } from "../../../client/mod.ts";
import { countText, pluralText } from "../common/format.ts";
import { keyText } from "../common/key_text.ts";
import { Card, ErrorNotice, Notice, useFocus } from "../common/parts.tsx";
import { asKevaError } from "../common/poll.ts";
import type { KeyReadContext } from "../common/reader.ts";
import { linkToKey, type Route } from "../common/route.ts";
import { type KeyGroup, readRevertPlan, type RevertForm, type RevertPlan } from "./revert_plan.ts";

const BLANK: RevertForm = { to: "", from: "", conflicts: "skip", leased: false };

type Props = {
  readonly reader: KeyReadContext;
  readonly route: Route;
  readonly prefix: Uint8Array;
  readonly onWrite: () => void;
  readonly onClose: () => void;
};

type State = {
  /** The form whose preview is being read. */
  readonly asked?: RevertForm;
  readonly plan?: RevertPlan;
  readonly inParts?: boolean;
  /** The number of keys so far, while the revert runs. */
  readonly progress?: number;
  readonly done?: RevertAnswer & Pick<RevertForm, "job">;
  readonly failure?: string | KevaError;
};

export function Revert({ reader, route, prefix, onWrite, onClose }: Props): VNode {
  const [form, setForm] = useState(BLANK);
  const [{ asked, plan, inParts = false, progress, done, failure }, setState] = useState<State>({});
  // A failed attempt may have written at unknown revisions, which an undo would leave out.
  const hasUnknownWrites = useRef(false);
  const isRunning = progress !== undefined;
  const isRefused = plan?.isTooLargeToCopy === true;
  const isDisabled = isRunning || reader.isPaused || reader.consistency === "stale";
  useEffect(() => {
    if (asked === undefined) return;
    const ending = new AbortController();
    const { signal } = ending;
    const show = (found: State) => setState((now) => now.asked === asked ? found : now);
    readRevertPlan(reader.client, { ...asked, prefix, signal }).then(
      (plan) =>
        typeof plan === "string"
          ? show({ failure: plan })
          : show({ plan, inParts: plan.changed.count > limits.revertKeysMax }),
      (error) => signal.aborted || show({ failure: asKevaError(error) }),
    );
    return () => ending.abort();
  }, [asked]);

  const run = async (plan: RevertPlan): Promise<void> => {
    const onProgress = (progress: number) => setState({ plan, inParts, progress });
    // The page sends the parts, so closing it would leave the folder half reverted.
    const askToStay = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", askToStay);
    onProgress(0);
    try {
      const answer = await reader.client.revert({
        ...plan.request,
        all: true,
        inParts,
        onProgress,
      });
      setState({ done: { ...answer, job: plan.request.asJob } });
    } catch (thrown) {
      const error = asKevaError(thrown);
      hasUnknownWrites.current ||= error.effect === "unknown";
      // Only the node knows whether long values fit into one transaction.
      const isTooLarge = !inParts && error.code === "stepFailed" && error.effect === "none";
      setState(isTooLarge ? { plan, inParts: true } : { plan, inParts, failure: error });
    }
    removeEventListener("beforeunload", askToStay);
    onWrite();
  };
  const preview = (asked: RevertForm): void => {
    setForm(asked);
    setState({ asked });
  };
  const edit = (fields: Partial<RevertForm>): void => {
    setForm((old) => ({
      ...old,
      ...fields,
      ...(fields.to ?? fields.from) !== undefined && { job: undefined },
    }));
    setState({}); // The preview would no longer match the form.
  };
  return (
    <Card
      title={<>Revert {prefix.length ? <span class="key">{keyText(prefix)}*</span> : "all keys"}</>}
      class="revert"
      actions={<button type="button" disabled={isRunning} onClick={onClose}>Close</button>}
    >
      <Form form={form} isDisabled={isDisabled} onEdit={edit} onSubmit={() => preview(form)} />
      {asked && <p class="quiet" role="status">Comparing…</p>}
      {plan && <Preview plan={plan} route={route} />}
      {typeof failure === "string"
        ? <Notice tone="bad">{failure}</Notice>
        : failure && <ErrorNotice error={failure} />}
      {isRefused && (
        <Notice tone="bad">
          The earlier items are too large for this page to copy before it begins. Run{" "}
          <code>keva revert</code> instead.
        </Notice>
      )}
      {inParts && !isRefused && (
        <Notice tone="warning">
          This is too much for one transaction. Clients will see the states between the parts. Stay
          on this page until all are done.
        </Notice>
      )}
      {plan && plan.changed.count > 0 && !isRefused && (
        <div class="actions">
          <button type="button" class="danger" disabled={isDisabled} onClick={() => run(plan)}>
            Revert {pluralText(plan.changed.count, "key")}
            {inParts && " in parts"}
          </button>
          {isRunning && (
            <progress aria-label="Reverted" value={progress} max={plan.changed.count} />
          )}
          {isRunning && <span role="status">{countText(progress)} done</span>}
        </div>
      )}
      {done && <Outcome done={done} onUndo={hasUnknownWrites.current ? null : preview} />}
    </Card>
  );
}

type FormProps = {
  readonly form: RevertForm;
  readonly isDisabled: boolean;
  readonly onEdit: (fields: Partial<RevertForm>) => void;
  readonly onSubmit: () => void;
};

function Form({ form, isDisabled, onEdit, onSubmit }: FormProps): VNode {
  const submit = (event: Event): void => {
    event.preventDefault();
    onSubmit();
  };
  return (
    <form onSubmit={submit}>
      <fieldset class="editor" disabled={isDisabled}>
        <div class="pair">
          <label>
            Go back to
            <input
              ref={useFocus<HTMLInputElement>()}
              type="text"
              required
              value={form.to}
              onInput={({ currentTarget }) => onEdit({ to: currentTarget.value })}
            />
          </label>
          <label>
            Undo the changes up to
            <input
              type="text"
              placeholder="now"
              value={form.from}
              onInput={({ currentTarget }) => onEdit({ from: currentTarget.value })}
            />
          </label>
        </div>
        <p class="quiet">
          Give a revision, an age such as 10m, or a time such as 2026-03-01 14:02.
        </p>
        <label class="check">
          <input
            type="checkbox"
            checked={form.conflicts === "overwrite"}
            onChange={({ currentTarget }) =>
              onEdit({ conflicts: currentTarget.checked ? "overwrite" : "skip" })}
          />
          Overwrite keys that have changed again, even after the preview
        </label>
        <label class="check">
          <input
            type="checkbox"
            checked={form.leased}
            onChange={({ currentTarget }) => onEdit({ leased: currentTarget.checked })}
          />
          Include keys that have a lease of a running program now
        </label>
        <div class="actions">
          <button type="submit" class="primary">Preview</button>
        </div>
      </fieldset>
    </form>
  );
}

function Preview({ plan, route }: { readonly plan: RevertPlan; readonly route: Route }): VNode {
  const { request: { since }, changed, kept } = plan;
  const list = ({ count, rows }: KeyGroup, fate: string) =>
    count > 0 && (
      <div class="group">
        <h3>{pluralText(count, "key")} {fate}</h3>
        <ul class="rows">
          {rows.map(({ key, note }) => (
            <li key={printedKey(key)}>
              <a href={linkToKey(route, printedKey(key), String(since))}>
                <span class="key grow">{keyText(key)}</span>
                <span class="quiet">{note}</span>
              </a>
            </li>
          ))}
        </ul>
        {count > rows.length && <p class="quiet">… and {countText(count - rows.length)} more.</p>}
      </div>
    );
  return (
    <>
      {list(changed, `will go back to revision ${since}`) ||
        <Notice tone="neutral">There is nothing to revert to revision {since}.</Notice>}
      {list(kept, "will be kept")}
    </>
  );
}

type OutcomeProps = {
  readonly done: RevertAnswer & Pick<RevertForm, "job">;
  readonly onUndo: ((form: RevertForm) => void) | null;
};

function Outcome({ done, onUndo }: OutcomeProps): VNode {
  const { reverted, kept, skipped = 0, revisions } = done;
  const [first, last] = [revisions[0], revisions.at(-1)];
  return (
    <>
      <Notice tone={skipped + kept > 0 ? "warning" : "good"}>
        Reverted {pluralText(reverted, "key")}
        {last && ` at revision ${last}`}.
        {skipped > 0 && ` Skipped ${pluralText(skipped, "key")} that had changed again.`}
        {kept > 0 && ` Kept ${pluralText(kept, "key")} because of a lock, lease or lifetime.`}
      </Notice>
      {first && onUndo && (
        <div class="actions">
          <button
            type="button"
            onClick={() => onUndo({ ...BLANK, job: done.job, to: `${first - 1}`, from: `${last}` })}
          >
            Undo this revert…
          </button>
        </div>
      )}
    </>
  );
}
