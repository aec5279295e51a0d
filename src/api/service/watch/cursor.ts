/**
 * The position of a watch in the history of changes. Watches buffer no changes, so a slow client
 * needs no memory. A cursor that has read everything listens for the next change under its prefix.
 * Meanwhile it moves past the changes of other keys, so an idle watch does not fall out of the
 * history.
 */

import { type Cursor, endOf, type Revision } from "../../../state/kv/mod.ts";
import type { Waker } from "./waker.ts";

/** A position that is older than any history, so a watch at it is always reset or ended. */
export const CURSOR_BEFORE_HISTORY = endOf(-1);

export class WatchCursor {
  readonly #waker: Waker;
  readonly #prefix: Uint8Array;
  #position: Cursor;
  /** Stops listening for changes. It is null while the cursor is not listening. */
  #cancel: (() => void) | null = null;

  constructor(waker: Waker, prefix: Uint8Array, position: Cursor) {
    this.#waker = waker;
    this.#prefix = prefix;
    this.#position = position;
  }

  /** The position up to which the watch has received all of its changes. */
  get position(): Cursor {
    if (this.#cancel !== null) this.skipTo(this.#waker.seen.revision);
    return this.#position;
  }

  get revision(): Revision {
    return this.position.revision;
  }

  /** Sets the position, and stops listening for changes. */
  moveTo(position: Cursor): void {
    this.stopListening();
    this.#position = position;
  }

  /** Advances to `revision`, but never back, because a watch may begin at a future revision. */
  skipTo(revision: Revision): void {
    if (revision >= this.#position.revision) this.#position = endOf(revision);
  }

  /**
   * Calls `onWake` once, when a key under the prefix or the access rules may have changed. The
   * watch must have read all changes before this call, and `onWake` must only schedule its work.
   */
  listen(onWake: () => void): void {
    this.#cancel = this.#waker.listen(this.#prefix, ({ revision }) => {
      this.#cancel = null;
      this.skipTo(revision);
      onWake();
    });
  }

  stopListening(): void {
    if (this.#cancel === null) return;
    this.#cancel();
    this.#cancel = null;
    this.skipTo(this.#waker.seen.revision);
  }
}
