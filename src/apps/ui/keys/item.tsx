/** One key: its value now or at an earlier revision, and what can be done with it. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { bytesText, EMPTY, printedKey } from "../../../base/mod.ts";
import { coversKey, type KevaClient, type KevaError, type Listed } from "../../../client/mod.ts";
import { countText } from "../common/format.ts";
import { keyText, parseKeyInput } from "../common/key_text.ts";
import { Card, DefinitionList, ErrorNotice, Notice, useFocus } from "../common/parts.tsx";
import { asKevaError, usePoll } from "../common/poll.ts";
import { linkTo, navigateInPlace, type Route } from "../common/route.ts";
import { Editor } from "./editor.tsx";
import { Differences } from "./differences.tsx";
import { History, useVersions } from "./history.tsx";
import { OVERTAKEN, restoreVersion } from "./restore.ts";
import { KEY_POLL_INTERVAL_MS, type KeyReadContext, readMetadata } from "../common/reader.ts";
import { Value } from "./value.tsx";

/** The timeout of a read, long enough to fetch the largest value over a slow network. */
const VALUE_TIMEOUT_MS = 60_000;

type Stored = Listed & { readonly value: Uint8Array };

type Props = {
  readonly reader: KeyReadContext;
  readonly route: Route & { readonly key: string };
  /** A counter that rises when keys have changed, which triggers a new read. */
  readonly changes: number;
  readonly onWrite: () => void;
};

export function Item({ reader, route, changes, onWrite }: Props): VNode {
  const { client, consistency, isPaused } = reader;
  const key = parseKeyInput(route.key);
  const now = usePoll<Stored | null>({
    subject: consistency,
    isPaused,
    pauseMs: () => KEY_POLL_INTERVAL_MS,
    read: (signal, last) => read(reader, { key, signal, last }),
  });
  const isPast = route.at !== undefined && now.value?.revision !== Number(route.at);
  const then = usePoll<Stored | null>({
    subject: route.at ?? "",
    isPaused: isPaused || !isPast,
    // A past revision never changes, so it is read only once.
    read: async (signal, last) =>
      last ?? await read(reader, { key, signal, revision: Number(route.at) }),
  });
  useEffect(now.refresh, [changes]);

  const [mode, setMode] = useState<"reading" | "editing" | "deleting">("reading");
  // When an old revision is edited, the view switches to the current value, which saving replaces.
  useEffect(() => {
    if (mode === "editing" && route.at !== undefined) navigateInPlace({ ...route, at: undefined });
  }, [mode, route.at]);
  const heading = useFocus<HTMLSpanElement>();
  const { value: shown, error } = isPast ? then : now;
  const lastSeen = useRef<Stored | null>(null);
  lastSeen.current = now.value ?? lastSeen.current ?? then.value ?? null;
  const canWrite = now.isCurrent && consistency !== "stale" && mode === "reading";
  const end = (): void => {
    setMode("reading");
    heading.current?.focus();
    onWrite();
  };
  const versions = useVersions(reader, { key, newest: now.value && now.value.revision });
  // For a deleted key, only the history knows the revision of its last change.
  const newest = now.value?.revision ?? versions.changes?.[0]?.revision;
  const at = isPast ? Number(route.at) : newest;
  const version = versions.changes?.find(({ revision }) => revision <= (at ?? 0));
  const mayWrite = coversKey(reader.permissions.write, key);
  // A deletion is a version too, and restoring it deletes the key.
  const canRestore = mayWrite && isPast && newest !== undefined &&
    (shown ? shown.revision < newest : shown === null && !!now.value);
  const [refusal, setRefusal] = useState<string | KevaError | null>(null);
  useEffect(() => setRefusal(null), [route.at]);
  const restore = async (seen: { until?: number }): Promise<void> => {
    const span = { key, since: Number(route.at), ...seen };
    const problem = await restoreVersion(reader, span).catch(asKevaError);
    setRefusal(problem);
    if (problem === null) navigateInPlace({ ...route, at: undefined });
    end();
  };
  return (
    <Card
      title={<span class="key" tabIndex={-1} ref={heading}>{keyText(key)}</span>}
      class="item"
      source={now}
      isStale={consistency === "stale"}
      actions={
        <>
          {canRestore && (
            <button
              type="button"
              class="primary"
              disabled={!canWrite}
              onClick={() => restore({ until: newest })}
            >
              {shown ? "Restore" : "Restore by deleting"}
            </button>
          )}
          {mayWrite && (
            <button
              type="button"
              disabled={!canWrite || shown === undefined}
              onClick={() => setMode("editing")}
            >
              {shown === null ? "Create" : "Edit"}
            </button>
          )}
          {mayWrite && now.value && !isPast && (
            <button
              type="button"
              disabled={!canWrite}
              onClick={() => setMode("deleting")}
            >
              Delete
            </button>
          )}
          <a class="button" href={linkTo({ ...route, key: undefined, at: undefined })}>Close</a>
        </>
      }
    >
      {error && !isPaused && <ErrorNotice error={error} />}
      {typeof refusal === "string"
        ? <Notice tone="bad">{refusal}</Notice>
        : refusal && <ErrorNotice error={refusal} />}
      {/* A key that a program keeps writing could otherwise never be restored. */}
      {canRestore && refusal === OVERTAKEN && (
        <div class="actions">
          <button type="button" class="danger" disabled={!canWrite} onClick={() => restore({})}>
            Restore anyway
          </button>
        </div>
      )}
      {mode === "editing" && (
        <Editor
          client={client}
          target={key}
          current={now.value === undefined ? lastSeen.current : now.value}
          initial={shown ?? { value: EMPTY, contentType: "text/plain; charset=utf-8" }}
          onConflict={now.refresh}
          onEnd={end}
        />
      )}
      {mode === "deleting" && lastSeen.current && (
        <Removal client={client} item={lastSeen.current} onEnd={end} />
      )}
      {isPast && now.value !== undefined && (
        <Notice tone="warning">
          This is the key as it was at revision {route.at}. {now.value === null
            ? "It does not exist now."
            : <a href={linkTo({ ...route, at: undefined })}>Show the current value</a>}
        </Notice>
      )}
      {shown === undefined && !error && <p class="quiet">{isPaused ? "Not read." : "Reading…"}</p>}
      {shown === null && <p class="quiet">This key does not exist.</p>}
      {shown && <About item={shown} />}
      {shown && <Value name={keyText(key)} value={shown.value} contentType={shown.contentType} />}
      {canRestore && now.value && (
        <Differences
          reader={reader}
          target={key}
          title="What Restore would change"
          from={newest}
          to={Number(route.at)}
        />
      )}
      {version && shown?.version !== 1 && !(canRestore && now.value) && (
        <Differences
          reader={reader}
          target={key}
          title={`What revision ${version.revision} has changed`}
          from={version.revision - 1}
          to={version.revision}
        />
      )}
      <History versions={versions} route={route} shown={version?.revision} />
    </Card>
  );
}

