/**
 * A program that leads a session of its own, with the processes that it has started. Most are in its
 * process group. Some, as under `timeout`, have made another one, and are found by `pgrep` if that
 * is installed: reading /proc would need all permissions. A daemon leaves the session, and escapes.
 */

const POLL_MS = 20;
/** A process that waits for a disk may outlast SIGKILL, but runs none of its code any more. */
const KILLED_TIMEOUT_MS = 1_000;

export class ProcessFamily {
  readonly #leader: number;

  constructor(leader: number) {
    this.#leader = leader;
  }

  /** Whether any process got it. */
  async signal(name: Deno.Signal | 0): Promise<boolean> {
    const isInGroup = send(-this.#leader, name);
    if (name === 0 && isInGroup) return true;
    // In this order, a process that is created in between does not get the signal twice.
    const session = await pgrep("-s", this.#leader);
    const group = session.length === 0 ? [] : await pgrep("-g", this.#leader);
    const others = session.filter((pid) => !group.includes(pid) && send(pid, name));
    return isInGroup || others.length > 0;
  }

  /** Waits until all have ended, and kills those that remain when `leftMs` returns 0. */
  async endWithin(leftMs: () => number): Promise<void> {
    // By a timer, because looking for the processes can take long on a busy machine.
    let isOver = false;
    const timer = setInterval(() => {
      if (leftMs() > 0) return;
      isOver = true;
      send(-this.#leader, "SIGKILL");
    }, POLL_MS);
    while (!isOver && await this.signal(0)) await pause();
    clearInterval(timer);
    const endsAt = performance.now() + KILLED_TIMEOUT_MS;
    while (isOver && await this.signal("SIGKILL") && performance.now() < endsAt) await pause();
  }
}

function send(pid: number, name: Deno.Signal | 0): boolean {
  try {
    Deno.kill(pid, name);
    return true;
  } catch {
    return false; // It has ended, or belongs to another user.
  }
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
