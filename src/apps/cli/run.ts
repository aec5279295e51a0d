/** Finds the command for the arguments, runs it and returns the exit code. */

import { Command, CommanderError } from "@commander-js/extra-typings";
import { closest, distance } from "fastest-levenshtein";
import {
  cleanVariables,
  type CommandError,
  EXIT_FAILED,
  EXIT_USAGE,
  printableText,
  usageError,
} from "../../base/mod.ts";
import { inheritFlags } from "./connect/inherited_flags.ts";
import type { Context } from "./context.ts";
import { formatUsageError, withoutPrivateKeys } from "./error.ts";
import { describeError, QuietExit } from "../common/mod.ts";
import { ALIASES } from "./io/aliases.ts";
import { refuseSecondValues } from "./io/unset_values.ts";

type Make = (context: Context) => unknown;
type Loaders = Readonly<Record<string, () => Promise<Make>>>;

/**
 * The commands by task, in the order of the help. Each is loaded only when it is used, so that
 * commands start quickly.
 */
const GROUPS: Readonly<Record<string, Loaders>> = {
  "Get started:": {
    dev: async () => (await import("./commands/dev/command.ts")).devCommand,
    init: async () => (await import("./commands/init.ts")).initCommand,
    join: async () => (await import("./commands/join.ts")).joinCommand,
    login: async () => (await import("./commands/login.ts")).loginCommand,
    profile: async () => (await import("./commands/profile.ts")).profileCommand,
    shell: async () => {
      const { shellCommand } = await import("./commands/shell/command.ts");
      return (context) => shellCommand(context, run);
    },
  },
  "Read and write:": {
    get: async () => (await import("./commands/get.ts")).getCommand,
    put: async () => (await import("./commands/put.ts")).putCommand,
    delete: async () => (await import("./commands/delete.ts")).deleteCommand,
    list: async () => (await import("./commands/list.ts")).listCommand,
    txn: async () => (await import("./commands/txn.ts")).txnCommand,
    watch: async () => (await import("./commands/watch.ts")).watchCommand,
  },
  "Undo a mistake:": {
    history: async () => (await import("./commands/history.ts")).historyCommand,
    diff: async () => (await import("./commands/diff.ts")).diffCommand,
    revert: async () => (await import("./commands/revert.ts")).revertCommand,
  },
  "Configure programs:": {
    import: async () => (await import("./commands/import/command.ts")).importCommand,
    export: async () => (await import("./commands/export.ts")).exportCommand,
    edit: async () => (await import("./commands/edit.ts")).editCommand,
    run: async () => (await import("./commands/run.ts")).runCommand,
  },
  "Coordinate programs:": {
    lease: async () => (await import("./commands/lease.ts")).leaseCommand,
    lock: async () => (await import("./commands/lock.ts")).lockCommand,
    elect: async () => (await import("./commands/elect.ts")).electCommand,
  },
  "Run nodes:": {
    serve: async () => (await import("./commands/serve.ts")).serveCommand,
    replica: async () => (await import("./commands/replica.ts")).replicaCommand,
    "check-config": async () => (await import("./commands/check_config.ts")).checkConfigCommand,
  },
  "Check and maintain a cluster:": {
    status: async () => (await import("./commands/status.ts")).statusCommand,
    doctor: async () => (await import("./commands/doctor.ts")).doctorCommand,
    usage: async () => (await import("./commands/usage.ts")).usageCommand,
    ui: async () => (await import("./commands/ui.ts")).uiCommand,
    member: async () => (await import("./commands/member.ts")).memberCommand,
    drain: async () => (await import("./commands/drain.ts")).drainCommand,
    upgrade: async () => (await import("./commands/upgrade.ts")).upgradeCommand,
    clock: async () => (await import("./commands/clock.ts")).clockCommand,
    "erase-history": async () => (await import("./commands/erase_history.ts")).eraseHistoryCommand,
    inspect: async () => (await import("./commands/inspect.ts")).inspectCommand,
  },
  "Back up and restore:": {
    backup: async () => (await import("./commands/backup.ts")).backupCommand,
    restore: async () => (await import("./commands/restore.ts")).restoreCommand,
    recover: async () => (await import("./commands/recover.ts")).recoverCommand,
    "backup-etcd": async () => (await import("./commands/backup_etcd.ts")).backupEtcdCommand,
    "restore-etcd": async () => (await import("./commands/restore_etcd.ts")).restoreEtcdCommand,
  },
  "Control access:": {
    token: async () => (await import("./commands/token/command.ts")).tokenCommand,
    policy: async () => (await import("./commands/policy.ts")).policyCommand,
    quota: async () => (await import("./commands/quota.ts")).quotaCommand,
    ca: async () => (await import("./commands/ca.ts")).caCommand,
    keys: async () => (await import("./commands/keys.ts")).keysCommand,
    keygen: async () => (await import("./commands/keygen.ts")).keygenCommand,
  },
  "Get help:": {
    completion: async () => {
      const { completionCommand } = await import("./commands/completion.ts");
      return (context) =>
        completionCommand(
          context,
          (first) =>
            buildCommandLineParser(context, Object.hasOwn(COMMANDS, first) ? first : "help"),
        );
    },
  },
};

