/** The earlier values of a key, as far as the node's history has them. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { bytesText } from "../../base/mod.ts";
import type { KevaError, Listed } from "../../client/mod.ts";
import { ErrorNotice } from "../common/parts.tsx";
import { asKevaError } from "../common/poll.ts";
import { linkTo, type Route } from "../common/route.ts";
import { type KeyReadContext, readMetadata } from "../common/reader.ts";

/** How many earlier versions one click loads. Each takes a request. */
const STEP = 10;
const VERSIONS_MAX = 200;

type Props = { readonly reader: KeyReadContext; readonly route: Route; readonly newest: Listed };

type Found = {
  readonly versions: readonly Listed[];
  /** Why no earlier versions can be shown. Absent if more can be loaded. */
  readonly end?: string | KevaError;
};

export function History({ reader, route, newest }: Props): VNode {
  const [found, setFound] = useState<Found>({ versions: [] });
  // The versions to load: `count` of them, back from the one that was newest when asked for.
  const [wanted, setWanted] = useState<{ from: Listed; count: number }>();
  useEffect(() => {
    if (wanted === undefined) return;
    const ending = new AbortController();
    const known = found.versions[0] === wanted.from ? found.versions : [wanted.from];
    void earlier(reader, { known, count: wanted.count, signal: ending.signal })
      .then((more) => ending.signal.aborted || setFound(more));
    return () => ending.abort();
  }, [wanted]);

  const { versions, end } = found;
  const begin = (): void => setWanted({ from: newest, count: STEP });
  const more = (): void =>
    setWanted({ from: wanted?.from ?? newest, count: versions.length + STEP });
  const shown = Number(route.at ?? newest.revision);
  return (
    <div class="history">
      {versions.length > 0 && <h3>Earlier values</h3>}
      {wanted !== undefined && wanted.from.revision < newest.revision && (
        <button type="button" onClick={begin}>Include newer values</button>
      )}
      {versions.length > 0 && (
        <ol class="rows">
          {versions.map(({ revision, version, bytes }) => (
            <li key={revision}>
              <a
                href={linkTo({ ...route, at: String(revision) })}
                aria-current={revision === shown}
              >
                <span class="grow">Revision {revision}</span>
                <span class="quiet">write {version} · {bytesText(bytes)}</span>
              </a>
            </li>
          ))}
        </ol>
      )}
      {typeof end === "object" && <ErrorNotice error={end} />}
      {typeof end === "string"
        ? <p class="quiet">{end}</p>
        : (
          <button type="button" disabled={reader.isPaused} onClick={more}>
            {versions.length === 0 ? "Show earlier values" : "Show more"}
          </button>
        )}
    </div>
  );
}

async function earlier(
  reader: KeyReadContext,
  { known, count, signal }: { known: readonly Listed[]; count: number; signal: AbortSignal },
): Promise<Found> {
  const versions = [...known];
  try {
    while (versions.length < Math.min(count, VERSIONS_MAX)) {
      const { key, revision, createdRevision } = versions.at(-1) as Listed;
      const before = revision === createdRevision
        ? null
        : await readMetadata(reader, { key, revision: revision - 1, signal });
      if (before === null) return { versions, end: `The key was created at revision ${revision}.` };
      versions.push(before);
    }
  } catch (thrown) {
    const error = asKevaError(thrown);
    const isGone = error.code === "revisionCompacted";
    return { versions, end: isGone ? "This node's history has no earlier values." : error };
  }
  if (versions.length < VERSIONS_MAX) return { versions };
  return { versions, end: "Read earlier values with keva get --revision." };
}
