/**
 * Signals a program that leads its own session, and all processes that it has started. Most of them
 * are in its process group. Those in another group, as under `timeout`, are found in /proc or by
 * `pgrep`. A daemon leaves the session, and escapes. Processes of another user, as under `sudo`,
 * refuse signals.
 */

import { tryOrUndefined } from "../calls.ts";

const POLL_MS = 20;
/** How long to wait after SIGKILL. A process stuck on a disk may last longer, but runs no code. */
const KILLED_TIMEOUT_MS = 1_000;

type Member = { readonly pid: number; readonly isInGroup: boolean; readonly hasEnded: boolean };

/** The processes that got a signal, and the running ones that refused it. */
type Delivery = { readonly receivedBy: readonly number[]; readonly refusedBy: readonly number[] };

export class ProcessTree {
  readonly #leader: number;

  constructor(leader: number) {
    this.#leader = leader;
  }

  async signal(name: Deno.Signal | 0): Promise<Delivery> {
    // Signal the group before listing it, so that a process started in between is signalled once.
    const group = send(-this.#leader, name);
    const members = await membersOf(this.#leader);
    // Other users' processes may be hidden, so with an empty list, use the group signal's result.
    if (members.length === 0) {
      return deliveryOf([{ pid: this.#leader, result: group }]);
    }
    const results = members.filter(({ hasEnded }) => !hasEnded)
      .map(({ pid, isInGroup }) => ({ pid, result: send(pid, isInGroup ? 0 : name) }));
    return deliveryOf(results);
  }

  /** Sends SIGTERM and waits for the end of all processes, with SIGKILL once `leftMs` returns 0. */
  async terminate(leftMs: () => number): Promise<string[]> {
    const [, killed] = await Promise.all([this.signal("SIGTERM"), this.endWithin(leftMs)]);
    return killed;
  }

  /**
   * Waits until all processes have ended, and sends SIGKILL once `leftMs` returns 0. Returns the
   * names of those that were last seen running before that.
   */
  async endWithin(leftMs: () => number): Promise<string[]> {
    // A timer sends SIGKILL, because looking for the processes can take long on a busy machine.
    let isOver = false;
    const timer = setInterval(() => {
      if (leftMs() > 0) return;
      isOver = true;
      send(-this.#leader, "SIGKILL");
    }, POLL_MS);
    let running: string[] = [];
    while (!isOver) {
      const { receivedBy, refusedBy } = await this.signal(0);
      running = receivedBy.map(nameOf);
      if (receivedBy.length + refusedBy.length === 0) break;
      await pause();
    }
    clearInterval(timer);
    const endsAt = performance.now() + KILLED_TIMEOUT_MS;
    while ((await this.signal("SIGKILL")).receivedBy.length > 0 && performance.now() < endsAt) {
      await pause();
    }
    return running;
  }
}

export function nameOf(pid: number): string {
  const name = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${pid}/comm`).trim());
  return name ? `${name} (pid ${pid})` : `pid ${pid}`;
}

/** 0 if it is unknown, as on other systems than Linux. */
export function parentOf(pid: number): number {
  return processInProc(String(pid)).parent;
}

/** Whether this process and `pid` are both in the terminal's foreground. True except on Linux. */
export function sharesForeground(pid: number): boolean {
  const { group, foreground } = processInProc(String(Deno.pid));
  return group === foreground && group === processInProc(String(pid)).group;
}

/** The variable by which the processes of a program are found after their parent has ended. */
export const MARK_VARIABLE = "_KEVA_PROGRAM";

/** A value for {@link MARK_VARIABLE}. It begins with the session, which a daemon leaves. */
export function newMark(): string {
  return `${processInProc(String(Deno.pid)).session}-${crypto.randomUUID()}`;
}

/** A program that has no session of its own, and the processes that it has started. */
export class Descendants extends ProcessTree {
  /** All that were found so far, because a process loses its parent when that ends. */
  readonly #known: Set<number>;
  readonly #mark: string;

  constructor(root: number, mark: string) {
    super(root);
    this.#mark = mark;
    this.#known = new Set([root]);
  }

  override async signal(name: Deno.Signal | 0): Promise<Delivery> {
    const all = Deno.build.os === "linux" ? processesInProc() : undefined;
    for (const { pid, session } of all ?? []) {
      if (session !== parseInt(this.#mark)) continue;
      const variables = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${pid}/environ`));
      if (variables?.includes(`${MARK_VARIABLE}=${this.#mark}`)) this.#known.add(pid);
    }
    for (const parent of this.#known) {
      const children = all?.filter((one) => one.parent === parent).map(({ pid }) => pid);
      for (const pid of children ?? await pgrep("-P", parent)) this.#known.add(pid);
    }
    for (const { pid, hasEnded } of all ?? []) if (hasEnded) this.#known.delete(pid);
    const results = [...this.#known]
      .map((pid) => ({ pid, result: send(pid, name) }));
    for (const { pid, result } of results) if (result === "gone") this.#known.delete(pid);
    return deliveryOf(results);
  }
}

function deliveryOf(results: readonly { pid: number; result: string }[]): Delivery {
  return {
    receivedBy: results.filter(({ result }) => result === "sent").map(({ pid }) => pid),
    refusedBy: results.filter(({ result }) => result === "refused").map(({ pid }) => pid),
  };
}

function send(pid: number, name: Deno.Signal | 0): "sent" | "refused" | "gone" {
  try {
    Deno.kill(pid, name);
    return "sent";
  } catch (error) {
    return error instanceof Deno.errors.PermissionDenied ? "refused" : "gone";
  }
}

async function membersOf(leader: number): Promise<Member[]> {
  if (Deno.build.os === "linux") {
    return processesInProc().filter(({ session }) => session === leader)
      .map(({ pid, group, hasEnded }) => ({ pid, isInGroup: group === leader, hasEnded }));
  }
  const session = await pgrep("-s", leader);
  const group = await pgrep("-g", leader);
  return [...new Set([...session, ...group])]
    .map((pid) => ({ pid, isInGroup: group.includes(pid), hasEnded: false }));
}

type Listed = Record<"pid" | "parent" | "group" | "session" | "foreground", number> & {
  hasEnded: boolean;
};

function processesInProc(): Listed[] {
  const names = tryOrUndefined(() => Array.from(Deno.readDirSync("/proc"), ({ name }) => name));
  return (names ?? []).filter((name) => /^\d+$/.test(name)).map(processInProc);
}

/** A zombie counts as ended, since a container may never reap it. */
function processInProc(name: string): Listed {
  const stat = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${name}/stat`)) ?? "";
  // Parse after the last ")", because the program's name before it may contain anything.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [parent = 0, group = 0, session = 0, , foreground = 0] = fields.slice(1, 6).map(Number);
  const hasEnded = fields[0] === "Z" && Number(fields[17]) <= 1;
  return { pid: Number(name), parent, group, session, foreground, hasEnded };
}

async function pgrep(flag: string, id: number): Promise<number[]> {
  try {
    const { stdout } = await new Deno.Command("pgrep", { args: [flag, String(id)] }).output();
    return new TextDecoder().decode(stdout).split("\n").map(Number).filter((pid) => pid > 1);
  } catch {
    return [];
  }
}

export function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