function About({ item }: { readonly item: Listed }): VNode {
  const { key, revision, version, bytes, contentType, lease, expiresMs } = item;
  return (
    <DefinitionList
      facts={{
        Revision: revision,
        Writes: version && countText(version),
        Size: bytesText(bytes),
        Type: contentType || undefined,
        Lease: lease && <a class="key" href={linkTo({ view: "leases", lease })}>{lease}</a>,
        Expires: expiresMs && new Date(expiresMs).toLocaleString(),
        "Exact key": printedKey(key) === keyText(key) ? undefined : <code>{printedKey(key)}</code>,
      }}
    />
  );
}

type RemovalProps = {
  readonly client: KevaClient;
  readonly item: Listed;
  readonly onEnd: () => void;
};

/** Asks before it deletes an item, and deletes only the revision that it has asked about. */
function Removal({ client, item, onEnd }: RemovalProps): VNode {
  const [{ key, revision }] = useState(item);
  const [error, setError] = useState<KevaError>();
  const [isSent, setIsSent] = useState(false);
  const remove = (): void => {
    if (isSent) return;
    setIsSent(true);
    client.delete(key, { ifRevision: revision }).then(onEnd, (thrown) => {
      setError(asKevaError(thrown));
      setIsSent(false);
    });
  };
  const isOvertaken = error?.code === "conditionFailed";
  return (
    <div class="editor">
      {isOvertaken && (
        <Notice tone="bad">
          {error.revision === 0
            ? "This key is gone already."
            : "Not deleted: this key has changed meanwhile."}
        </Notice>
      )}
      {error && !isOvertaken && <ErrorNotice error={error} />}
      <div class="actions">
        <button type="button" class="danger" aria-disabled={isSent} onClick={remove}>
          Delete revision {revision}
        </button>
        <button type="button" ref={useFocus<HTMLButtonElement>()} onClick={onEnd}>Cancel</button>
      </div>
    </div>
  );
}

type ReadRequest = {
  readonly key: Uint8Array;
  readonly signal: AbortSignal;
  readonly revision?: number;
  readonly last?: Stored | null | undefined;
};

/** Reads an item, but returns `last` without fetching the value if the revision is unchanged. */
async function read(
  reader: KeyReadContext,
  { last, key, ...options }: ReadRequest,
): Promise<Stored | null> {
  if (last && (await readMetadata(reader, { key, ...options }))?.revision === last.revision) {
    return last;
  }
  const { client, consistency } = reader;
  const more = { consistency, versions: true, timeoutMs: VALUE_TIMEOUT_MS };
  const item = await client.get(key, { ...options, ...more });
  if (item === null) return null;
  // `get` also reports octet-stream for an item without a content type, so read the stored type.
  const about = item.contentType === "application/octet-stream"
    ? await readMetadata(reader, { key, ...options }).catch((error) => {
      // Unlike `get`, a list refuses the revision of an item that is older than the history.
      if ((error as KevaError).code === "revisionCompacted") return null;
      throw error;
    })
    : null;
  const { contentType } = about?.revision === item.revision ? about : item;
  return { ...item, key, contentType, bytes: item.value.length };
}
