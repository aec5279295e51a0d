/** The folders of the key browser: the way back up, and the switch to a flat list. */

import type { VNode } from "preact";
import { EMPTY, printedKey } from "../../../base/mod.ts";
import { denoDatabaseOf, keyText, parseKeyInput } from "../common/key_text.ts";
import { linkTo, navigate, type Route } from "../common/route.ts";

const DELIMITER = "/";
const DELIMITER_BYTE = DELIMITER.charCodeAt(0);

type FolderView = {
  readonly prefix: Uint8Array;
  /** Undefined if the list is flat. */
  readonly delimiter: string | undefined;
  /** The folders that contain the prefix, outermost first, without the top level. */
  readonly folders: readonly Uint8Array[];
  /** The beginning of the keys, which rows leave out. */
  readonly within: Uint8Array;
};

export function placeOf(route: Route): FolderView {
  const prefix = parseKeyInput(route.prefix ?? "");
  // The keys of Deno KV are binary tuples, in which the byte of a slash means nothing.
  const database = denoDatabaseOf(prefix);
  const folders = [...prefix.subarray(0, database?.length).keys()]
    .filter((at) => prefix[at] === DELIMITER_BYTE)
    .map((at) => prefix.subarray(0, at + 1));
  const delimiter = route.flat || database ? undefined : DELIMITER;
  return { prefix, delimiter, folders, within: route.flat ? EMPTY : folders.at(-1) ?? EMPTY };
}

export function linkToFolder({ flat, values }: Route, folder: Uint8Array): string {
  // The prefix is shown in the search field, so it is quoted only if it cannot be typed.
  const [text, printed] = [keyText(folder), printedKey(folder)];
  const isPlain = !printed.startsWith('"') && text === new TextDecoder().decode(folder);
  return linkTo({ view: "keys", prefix: isPlain ? text : printed, flat, values });
}

type BreadcrumbsProps = { readonly route: Route; readonly folders: readonly Uint8Array[] };

export function Breadcrumbs({ route, folders }: BreadcrumbsProps): VNode {
  const all = [EMPTY, ...folders];
  return (
    <nav class="breadcrumbs" aria-label="Folders">
      {all.map((folder, at) => (
        <a
          key={at}
          class={at === 0 ? "" : "key"}
          href={linkToFolder(route, folder)}
          aria-current={at === folders.length && "location"}
        >
          {at === 0 ? "All keys" : keyText(folder.subarray(all[at - 1]?.length))}
        </a>
      ))}
    </nav>
  );
}

export function LayoutSwitch({ route }: { readonly route: Route }): VNode {
  const show = (flat: string | undefined) => () => navigate({ ...route, flat, after: undefined });
  return (
    <div class="choice" role="group" aria-label="Layout">
      <button type="button" aria-pressed={!route.flat} onClick={show(undefined)}>Folders</button>
      <button type="button" aria-pressed={!!route.flat} onClick={show("1")}>Flat</button>
    </div>
  );
}
