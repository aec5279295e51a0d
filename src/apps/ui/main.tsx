/**
 * The web UI, which runs in browsers. This is its entry point.
 * `overview/`, `keys/` and `leases/` are one view each, and share only what is in `common/`.
 *
 * Duty: show the cluster and its keys, through the public API and with the visitor's permissions.
 * Invariants: users' data becomes text, never markup; data that may be out of date is marked with
 * its age; every list has a bound; a hidden page sends nothing; no request goes to another origin.
 */

import { render } from "preact";
import { App } from "./app.tsx";
import { guardDraftsOnUnload } from "./common/draft.ts";
import { followHistory } from "./common/route.ts";
import { redeemLoginCode, storedSession, storeSession, takeLoginCode } from "./session.ts";

async function start(code: string | undefined): Promise<void> {
  const redeemed = code === undefined ? undefined : await redeemLoginCode(code);
  if (redeemed) storeSession(redeemed);
  const page = (
    <App key={code} first={redeemed ?? storedSession()} isCodeRefused={redeemed === null} />
  );
  render(page, document.getElementById("app") as HTMLElement);
}

guardDraftsOnUnload();
const firstCode = takeLoginCode();
// Opening a login link in a tab that shows the web UI changes only the fragment, without a reload.
followHistory(() => {
  const code = takeLoginCode();
  if (code !== undefined) void start(code);
});
void start(firstCode);
