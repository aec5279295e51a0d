/** The keys and folders under a prefix, a page at a time. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { bytesText, escapedValuePreview, fromUtf8, printedKey } from "../../../base/mod.ts";
import { coversPrefix, type ListEntry, overlapsPrefix } from "../../../client/mod.ts";
import { keyTextWithin, parseKeyInput } from "../common/key_text.ts";
import { Card, ErrorNotice } from "../common/parts.tsx";
import { usePoll } from "../common/poll.ts";
import { linkToKey, navigate, navigateInPlace, type Route } from "../common/route.ts";
import { Search } from "../common/search.tsx";
import {
  KEY_POLL_INTERVAL_MS,
  type KeyReadContext,
  listLevel,
  listWithShortValues,
} from "../common/reader.ts";
import { Breadcrumbs, LayoutSwitch, linkToFolder, placeOf } from "./folders.tsx";

const PAGE_ITEMS = 50;
/** A longer key is cut, because it does not fit into a row. */
const KEY_CHARACTERS_MAX = 200;
const FOLDER_ICON = "M1.7 3.2h4.5l1.5 1.8h6.6v7.8H1.7z";
const ITEM_ICON = "M3.7 2h5.5l3.1 3.1V14H3.7zM9 2.2v3.1h3.1";

type Props = {
  readonly reader: KeyReadContext;
  readonly route: Route;
  /** A counter that rises when keys have changed, which triggers a new read. */
  readonly changes: number;
  /** Undefined while a revert is open. */
  readonly onRevert: ((prefix: Uint8Array) => void) | undefined;
};

export function KeyList({ reader, route, changes, onRevert }: Props): VNode {
  const { prefix = "", after } = route;
  const { folders, within, ...level } = placeOf(route);
  const range = { ...level, limit: PAGE_ITEMS + 1 };
  const list = route.values ? listWithShortValues : listLevel;
  const page = usePoll({
    subject: JSON.stringify([prefix, level.delimiter, after, route.values, reader.consistency]),
    isPaused: reader.isPaused,
    pauseMs: () => KEY_POLL_INTERVAL_MS,
    read: (signal) =>
      list(reader, { ...range, ...after && { after: parseKeyInput(after) }, signal }),
  });
  useEffect(page.refresh, [changes]);

  const items = page.value?.slice(0, PAGE_ITEMS);
  const last = page.value?.length === range.limit ? items?.at(-1) : undefined;
  const back = async (): Promise<void> => {
    const end = items?.[0]?.key;
    // If this read fails, go to the first page, whose own read then shows the error.
    const before = await listLevel(reader, { ...range, ...end && { end }, reverse: true })
      .catch(() => []);
    const key = before[PAGE_ITEMS]?.key;
    navigate({ ...route, after: key && printedKey(key) });
  };
  const { read, write } = reader.permissions;
  const canWrite = !reader.isPaused && reader.consistency !== "stale";
  return (
    <Card
      title="Keys"
      class="list"
      source={page}
      isStale={reader.consistency === "stale"}
      actions={
        <>
          <LayoutSwitch route={route} />
          <div class="choice">
            <button
              type="button"
              aria-pressed={!!route.values}
              onClick={() => navigate({ ...route, values: route.values ? undefined : "1" })}
            >
              Values
            </button>
          </div>
          {coversPrefix(read, level.prefix) && coversPrefix(write, level.prefix) && (
            <button
              type="button"
              disabled={!canWrite || !onRevert}
              onClick={() => onRevert?.(level.prefix)}
            >
              Revert…
            </button>
          )}
          {overlapsPrefix(write, level.prefix) && (
            <button
              type="button"
              disabled={!canWrite}
              onClick={() => navigate({ ...route, create: "1" })}
            >
              New key
            </button>
          )}
        </>
      }
    >
      <Search
        label="Search by prefix"
        value={prefix}
        onSearch={(prefix) => navigateInPlace({ ...route, prefix, after: undefined })}
      />
      {folders.length > 0 && <Breadcrumbs route={route} folders={folders} />}
      {page.error && !reader.isPaused && <ErrorNotice error={page.error} />}
      {items === undefined && !page.error && (
        <p class="quiet">{reader.isPaused ? "Not read." : "Reading…"}</p>
      )}
      {items !== undefined && !coversPrefix(read, level.prefix)
        ? <p class="quiet">You may read only a part of these keys, so the rest is left out.</p>
        : items?.length === 0 && <p class="quiet">There are no keys here.</p>}
      {items !== undefined && items.length > 0 && (
        <ul class="rows" key={`${prefix} ${after}`}>
          {items.map((item) => (
            <Row key={printedKey(item.key)} item={item} within={within} route={route} />
          ))}
        </ul>
      )}
      {(after || last) && (
        <div class="actions pages">
          <button type="button" disabled={!after} onClick={back}>Previous</button>
          <button
            type="button"
            disabled={items !== undefined && !last}
            onClick={() => last && navigate({ ...route, after: printedKey(last.key) })}
          >
            Next
          </button>
        </div>
      )}
    </Card>
  );
}

type RowProps = {
  readonly item: ListEntry;
  /** The folder whose name is left out of the row. */
  readonly within: Uint8Array;
  readonly route: Route;
};

function Row({ item, within, route }: RowProps): VNode {
  const name = keyTextWithin(within, item.key).slice(0, KEY_CHARACTERS_MAX);
  if (item.folder) {
    return (
      <li>
        <a class="folder" href={linkToFolder(route, item.key)}>
          <Icon path={FOLDER_ICON} />
          <span class="key grow">{name}</span>
        </a>
      </li>
    );
  }
  const key = printedKey(item.key);
  const value = item.value && fromUtf8(item.value).ok && escapedValuePreview(item.value, Infinity);
  return (
    <li>
      <a href={linkToKey(route, key)} aria-current={key === route.key && !route.create}>
        <Icon path={ITEM_ICON} />
        <span class="key grow">{name}</span>
        {item.lease !== undefined && <span class="badge">lease</span>}
        {item.expiresMs !== undefined && <span class="badge">expires</span>}
        {value
          ? <span class="key short-value" title={value}>{value}</span>
          : <span class="quiet">{bytesText(item.bytes)}</span>}
      </a>
    </li>
  );
}

function Icon({ path }: { readonly path: string }): VNode {
  return (
    <svg class="sign" viewBox="0 0 16 16" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}
