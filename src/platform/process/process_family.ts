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

/** Whether any process got a signal, and the running ones that refused it. */
type Delivery = { readonly isReceived: boolean; readonly refusedBy: readonly number[] };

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
      return { isReceived: group === "sent", refusedBy: group === "refused" ? [this.#leader] : [] };
    }
    const results = members.filter(({ hasEnded }) => !hasEnded)
      .map(({ pid, isInGroup }) => ({ pid, result: send(pid, isInGroup ? 0 : name) }));
    return {
      isReceived: results.some(({ result }) => result === "sent"),
      refusedBy: results.filter(({ result }) => result === "refused").map(({ pid }) => pid),
    };
  }

  /** Sends SIGTERM and waits for the end of all processes, with SIGKILL once `leftMs` returns 0. */
  async terminate(leftMs: () => number): Promise<void> {
    await Promise.all([this.signal("SIGTERM"), this.endWithin(leftMs)]);
  }

  /** Waits until all processes have ended, and sends SIGKILL once `leftMs` returns 0. */
  async endWithin(leftMs: () => number): Promise<void> {
    // A timer sends SIGKILL, because looking for the processes can take long on a busy machine.
    let isOver = false;
    const timer = setInterval(() => {
      if (leftMs() > 0) return;
      isOver = true;
      send(-this.#leader, "SIGKILL");
    }, POLL_MS);
    while (!isOver && await this.#isRunning()) await pause();
    clearInterval(timer);
    const endsAt = performance.now() + KILLED_TIMEOUT_MS;
    while ((await this.signal("SIGKILL")).isReceived && performance.now() < endsAt) await pause();
  }

  async #isRunning(): Promise<boolean> {
    const { isReceived, refusedBy } = await this.signal(0);
    return isReceived || refusedBy.length > 0;
  }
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
  if (Deno.build.os === "linux") return membersInProc(leader);
  const session = await pgrep("-s", leader);
  const group = await pgrep("-g", leader);
  return [...new Set([...session, ...group])]
    .map((pid) => ({ pid, isInGroup: group.includes(pid), hasEnded: false }));
}

/** Lists a session's processes. Zombies count as ended, since a container may never reap them. */
function membersInProc(leader: number): Member[] {
  const members: Member[] = [];
  for (const { name } of tryOrUndefined(() => [...Deno.readDirSync("/proc")]) ?? []) {
    if (!/^\d+$/.test(name)) continue;
    const stat = tryOrUndefined(() => Deno.readTextFileSync(`/proc/${name}/stat`)) ?? "";
    // Parse after the last ")", because the program's name before it may contain anything.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const [state, group, session, threads] = [fields[0], fields[2], fields[3], fields[17]];
    if (Number(session) !== leader) continue;
    const hasEnded = state === "Z" && Number(threads) <= 1;
    members.push({ pid: Number(name), isInGroup: Number(group) === leader, hasEnded });
  }
  return members;
}

async function pgrep(flag: string, id: number): Promise<number[]> {
  try {
    const { stdout } = await new Deno.Command("pgrep", { args: [flag, String(id)] }).output();
    return new TextDecoder().decode(stdout).split("\n").map(Number).filter((pid) => pid > 1);
  } catch {
    return [];
  }
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
