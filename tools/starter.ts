/**
 * Notices when the command that started this process has ended, usually `npm start`.
 *
 * `npm start` runs npm, a shell, a script and deno task. A signal to npm ends only the first of them,
 * and the cluster would continue in the background.
 */

const POLL_MS = 500;

/** The limit for the number of parent processes. Enough to find npm. */
const CHAIN_MAX = 16;

interface Ancestor {
  pid: number;
  parent: number;
  command: string;
}

const STARTER = /^np[mx] |\bdeno task /;

/** Resolves when a process between the starter and this one has ended. Never without a starter. */
export async function whenStarterIsGone(): Promise<void> {
  const chain = await chainToStarter();
  if (chain === "") return await new Promise(() => {});
  do {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  } while (await chainToStarter() === chain);
}

/** The processes from this one's parent up to the topmost starter, or "" if there is none. */
async function chainToStarter(): Promise<string> {
  const pids: number[] = [];
  let chain = "";
  let ancestor = await ancestorOf(Deno.ppid);
  while (ancestor !== undefined && pids.length < CHAIN_MAX) {
    pids.push(ancestor.pid);
    if (STARTER.test(ancestor.command)) chain = pids.join(" ");
    ancestor = await ancestorOf(ancestor.parent);
  }
  return chain;
}

async function ancestorOf(pid: number): Promise<Ancestor | undefined> {
  try {
    return Deno.build.os === "linux" ? await fromProc(pid) : await fromPs(pid);
  } catch {
    return undefined; // It has ended meanwhile.
  }
}

/** Reads /proc, because small Linux images may not have `ps`. */
async function fromProc(pid: number): Promise<Ancestor> {
  const stat = await Deno.readTextFile(`/proc/${pid}/stat`);
  const [, , parent] = stat.slice(stat.lastIndexOf(")")).split(" "); // The name may contain spaces.
  const command = (await Deno.readTextFile(`/proc/${pid}/cmdline`)).replaceAll("\0", " ");
  return { pid, parent: Number(parent), command };
}

async function fromPs(pid: number): Promise<Ancestor> {
  const ps = new Deno.Command("ps", { args: ["-o", "ppid=,command=", "-p", String(pid)] });
  const line = new TextDecoder().decode((await ps.output()).stdout).trim();
  const [parent = "", ...command] = line.split(/\s+/);
  return { pid, parent: Number(parent), command: command.join(" ") };
}