const COMMANDS: Loaders = Object.assign({}, ...Object.values(GROUPS));

/** Commands of etcd, Consul and Redis, with the similar one here. The longest match applies. */
const OTHER_COMMANDS: Readonly<Record<string, string>> = {
  "undo": "keva revert",
  "rollback": "keva revert",
  "members": "keva member list",
  "force-leave": "keva member remove",
  "endpoint": "keva status",
  "cluster": "keva status",
  "info": "keva status",
  "health": "keva status",
  "ping": "keva status",
  "operator raft": "keva status",
  "move-leader": "keva drain",
  "leave": "keva drain",
  "snapshot": "keva backup",
  "snapshot restore": "keva restore",
  "snapshot status": "keva backup verify",
  "migrate": "keva backup-etcd",
  "dump": "keva export",
  "save": "keva backup",
  "bgsave": "keva backup",
  "load": "keva import",
  "kv": "keva get",
  "kv get": "keva get",
  "kv put": "keva put",
  "kv delete": "keva delete",
  "kv export": "keva export",
  "kv import": "keva import",
  "session": "keva lease",
  "setex": "keva put --ttl",
  "expire": "keva put --ttl",
  "setnx": "keva put --if-revision 0",
  "cas": "keva put --if-revision",
  "mget": "keva txn",
  "mset": "keva txn",
  "multi": "keva txn",
  "exists": "keva get",
  "cat": "keva get",
  "scan": "keva list",
  "unlink": "keva delete",
  "remove": "keva delete",
  "unset": "keva delete",
  "subscribe": "keva watch",
  "psubscribe": "keva watch",
  "monitor": "keva watch",
  "agent": "keva serve",
  "server": "keva serve",
  "start": "keva serve",
  "exec": "keva run",
  "env": "keva run",
  "register": "keva run --register",
  "services": "keva run --register",
  "validate": "keva check-config",
  "cert": "keva ca",
  "tls": "keva ca",
  "keyring": "keva keys",
  "user": "keva token",
  "auth": "keva token",
  "logout": "keva profile remove",
  "context": "keva profile",
  "role": "keva policy",
  "acl": "keva policy",
  "acl token": "keva token",
  "acl policy": "keva policy",
  "repl": "keva shell",
  "cli": "keva shell",
};

const CLIENT_OPTION =
  /^(-[ew]|--(endpoints|profile|working-directory|token|token-file|cacert|cert|key|timeout))(=|$)/;
/** Options of `serve`, which may follow `-w` without a command, and whose value may look like one. */
const SERVE_OPTION = /^(-[ci]|--(config-file|node-identity|seed))$/;

const VERSION_WORDS = ["--version", "-V", "-v", "version"];

const EPILOGUE = `
Examples:
  keva dev                              a cluster of three nodes on this machine
  keva init                             the first node of a secure cluster
  keva put greeting hello               store a value
  keva get greeting                     print it
  keva status                           show the state of the cluster
  keva import .env --prefix shop/       store the configuration of a program
  keva run shop/ -- ./server            run the program with it

"keva COMMAND --help" explains a command. Aliases: "set" for put, "ls" for list, "rm" and "del"
for delete. Exit codes: 0 success, 1 failure, 2 wrong usage.`;

/** Runs the command that the arguments name. Never throws. */
export async function run(given: Context): Promise<number> {
  const finishing: (() => Promise<void>)[] = [];
  const env = cleanVariables(given.env);
  const { emptyVariables = Object.keys(given.env).filter((name) => !(name in env)) } = given;
  const context = { ...given, env, emptyVariables, finishing };
  try {
    const args = withCommand(context.args);
    if (VERSION_WORDS.includes(args[0] ?? "")) {
      context.stdout.write(`${context.version}\n`);
      return 0;
    }
    const program = await buildCommandLineParser(context, args[0]);
    if (args.length === 0) program.help({ error: true });
    try {
      await program.parseAsync(args, { from: "user" });
    } finally {
      await Promise.all(finishing.map((finish) => finish()));
    }
    return 0;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : EXIT_USAGE;
    if (error instanceof QuietExit) {
      if (error.signal) context.endBySignal?.(error.signal);
      return error.exitCode;
    }
    const { text, exitCode } = describeError(error, isTraceEnabled(context));
    context.stderr.write(
      `keva: ${withoutPrivateKeys(text).replaceAll("\n", "\nkeva: ")}\n`,
      "error",
    );
    return exitCode;
  }
}

/** Whether the command that the arguments name may run a node in this process. */
export function commandMayStartNode(args: readonly string[]): boolean {
  return ["serve", "init", "join", "replica"].includes(withCommand(args)[0] ?? "");
}

/** Whether the command that the arguments name needs the permission to start other programs. */
export function needsSubprocessPermission(args: readonly string[]): boolean {
  const [name = "", ...rest] = withCommand(args);
  if (name === "ui") return !rest.includes("--no-open");
  if (name === "watch") return rest.includes("--");
  return ["dev", "lock", "elect", "run", "edit"].includes(name);
}

