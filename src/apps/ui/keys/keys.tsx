/** The key browser: the list, the chosen key, and the latest changes. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { EMPTY, printedKey } from "../../../base/mod.ts";
import { useCounter } from "../common/clock.ts";
import { Card } from "../common/parts.tsx";
import { navigateInPlace, type Route } from "../common/route.ts";
import { Changes } from "./changes.tsx";
import { Editor } from "./editor.tsx";
import { Item } from "./item.tsx";
import { KeyList } from "./list.tsx";
import { Revert } from "./revert.tsx";
import type { KeyReadContext } from "../common/reader.ts";

export function Keys(
  { reader, route }: { readonly reader: KeyReadContext; readonly route: Route },
): VNode {
  const [changes, noteChange] = useCounter();
  // This is not in the route, so that looking at keys neither ends a revert nor changes its prefix.
  const [reverting, setReverting] = useState<Uint8Array>();
  const { key } = route;
  const isCreating = !!route.create;
  const created = (stored?: Uint8Array): void => {
    const chosen = stored && { key: printedKey(stored), at: undefined };
    navigateInPlace({ ...route, ...chosen, create: undefined });
    if (stored !== undefined) noteChange();
  };
  return (
    <div class={`keys ${isCreating || key || reverting ? "chosen" : ""}`}>
      <h1 class="unseen">Keys</h1>
      <KeyList
        reader={reader}
        route={route}
        changes={changes}
        onRevert={reverting ? undefined : setReverting}
      />
      <div class="stack">
        {reverting && (
          <Revert
            reader={reader}
            route={route}
            prefix={reverting}
            onWrite={noteChange}
            onClose={() => setReverting(undefined)}
          />
        )}
        {isCreating && (
          <Card title="New key">
            <Editor
              client={reader.client}
              target={route.prefix ?? ""}
              current={null}
              initial={{ value: EMPTY, contentType: "text/plain; charset=utf-8" }}
              onEnd={created}
            />
          </Card>
        )}
        {!isCreating && key && (
          <Item
            key={key}
            reader={reader}
            route={{ ...route, key }}
            changes={changes}
            onWrite={noteChange}
          />
        )}
        <Changes reader={reader} route={route} onChange={noteChange} />
      </div>
    </div>
  );
}
