/**
 * Tells whom else a signal to this process was sent to. Terminals and some service managers signal a
 * process group, and systemd all processes. Many programs take a second signal as the order to end at
 * once. A signal does not show who else has got it, so an idle shell reports those that it gets. The
 * guard cannot do that, because `pkill keva` reaches it and not the program.
 */

import { type SignalName, SIGNALS } from "../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { eachLine } from "./process.ts";

/** systemd signals one process after another, and the shell needs a processor to report. */
const WAIT_MS = 200;

/** A signal interrupts `read`, which otherwise returns only when this process has ended. */
const SCRIPT = `for s in ${Object.keys(SIGNALS).map((name) => name.slice(3)).join(" ")}; ` +
  'do trap "echo SIG$s; s=1" $s; done; echo; while [ "$s" ]; do s=; read _; done';

export class SignalWitness {
  readonly #shell: Deno.ChildProcess;
  readonly #seenAtMs = new Map<string, number>();

  /** A `detached` one is outside of this process group. Undefined on a machine without a shell. */
  static async start(detached: boolean): Promise<SignalWitness | undefined> {
    const streams = { stdin: "piped", stdout: "piped", stderr: "null" } as const;
    const options = { ...streams, args: ["-c", SCRIPT], clearEnv: true, detached };
    const shell = tryOrUndefined(() => new Deno.Command("/bin/sh", options).spawn());
    if (shell === undefined) return undefined;
    const witness = new SignalWitness(shell);
    await new Promise<void>((ready) =>
      eachLine(shell.stdout, (name) => {
        witness.#seenAtMs.set(name, performance.now());
        ready();
      }).finally(ready)
    );
    return witness;
  }

  private constructor(shell: Deno.ChildProcess) {
    this.#shell = shell;
  }

  /** Whether it gets this signal at about this time. */
  async sees(name: SignalName): Promise<boolean> {
    const sinceMs = performance.now() - WAIT_MS;
    await new Promise((resolve) => setTimeout(resolve, WAIT_MS));
    return (this.#seenAtMs.get(name) ?? -Infinity) >= sinceMs;
  }

  /** Like `sees`, but each report counts once, so that one signal to a group is passed on only once. */
  async seesAnew(name: SignalName): Promise<boolean> {
    return await this.sees(name) && this.#seenAtMs.delete(name);
  }

  async close(): Promise<void> {
    tryOrUndefined(() => this.#shell.kill("SIGKILL"));
    await Promise.all([this.#shell.status, this.#shell.stdin.close().catch(() => {})]);
  }
}
