/** The keys under a prefix, a page at a time. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { bytesText, printedKey } from "../../base/mod.ts";
import type { Listed } from "../../client/mod.ts";
import { keyText, parseKeyInput } from "../common/key_text.ts";
import { Card, ErrorNotice } from "../common/parts.tsx";
import { usePoll } from "../common/poll.ts";
import { linkTo, navigate, navigateInPlace, type Route } from "../common/route.ts";
import { Search } from "../common/search.tsx";
import { KEY_POLL_INTERVAL_MS, type KeyReadContext, listAll } from "../common/reader.ts";

const PAGE_ITEMS = 50;
/** A longer key is cut, because it does not fit into a row. */
const KEY_CHARACTERS_MAX = 200;

type Props = {
  readonly reader: KeyReadContext;
  readonly route: Route;
  /** A counter that rises when keys have changed, which triggers a new read. */
  readonly changes: number;
  readonly onNew: () => void;
};

export function KeyList({ reader, route, changes, onNew }: Props): VNode {
  const { prefix = "", after } = route;
  const range = { prefix: parseKeyInput(prefix), limit: PAGE_ITEMS + 1 };
  const page = usePoll({
    subject: JSON.stringify([prefix, after, reader.consistency]),
    isPaused: reader.isPaused,
    pauseMs: () => KEY_POLL_INTERVAL_MS,
    read: (signal) =>
      listAll(reader, { ...range, ...after && { after: parseKeyInput(after) }, signal }),
  });
  useEffect(page.refresh, [changes]);

  const items = page.value?.slice(0, PAGE_ITEMS);
  const last = page.value?.length === range.limit ? items?.at(-1) : undefined;
  const back = async (): Promise<void> => {
    const end = items?.[0]?.key;
    // If this read fails, go to the first page, whose own read then shows the error.
    const before = await listAll(reader, { ...range, ...end && { end }, reverse: true })
      .catch(() => []);
    const key = before[PAGE_ITEMS]?.key;
    navigate({ ...route, after: key && printedKey(key) });
  };
  return (
    <Card
      title="Keys"
      class="list"
      source={page}
      isStale={reader.consistency === "stale"}
      actions={
        <button
          type="button"
          disabled={reader.isPaused || reader.consistency === "stale"}
          onClick={onNew}
        >
          New key
        </button>
      }
    >
      <Search
        label="Search by prefix"
        value={prefix}
        onSearch={(prefix) => navigateInPlace({ ...route, prefix, after: undefined })}
      />
      {page.error && !reader.isPaused && <ErrorNotice error={page.error} />}
      {items === undefined && !page.error && (
        <p class="quiet">{reader.isPaused ? "Not read." : "Reading…"}</p>
      )}
      {items?.length === 0 && <p class="quiet">There are no keys here that you may read.</p>}
      {items !== undefined && items.length > 0 && (
        <ul class="rows" key={after}>
          {items.map((item) => <Row key={printedKey(item.key)} item={item} route={route} />)}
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

function Row({ item, route }: { readonly item: Listed; readonly route: Route }): VNode {
  const key = printedKey(item.key);
  return (
    <li>
      <a href={linkTo({ ...route, key, at: undefined })} aria-current={key === route.key}>
        <span class="key grow">{keyText(item.key).slice(0, KEY_CHARACTERS_MAX)}</span>
        {item.lease !== undefined && <span class="badge">lease</span>}
        {item.expiresMs !== undefined && <span class="badge">expires</span>}
        <span class="quiet">{bytesText(item.bytes)}</span>
      </a>
    </li>
  );
}
