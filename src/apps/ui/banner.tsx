/** Says that the page's node serves no current data, and what the visitor can do. */

import type { VNode } from "preact";
import { shortDurationText } from "../../base/mod.ts";
import { type ClusterStatus, parseEndpoint, urlOf } from "../../client/mod.ts";
import { StatusIcon } from "./common/parts.tsx";
import type { NodeProblem } from "./contact.ts";

type Props = {
  readonly problem: NodeProblem;
  /** The last status that is known. */
  readonly status: ClusterStatus | null | undefined;
  readonly isProxied: boolean;
  readonly isStale: boolean;
  /** Switches to stale reads. Undefined if the current view does not offer them. */
  readonly onStale: (() => void) | undefined;
};

export function Banner({ problem, status, isProxied, isStale, onStale }: Props): VNode {
  const { title, detail, ageMs, isAnswering } = problem;
  // Behind the `keva ui` proxy, offer no links to other nodes, where its login would not work.
  const others = status && !isProxied ? otherNodes(status) : [];
  return (
    <aside class="banner bad" aria-label="Connection">
      <div class="notice">
        <StatusIcon tone="bad" />
        <div>
          <p>
            {/* The age is outside of the alert, which would be read aloud every second. */}
            <strong role="alert">{title}.</strong> {detail}{" "}
            {ageMs !== undefined && `It last served current data ${shortDurationText(ageMs)} ago.`}
            {" "}
            {isStale && <strong>These are stale reads from its memory.</strong>}
            {isProxied && !isAnswering && "Check that keva ui still runs."}
          </p>
          <div class="actions">
            {onStale && isAnswering && !isStale && (
              <button type="button" onClick={onStale}>Show stale data</button>
            )}
            {others.length > 0 && <span>Open the web UI on</span>}
            {others.map(({ id, url }) => <a key={id} href={url} rel="noreferrer">{id}</a>)}
          </div>
        </div>
      </div>
    </aside>
  );
}

/** Links to this page on all other nodes. The visitor may reach those that this node cannot. */
function otherNodes({ members, answeredBy }: ClusterStatus): { id: string; url: string }[] {
  return members.flatMap(({ id, clientAddress }) => {
    const endpoint = parseEndpoint(
      clientAddress,
      location.protocol === "https:" ? "https" : "http",
    );
    if (id === answeredBy || !endpoint.ok) return [];
    return [{ id, url: `${urlOf(endpoint.value)}/ui/${location.hash}` }];
  });
}
