/** `keva run`: runs a program with keys as its environment variables. */

import { InvalidArgumentError } from "@commander-js/extra-typings";
import { asFolder, usageError } from "../../base/mod.ts";
import { LastingConnection } from "../connect/lasting.ts";
import type { Context } from "../context.ts";
import { QuietExit } from "../error.ts";
import { separatorOption } from "../formats/variable_name.ts";
import { parseKey, parsePrefix } from "../io/key_argument.ts";
import {
  clientCommand,
  parseSeconds,
  repeatableOption,
  timeoutOption,
  waitOption,
} from "../io/options.ts";
import { cannotRunError } from "../programs/cannot_run.ts";
import { KeyEnvironment } from "../programs/key_environment.ts";
import { Registration } from "../programs/registration.ts";
import { Supervisor } from "../programs/supervisor.ts";

const TTL_SECONDS = 15;
const GRACE_SECONDS = 10;

const EPILOGUE = `
Under app/, the key app/PORT becomes PORT, and app/db/url becomes DB_URL. Keys override the
variables that are set already, and later prefixes override earlier ones. Variables that change what
a program runs or trusts, such as PATH, LD_PRELOAD and NODE_OPTIONS, are left out with a warning.

Signals are passed on to COMMAND, unless it gets them from the terminal, and its exit code is that of
keva. Once it has started, it keeps running while the cluster cannot be reached. It is stopped if
keva is killed, or if the cluster refuses the credentials that --restart or --register needs.

Examples:
  keva run shop/ -- ./server
  keva run defaults/ shop/ --restart -- ./server
  keva run --register services/shop/host1=10.0.0.5:8080 -- ./server`;

export function runCommand(context: Context) {
  return clientCommand("run")
    .summary("run a program with keys as its variables")
    .description("Runs COMMAND with the keys under each PREFIX as environment variables.")
    .usage("[options] [prefix...] -- command...")
    .argument("[prefix...]", "a slash is added to a prefix that ends in a letter or digit")
    .option("--restart", "restart COMMAND once for each batch of changes to its variables")
    .option(
      "--grace <time>",
      "the time between SIGTERM and SIGKILL at a restart",
      parseSeconds,
      GRACE_SECONDS,
    )
    .addOption(repeatableOption("--allow <name>", "let a key set this variable, such as PATH"))
    .option("--uppercase", "put all names in upper case, so that app/port becomes PORT")
    .addOption(separatorOption())
    .option("--register <key=value>", "hold this key on a lease while COMMAND runs", registered)
    .option(
      "--ttl <time>",
      "the registered key stays this long after its machine has failed",
      ttlFrom,
      TTL_SECONDS,
    )
    .addOption(waitOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (words, options) => {
      const dashes = context.args.indexOf("--");
      const command = dashes === -1 ? [] : context.args.slice(dashes + 1);
      const prefixes = words.slice(0, words.length - command.length)
        .map((text) => asFolder(parsePrefix(text, {})));
      const { register, restart = false } = options;
      if (!command[0]) {
        throw usageError(
          'write -- before the command, as in "keva run app/ -- ./server"; "keva serve" runs a node',
        );
      }
      if (prefixes.length === 0 && (restart || !register)) {
        throw usageError("name the prefix of the program's keys before --");
      }
      const own = register && { key: parseKey(register.key, {}), value: register.value };
      if (!context.findProgram(command)) {
        throw cannotRunError(command, { isMissing: true, reason: "" });
      }
      const connection = await LastingConnection.open(context, { ...options, trustsValues: true });
      const { client } = connection;
      const allow = options.allow.flatMap((names) => names.split(","));
      const exitCode = await new Supervisor(context, {
        command,
        connection,
        environment: new KeyEnvironment(context, {
          client,
          prefixes,
          ownKey: own?.key,
          allow,
          uppercase: options.uppercase,
          separator: options.separator,
        }),
        registration: own &&
          new Registration(context, { client, ...own, ttlMs: options.ttl * 1000 }),
        restarts: restart,
        graceMs: options.grace * 1000,
      }).run();
      if (exitCode !== 0) throw new QuietExit(exitCode);
    });
}

function registered(text: string, previous: unknown): { key: string; value: string } {
  if (previous !== undefined) throw new InvalidArgumentError("Only one key can be registered.");
  const at = text.indexOf("=");
  if (at > 0) return { key: text.slice(0, at), value: text.slice(at + 1) };
  throw new InvalidArgumentError("It must be KEY=VALUE, as in services/shop/host1=10.0.0.5:8080.");
}

function ttlFrom(text: string): number {
  const seconds = parseSeconds(text);
  if (seconds >= 1) return seconds;
  throw new InvalidArgumentError("It must be at least 1 second.");
}
