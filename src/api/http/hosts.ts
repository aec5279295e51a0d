/**
 * Checks the header `Host`, as a protection against DNS rebinding: a web page can point its own
 * host name to the address of this server, and then send requests from the browser of a visitor.
 * Such requests have the name of the page in `Host`. IP addresses are always accepted, because a
 * page cannot take them over.
 */

import { latin1Text } from "../../base/mod.ts";

const ALWAYS = ["localhost"];
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/;
const IPV6 = /^\[[0-9a-fA-F:.]+\]$/;
/** An IPv6 address ends in a bracket, so its last group is never taken for a port. */
const PORT = /:\d*$/;

export class HostAllowlist {
  readonly #names: ReadonlySet<string>;
  /** The last accepted `Host` value, cached because clients usually send the same one again. */
  #last: Uint8Array = new Uint8Array(0);

  /** `names` are the accepted host names, without ports. Their case is ignored. */
  constructor(names: readonly string[]) {
    this.#names = new Set([...ALWAYS, ...names].map((name) => name.toLowerCase()));
  }

  /** Whether the `Host` value in this range of bytes is accepted. A port in it is ignored. */
  accepts(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#isLast(bytes, from, to)) return true;
    if (!this.#knows(latin1Text(bytes, from, to))) return false;
    this.#last = bytes.slice(from, to);
    return true;
  }

  #isLast(bytes: Uint8Array, from: number, to: number): boolean {
    const last = this.#last;
    if (last.length === 0 || last.length !== to - from) return false;
    for (let i = 0; i < last.length; i++) if (bytes[from + i] !== last[i]) return false;
    return true;
  }

  #knows(host: string): boolean {
    const name = host.replace(PORT, "").toLowerCase();
    if (IPV4.test(name) || IPV6.test(name)) return true;
    // A fully qualified name may end with a dot.
    return this.#names.has(name.endsWith(".") ? name.slice(0, -1) : name);
  }
}
