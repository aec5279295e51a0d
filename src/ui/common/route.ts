/** What the page shows, kept in the fragment of its URL, as in `#/keys?prefix=app/`. */

import { useEffect, useState } from "preact/hooks";

const VIEWS = ["cluster", "keys", "leases"] as const;

export type Route = {
  readonly view: typeof VIEWS[number];
  /** `prefix`, `after` and `key` are written as on the command line, with `$'…'` for any bytes. */
  readonly prefix?: string | undefined;
  readonly after?: string | undefined;
  readonly key?: string | undefined;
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

export function navigate(route: Route): void {
  location.assign(linkTo(route));
}

/** Navigates without adding to the browser's history, for example while a search is typed. */
export function navigateInPlace(route: Route): void {
  location.replace(linkTo(route));
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = (): void => setHash(location.hash);
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  const [, name, query] = /^#\/(\w+)\??(.*)$/s.exec(hash) ?? [];
  const fields = Object.fromEntries(new URLSearchParams(query));
  return { ...fields, view: VIEWS.find((view) => view === name) ?? "cluster" };
}
