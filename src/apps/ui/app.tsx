/** The frame of the page, and who is logged in. A change of the token drops all data. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import {
  ALL_PERMISSIONS,
  type KevaClient,
  type KeyPermissions,
  NO_PERMISSIONS,
} from "../../client/mod.ts";
import { Banner } from "./banner.tsx";
import { mayDropDraft, rescueDraft } from "./common/draft.ts";
import { usePoll } from "./common/poll.ts";
import type { KeyReadContext } from "./common/reader.ts";
import { linkTo, type Route, useRoute } from "./common/route.ts";
import { useNodeHealth } from "./contact.ts";
import { Keys } from "./keys/keys.tsx";
import { Leases } from "./leases/leases.tsx";
import { Login, LoginLinkPrompt } from "./login.tsx";
import { Overview } from "./overview/overview.tsx";
import { RescuedDraft } from "./rescued_draft.tsx";
import { clientOf, readPermissions, type Session, storeSession } from "./session.ts";

const TITLES: Readonly<Record<Route["view"], string>> = {
  cluster: "Cluster",
  keys: "Keys",
  leases: "Leases and locks",
};
const PERMISSIONS_POLL_MS = 10_000;
const TOKEN_REFUSED = "The token is refused. It may have been revoked.";
const CODE_REFUSED = "This link was already used, or has expired.";
const PROXY_REFUSED = "The cluster refuses the credentials of keva ui. Start it again with others.";

type LoginPrompt = {
  readonly problem?: string;
  readonly isOptional?: boolean;
  /** Ask for a login link instead of a token, because `keva ui` accepts no cluster tokens. */
  readonly needsLink?: boolean;
};

type Props = { readonly first: Session; readonly isCodeRefused: boolean };

export function App({ first, isCodeRefused }: Props): VNode {
  const [session, setSession] = useState(first);
  const [prompt, setPrompt] = useState<LoginPrompt | null>(
    isCodeRefused && first.token === undefined ? { problem: CODE_REFUSED, needsLink: true } : null,
  );
  const change = (next: Session): void => {
    storeSession(next);
    setSession(next);
    setPrompt(null);
  };
  const client = useMemo(() =>
    clientOf(session, (by) => {
      storeSession({});
      rescueDraft();
      if (by === "proxy") setPrompt({ needsLink: true });
      else if (session.isProxied) setPrompt({ problem: PROXY_REFUSED, needsLink: true });
      else setPrompt(session.token === undefined ? {} : { problem: TOKEN_REFUSED });
    }), [session]);

  if (prompt !== null) {
    const cancel = prompt.isOptional ? () => setPrompt(null) : undefined;
    return (
      <>
        <Bar />
        <main>
          <RescuedDraft />
          {prompt.needsLink ? <LoginLinkPrompt problem={prompt.problem} /> : (
            <Login
              problem={prompt.problem}
              onToken={(token) => change({ token })}
              onCancel={cancel}
            />
          )}
        </main>
      </>
    );
  }
  const button = session.token === undefined
    ? (
      <button type="button" onClick={() => mayDropDraft() && setPrompt({ isOptional: true })}>
        Log in
      </button>
    )
    : <button type="button" onClick={() => mayDropDraft() && change({})}>Log out</button>;
  return <Views key={session.token} client={client} session={session} button={button} />;
}

type ViewsProps = {
  readonly client: KevaClient;
  readonly session: Session;
  readonly button: VNode;
};

function Views({ client, session, button }: ViewsProps): VNode {
  const route = useRoute();
  const contact = useNodeHealth(client, route.view === "cluster");
  const { problem } = contact;
  const [wantsStale, setWantsStale] = useState(false);
  const isStale = wantsStale && problem !== null && route.view === "keys";
  useEffect(() => {
    if (problem === null) setWantsStale(false);
  }, [problem === null]);
  const { value: permissions = NO_PERMISSIONS } = usePoll<KeyPermissions>({
    subject: "permissions",
    isPaused: route.view !== "keys",
    pauseMs: () => PERMISSIONS_POLL_MS,
    // If they are unknown, a refusal is better than a missing button.
    read: async (_, last) => await readPermissions(session) ?? last ?? ALL_PERMISSIONS,
  });
  const reader: KeyReadContext = {
    client,
    permissions,
    consistency: isStale ? "stale" : "linearizable",
    isPaused: problem !== null && !(isStale && problem.isAnswering),
  };
  const status = contact.status.value;
  const title = [problem?.title, TITLES[route.view], status?.cluster, "Keva"];
  useEffect(() => void (document.title = title.filter(Boolean).join(" · ")));
  return (
    <>
      <Bar>
        <nav aria-label="Views">
          {(Object.keys(TITLES) as Route["view"][]).map((view) => (
            <a key={view} href={linkTo({ view })} aria-current={view === route.view}>
              {TITLES[view]}
            </a>
          ))}
        </nav>
        <div class="actions">
          {status && <span class="quiet">{status.cluster} via {status.answeredBy}</span>}
          {button}
        </div>
      </Bar>
      {problem !== null && (
        <Banner
          problem={problem}
          status={status}
          isProxied={session.isProxied === true}
          isStale={isStale}
          onStale={route.view === "keys" ? () => setWantsStale(true) : undefined}
        />
      )}
      <main>
        <RescuedDraft />
        {route.view === "cluster" && <Overview status={contact.status} samples={contact.samples} />}
        {route.view === "keys" && <Keys reader={reader} route={route} />}
        {route.view === "leases" && <Leases reader={reader} route={route} />}
      </main>
    </>
  );
}

function Bar({ children }: { readonly children?: ComponentChildren }): VNode {
  return (
    <header class="bar">
      <div>
        <span class="brand">
          <img src="icon.svg" alt="" width="24" height="24" />Keva
        </span>
        {children}
      </div>
    </header>
  );
}
