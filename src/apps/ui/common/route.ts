/** What the page shows, kept in the fragment of its URL, as in `#/keys?prefix=app/`. */

import { useEffect, useState } from "preact/hooks";
import { mayDropDraft } from "./draft.ts";

const VIEWS = ["cluster", "keys", "leases"] as const;

export type Route = {
  readonly view: typeof VIEWS[number];
  /** `prefix`, `after` and `key` are written as on the command line, with `$'…'` for any bytes. */
  readonly prefix?: string | undefined;
  readonly after?: string | undefined;
  readonly key?: string | undefined;
  /** Set if all keys under `prefix` are listed, instead of one level. */
  readonly flat?: string | undefined;
  /** Set if the list shows short values. They may be secrets, so the visitor must ask for it. */
  readonly values?: string | undefined;
  /** Set while the form for a new key is shown in place of `key`. */
  readonly create?: string | undefined;
  /** The revision at which `key` is shown. */
  readonly at?: string | undefined;
  /** The search text for lease ids. */
  readonly lease?: string | undefined;
};

export function linkTo({ view, ...fields }: Route): string {
  const given = Object.entries(fields).filter((field): field is [string, string] => !!field[1]);
  const query = new URLSearchParams(given).toString().replaceAll("%2F", "/");
  return `#/${view}${query === "" ? "" : "?"}${query}`;
}

export function linkToKey(route: Route, key: string, at?: string): string {
  return linkTo({ ...route, key, at, create: undefined });
}

/**
 * The fragment that is shown, and its position in the tab's history. Each entry has its position as
 * its state, so that a step back or forward can be undone.
 */
let shown = { hash: "", position: 0 };
const listeners = new Set<() => void>();

/** Follows the URL from now on. `onChange` is called first after each change that is accepted. */
export function followHistory(onChange: () => void): void {
  listeners.add(onChange);
  show(positionOfEntry() ?? 0);
  addEventListener("popstate", () => {
    // An entry without a position is new. A link to the shown fragment replaces its entry.
    const position = positionOfEntry() ?? shown.position + Number(location.hash !== shown.hash);
    if (editorAt(location.hash) === editorAt(shown.hash) || mayDropDraft()) return show(position);
    history.replaceState(position, "");
    if (position === shown.position) history.replaceState(position, "", shown.hash);
    else history.go(shown.position - position);
  });
}

export function navigate(route: Route): void {
  location.assign(linkTo(route));
}

/**
 * Navigates without adding to the browser's history, for example while a search is typed. It does
 * not ask about a draft.
 */
export function navigateInPlace(route: Route): void {
  history.replaceState(null, "", linkTo(route));
  show(shown.position);
}

export function useRoute(): Route {
  const [hash, setHash] = useState(shown.hash);
  useEffect(() => {
    const update = (): void => setHash(shown.hash);
    listeners.add(update);
    update();
    return () => listeners.delete(update);
  }, []);
  return routeOf(hash);
}

function show(position: number): void {
  history.replaceState(position, "");
  shown = { hash: location.hash, position };
  for (const listener of listeners) listener();
}

function positionOfEntry(): number | undefined {
  return typeof history.state === "number" ? history.state : undefined;
}

function routeOf(hash: string): Route {
  const [, name, query] = /^#\/(\w+)\??(.*)$/s.exec(hash) ?? [];
  const fields = Object.fromEntries(new URLSearchParams(query));
  return { ...fields, view: VIEWS.find((view) => view === name) ?? "cluster" };
}

/** Names the editor that a fragment can show. While this stays the same, a draft stays too. */
function editorAt(hash: string): string {
  const { view, key = "", create } = routeOf(hash);
  return `${view} ${create ? "new" : `key ${key}`}`;
}
