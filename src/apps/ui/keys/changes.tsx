/** The card with the latest changes under a prefix. */

import type { VNode } from "preact";
import { useEffect, useMemo, useReducer, useRef } from "preact/hooks";
import { printedKey } from "../../../base/mod.ts";
import { useCounter, useIsVisible } from "../common/clock.ts";
import { momentText } from "../common/format.ts";
import { keyTextWithin, parseKeyInput } from "../common/key_text.ts";
import { Card, ErrorNotice } from "../common/parts.tsx";
import { POLL_MS } from "../common/poll.ts";
import { linkToKey, type Route } from "../common/route.ts";
import { coversPrefix, overlapsPrefix } from "../../../client/mod.ts";
import { ChangeFeed, type Entry } from "./feed.ts";
import { placeOf } from "./folders.tsx";
import type { KeyReadContext } from "../common/reader.ts";
import { useWatchSlot } from "./watch_turn.ts";

type Props = {
  readonly reader: KeyReadContext;
  readonly route: Route;
  /** Called after keys have changed, at most once per `POLL_MS`, and not during a flood. */
  readonly onChange: () => void;
};

export function Changes({ reader, route, onChange }: Props): VNode {
  const { prefix = "" } = route;
  const [, render] = useCounter();
  const [isHeld, toggleHeld] = useReducer<boolean, unknown>((is) => !is, false);
  const feed = useMemo(() => new ChangeFeed(render), [prefix]);
  const canWatch = useIsVisible() && !reader.isPaused && reader.consistency !== "stale";
  const needed = [reader.permissions.read, reader.permissions.watch];
  const mayWatch = needed.every((ranges) => overlapsPrefix(ranges, parseKeyInput(prefix)));
  const isPartial = !needed.every((ranges) => coversPrefix(ranges, parseKeyInput(prefix)));
  const turn = useWatchSlot(canWatch && mayWatch && !isHeld);
  useEffect(() => {
    if (canWatch) feed.readPast(reader, parseKeyInput(prefix));
  }, [feed, canWatch]);
  useEffect(() => {
    if (!turn.isMine) return;
    const ending = new AbortController();
    void feed.follow(reader.client, parseKeyInput(prefix), ending.signal);
    return () => ending.abort();
  }, [feed, turn.isMine]);

  const reportedAtMs = useRef(-Infinity);
  useEffect(() => {
    if (feed.entries.length === 0 || feed.isSampling) return;
    const timer = setTimeout(() => {
      reportedAtMs.current = performance.now();
      onChange();
      void feed.readAuthors(reader, parseKeyInput(prefix));
    }, Math.max(0, reportedAtMs.current + POLL_MS - performance.now()));
    return () => clearTimeout(timer);
  }, [feed.entries[0]?.id, feed.isSampling]);

  const isElsewhere = canWatch && mayWatch && !isHeld && !turn.isMine;
  const isLive = turn.isMine && feed.error === undefined;
  const state = !isLive ? "Paused" : feed.isSampling ? "Too many to show all" : "Live";
  return (
    <Card
      title="Changes"
      class="changes"
      actions={mayWatch &&
        (
          <>
            <span class={`badge ${isLive ? "good" : ""}`}>{state}</span>
            <button
              type="button"
              disabled={!canWatch}
              onClick={isElsewhere ? turn.take : toggleHeld}
            >
              {isElsewhere ? "Follow here" : isHeld ? "Follow" : "Pause"}
            </button>
          </>
        )}
    >
      {turn.isMine && feed.error && <ErrorNotice error={feed.error} />}
      {!mayWatch
        ? <p class="quiet">You may not watch these keys, so new changes do not appear.</p>
        : isPartial && <p class="quiet">Changes of keys that you may not see are left out.</p>}
      {isElsewhere && <p class="quiet">Other windows use the connections for live changes.</p>}
      {feed.entries.length === 0
        ? isLive && <p class="quiet">Changes appear here as they happen.</p>
        : (
          <ol class="rows">
            {feed.entries.map((entry) => <Row key={entry.id} entry={entry} route={route} />)}
          </ol>
        )}
    </Card>
  );
}

function Row({ entry, route }: { readonly entry: Entry; readonly route: Route }): VNode {
  if (entry.kind === "gap") return <li class="gap">Changes may be missing here</li>;
  const { kind, key, revision, preview, author, atMs } = entry;
  const at = String(kind === "put" ? revision : revision - 1);
  return (
    <li>
      <a href={linkToKey(route, printedKey(key), at)}>
        <span class="quiet time">{momentText(atMs)}</span>
        <span class={`kind ${kind}`}>{kind}</span>
        <span class="key">{keyTextWithin(placeOf(route).within, key)}</span>
        <span class="key quiet preview">{preview}</span>
        {author && <span class="key quiet author">{author}</span>}
      </a>
    </li>
  );
}
