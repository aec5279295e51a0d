/** The versions of a key, as far as the node's history has them. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { bytesText } from "../../../base/mod.ts";
import type { KevaError, PastChange } from "../../../client/mod.ts";
import { authorText, momentText } from "../common/format.ts";
import { ErrorNotice } from "../common/parts.tsx";
import { asKevaError } from "../common/poll.ts";
import { linkTo, type Route } from "../common/route.ts";
import { type KeyReadContext, readChanges } from "../common/reader.ts";

const STEP = 10;
const VERSIONS_MAX = 200;

export type Versions = {
  /** The newest first. Undefined until they are read. */
  readonly changes?: readonly PastChange[];
  readonly isComplete?: boolean;
  readonly error?: KevaError;
  more(): void;
};

/** Reads again only when `newest` changes, because the node may search its whole history. */
export function useVersions(
  reader: KeyReadContext,
  { key, newest }: { readonly key: Uint8Array; readonly newest: number | null | undefined },
): Versions {
  const [found, setFound] = useState<Omit<Versions, "more">>({});
  const [limit, setLimit] = useState(STEP);
  useEffect(() => {
    if (newest === undefined || reader.isPaused) return;
    const ending = new AbortController();
    const { signal } = ending;
    readChanges(reader, { key, limit, signal }).then(
      (changes) => signal.aborted || setFound({ changes, isComplete: changes.length < limit }),
      (error) => signal.aborted || setFound((old) => ({ ...old, error: asKevaError(error) })),
    );
    return () => ending.abort();
  }, [newest, limit, reader.isPaused]);
  return { ...found, more: () => setLimit(Math.min(VERSIONS_MAX, 2 * limit)) };
}

type Props = {
  readonly versions: Versions;
  readonly route: Route;
  /** The revision of the version that is shown. */
  readonly shown: number | undefined;
};

export function History({ versions, route, shown }: Props): VNode | null {
  const { changes, isComplete, error, more } = versions;
  if (changes === undefined) return error ? <ErrorNotice error={error} /> : null;
  const end = isComplete
    ? "This node's history has no earlier changes."
    : changes.length >= VERSIONS_MAX && "See earlier changes with keva history.";
  const oldest = changes.at(-1);
  return (
    <div class="history">
      <h3>Versions</h3>
      {oldest && (
        <ol class="rows">
          {changes.map((change, at) => (
            <li key={`${change.revision} ${changes.length - at}`}>
              <a
                href={linkTo({ ...route, at: String(change.revision) })}
                aria-current={change.revision === shown}
              >
                <span class="quiet time">{momentText(change.timeMs)}</span>
                <span class={`kind ${change.kind}`}>{change.kind}</span>
                <span class="key grow">{authorText(change)}</span>
                <span class="quiet">
                  {change.kind === "put" && `${bytesText(change.bytes)} · `}
                  revision {change.revision}
                </span>
              </a>
            </li>
          ))}
        </ol>
      )}
      {error && <ErrorNotice error={error} />}
      {!end ? <button type="button" onClick={more}>Show more</button> : (
        <p class="quiet">
          {end} {oldest && (
            <a href={linkTo({ ...route, at: String(oldest.revision - 1) })}>
              Show the key before these
            </a>
          )}
        </p>
      )}
    </div>
  );
}