/** Reports an uncaught exception in the same way as {@link run}, and ends the process. */
export function reportCrash(context: Context, error: unknown): never {
  context.stderr.write(`keva: ${describeError(error, isTraceEnabled(context)).text}\n`, "error");
  return context.exit(EXIT_FAILED);
}

function isTraceEnabled(context: Context): boolean {
  return context.env["KEVA_TRACE"] === "1";
}

/**
 * Replaces an alias by the name of the command. Options without a command belong to `serve`, as in
 * `keva --config-file …`.
 */
function withCommand(given: readonly string[]): string[] {
  const args = commandFirst(given);
  const [first] = args;
  const isOption = first?.startsWith("-") && !["-h", "--help", ...VERSION_WORDS].includes(first);
  if (isOption) return ["serve", ...args];
  const at = first === "help" ? 1 : 0;
  return args.map((arg, i) =>
    i === at && Object.hasOwn(ALIASES, arg) ? ALIASES[arg] as string : arg
  );
}

/** Moves connection options behind the command's name. As with etcdctl, they may precede it. */
function commandFirst(args: readonly string[]): readonly string[] {
  if (!CLIENT_OPTION.test(args[0] ?? "")) return args;
  const at = args.findIndex((arg, i) =>
    (Object.hasOwn(COMMANDS, arg) || Object.hasOwn(ALIASES, arg)) &&
    !SERVE_OPTION.test(args[i - 1] ?? "") &&
    (args[i - 1]?.includes("=") || !CLIENT_OPTION.test(args[i - 1] ?? ""))
  );
  if (at === -1) return args;
  const [options, command] = [args.slice(0, at), args.slice(at)];
  const end = command.indexOf("--");
  return command.toSpliced(end === -1 ? command.length : end, 0, ...options);
}

/** Builds the parser with only the named command, or with all for the help and `keva shell`. */
export async function buildCommandLineParser(context: Context, name = "help"): Promise<Command> {
  const program = new Command("keva")
    .description("A distributed key-value store: linearizable, durable, one binary.")
    .version(context.version, "-V, --version", "print the version")
    // Otherwise -V counts after a command too, so a value such as -Vq8x would print the version.
    .enablePositionalOptions()
    .usage("COMMAND [options]")
    .addHelpText("after", EPILOGUE)
    .hook("preAction", (_, command) => inheritFlags(context, command));
  const isKnown = Object.hasOwn(COMMANDS, name);
  if (!isKnown && name !== "help" && !name.startsWith("-")) throw unknownCommand(context.args);
  const isAlone = isKnown && name !== "shell";
  for (const [heading, loaders] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const [each, load] of Object.entries(loaders)) {
      if (!isAlone || each === name) program.addCommand((await load())(context) as Command);
    }
  }
  program.helpCommand("help [command]", "print help for a command");
  forAll(program, (command) => setUp(command, context));
  return program;
}

function unknownCommand(words: readonly string[]): CommandError {
  const [first = ""] = words;
  const suggestion = similarCommand(words) ?? similarName(first);
  const hint = suggestion === undefined ? "" : `; did you mean "${suggestion}"?`;
  return usageError(
    `unknown command '${printableText(first.slice(0, 64))}'${hint}\n` +
      'Run "keva --help" to see all commands.',
  );
}

function similarCommand(words: readonly string[]): string | undefined {
  for (const count of [2, 1]) {
    const beginning = words.slice(0, count).join(" ").toLowerCase();
    if (Object.hasOwn(OTHER_COMMANDS, beginning)) return OTHER_COMMANDS[beginning];
  }
  return undefined;
}

function similarName(given: string): string | undefined {
  const word = given.slice(0, 64).toLowerCase();
  const best = closest(word, [
    ...Object.keys(COMMANDS),
    ...Object.keys(ALIASES),
    "help",
    "version",
  ]);
  const changes = distance(word, best);
  const isClose = changes < word.length && changes <= Math.max(2, Math.floor(word.length / 3));
  return isClose ? `keva ${best}` : undefined;
}

function forAll(command: Command, visit: (command: Command) => void): void {
  visit(command);
  for (const child of command.commands) forAll(child as Command, visit);
}

/** Makes Commander throw instead of exiting, and sends its output to the context. */
function setUp(command: Command, context: Context): void {
  refuseSecondValues(command);
  command.helpOption("-h, --help", "print help").exitOverride().configureOutput({
    writeOut: (text) => context.stdout.write(text),
    writeErr: (text) => context.stderr.write(text, "error"),
    outputError: (text, write) => write(formatUsageError(text, command, context.args)),
    getOutHelpWidth: () => 100,
    getErrHelpWidth: () => 100,
    getOutHasColors: () => context.stdout.colour,
    getErrHasColors: () => context.stderr.colour,
  }).showHelpAfterError(`Run "${fullName(command)} --help" to see how it is used.`);
}

function fullName(command: Command): string {
  const parent = command.parent as Command | null;
  return parent === null ? command.name() : `${fullName(parent)} ${command.name()}`;
}
