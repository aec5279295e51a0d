/**
 * When many connections are open, what they write leaves together, and a turn of the event loop
 * later. Why: this runtime reads again from each connection on which something came, up to 61 turns
 * long, before it asks the system who else has sent something. A client that was answered at once
 * has its next request there in time and is served again and again, while others starve. Here those
 * connections are found empty first, so that the system is asked, and only then do answers leave.
 */

import { setImmediate } from "node:timers";

/** With fewer connections nobody waits long, and an answer need not either. */
const MANY = 16;

let open = 0;
let waiting: (() => void)[] = [];

/** Returns what to call when the connection is closed. */
export function connectionOpened(): () => void {
  open++;
  return () => open--;
}

export function depart(send: () => void): void {
  if (open < MANY) return send();
  waiting.push(send);
  // The first of the two still belongs to the turn in which the request came.
  if (waiting.length === 1) setImmediate(() => setImmediate(departAll));
}

function departAll(): void {
  const all = waiting;
  waiting = [];
  for (const send of all) send();
}
