/** Finds the tokens and client certificates that end first, for the status of a node. */

import type { Replica } from "../../../node/mod.ts";
import type { EndingCredential } from "../../../model/wire/mod.ts";
import { storedCertificates } from "./authority_records.ts";
import { TOKENS } from "./token_text.ts";

/** The status lists this many of each kind that will end, and as many that have ended. */
const LISTED_MAX = 5;
/** A credential that has ended is listed for this long, because its client may still need it. */
const ENDED_MS = 14 * 86_400_000;

export class EndingCredentials {
  readonly #replica: Replica;
  #stored = {
    version: -1,
    tokens: [] as EndingCredential[],
    certificates: new Map<string, number>(),
  };

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /**
   * `seen` has the certificates of other authorities that clients have shown to this node. Only the
   * latest certificate of a name counts, unless a client still uses an earlier one.
   */
  list(
    nowMs: number,
    seen: ReadonlyMap<string, number>,
    endOfUsed = (_name: string) => Infinity,
  ): EndingCredential[] {
    const { tokens, certificates } = this.#follow();
    const latest = new Map(certificates);
    for (const [name, endMs] of seen) latest.set(name, Math.max(endMs, latest.get(name) ?? 0));
    const certified = [...latest].map(([name, latestMs]): EndingCredential => {
      const expiresMs = Math.min(latestMs, endOfUsed(name));
      return {
        kind: "certificate",
        name,
        expiresMs,
        ...expiresMs < latestMs && { isReplaced: true },
      };
    });
    const byEnd = (a: EndingCredential, b: EndingCredential) => a.expiresMs - b.expiresMs;
    return [tokens, certified].flatMap((all) => {
      const recent = all.filter(({ expiresMs }) => expiresMs > nowMs - ENDED_MS).sort(byEnd);
      // Those that have ended are counted apart, or a few forgotten ones would hide the next.
      const ended = recent.filter(({ expiresMs }) => expiresMs <= nowMs).length;
      return recent.slice(Math.max(0, ended - LISTED_MAX), ended + LISTED_MAX);
    }).sort(byEnd);
  }

  #follow() {
    const { state } = this.#replica;
    if (this.#stored.version === state.recordsVersion) return this.#stored;
    const tokens = TOKENS.all(state).flatMap(({ name, check: { endsAtMs } }): EndingCredential[] =>
      endsAtMs
        ? [{ kind: "token", name, expiresMs: endsAtMs + state.timeSetting.correctionMs }]
        : []
    );
    const issued = storedCertificates(this.#replica).sort((a, b) => a.expiresMs - b.expiresMs);
    const certificates = new Map(issued.map(({ name, expiresMs }) => [name, expiresMs]));
    return this.#stored = { version: state.recordsVersion, tokens, certificates };
  }
}
