/** `keva run`: runs a program with keys as its environment variables. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { bytesEqual, usageError } from "../../../base/mod.ts";
import { asFolder } from "../../../model/mod.ts";
import { LastingConnection } from "../connect/lasting.ts";
import type { Context } from "../context.ts";
import { QuietExit } from "../../common/mod.ts";
import { separatorOption } from "../io/format_options.ts";
import { parseKey, parsePrefix } from "../io/key_argument.ts";
import {
  clientCommand,
  parseSecondOrMore,
  parseSeconds,
  parseSecondsOrZero,
  repeatableOption,
  timeoutOption,
  waitOption,
} from "../io/options.ts";
import { partialOption } from "../io/partial.ts";
import { allKeysOption, checkPrefixGiven } from "../io/prefix_reach.ts";
import {
  cannotRunError,
  KeyEnvironment,
  readiness,
  Registration,
  restartAtOnce,
  RestartGroup,
  RestartsInTurn,
  Supervisor,
} from "../../programs/mod.ts";
import { programAppOf } from "../connect/program_app.ts";

const TTL_SECONDS = 15;
const GRACE_SECONDS = 10;
const READY_SECONDS = 60;
const SETTLE_SECONDS = 5;

const EPILOGUE = `
Under app/, the key app/PORT becomes PORT, and app/db/url becomes DB_URL. Keys override the
variables that are set already, and later prefixes override earlier ones. COMMAND gets all keys, or
is not started, and each prefix needs a key. Variables that change what a program runs or trusts,
such as PATH, LD_PRELOAD and NODE_OPTIONS, need --allow.

Signals are passed on to COMMAND, except those that its terminal sends, such as Ctrl-C. When COMMAND
has ended, or --grace after its SIGTERM, its other processes get SIGTERM. Keva ends in the way that
COMMAND does. Once started, COMMAND keeps running while the cluster cannot be reached. It is stopped
if keva is killed, or if the cluster refuses the credentials that --restart or --register needs.

With --one-at-a-time, instances restart in turn. If one fails, the others keep their variables until
it works again. The token must be allowed to read, watch and write under NAME/.

Examples:
  keva run shop/ -- ./server
  keva run defaults/ shop/ --restart -- ./server
  keva run shop/ --one-at-a-time restarts/shop --ready 'curl -sfm 5 localhost:$PORT' -- ./server
  keva run --register services/shop/host1=10.0.0.5:8080 -- ./server`;

export function runCommand(context: Context) {
  return clientCommand("run")
    .summary("run a program with keys as its variables")
    .description("Runs COMMAND with the keys under each PREFIX as environment variables.")
    .usage("[options] [prefix...] -- command...")
    .argument("[prefix...]", "a slash is added to a prefix that ends in a letter or digit")
    .addOption(allKeysOption())
    .addOption(partialOption())
    .addOption(repeatableOption("--optional <prefix>", "one of the prefixes, which may be empty"))
    .option("--restart", "restart COMMAND once for each batch of changes to its variables")
    .option("--one-at-a-time <name>", "like --restart, but in turn with the instances of this name")
    .option("--ready <line>", "a shell command that succeeds once COMMAND is ready")
    .option(
      "--ready-within <time>",
      "COMMAND has failed if --ready takes longer",
      parseSeconds,
      READY_SECONDS,
    )
    .option(
      "--settle <time>",
      "COMMAND must then run this long before the next instance restarts",
      parseSecondsOrZero,
      SETTLE_SECONDS,
    )
    .option(
      "--grace <time>",
      "how long COMMAND has after SIGTERM before its other processes get that too, and the time until SIGKILL",
      parseSeconds,
      GRACE_SECONDS,
    )
    .addOption(repeatableOption("--allow <name>", "let a key set this variable, such as PATH"))
    .option("--uppercase", "put all names in upper case, so that app/port becomes PORT")
    .addOption(separatorOption())
    .addOption(
      new Option("--dotnet", "name variables as .NET reads them, with one for each item of a list")
        .conflicts("separator"),
    )
    .option("--register <key=value>", "hold this key on a lease while COMMAND runs", registered)
    .option(
      "--ttl <time>",
      "the registered key and the turn stay this long after their machine has failed",
      parseSecondOrMore,
      TTL_SECONDS,
    )
    .addOption(waitOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (words, options, parsed) => {
      const dashes = context.args.indexOf("--");
      const command = dashes === -1 ? [] : context.args.slice(dashes + 1);
      const prefixes = words.slice(0, words.length - command.length).map(folderOf);
      const optional = options.optional.map(folderOf);
      for (const prefix of prefixes) checkPrefixGiven(prefix, options);
      const { register, oneAtATime, restart = oneAtATime !== undefined } = options;
      if (!command[0]) {
        throw usageError(
          'write -- before the command, as in "keva run app/ -- ./server"; "keva serve" runs a node',
        );
      }
      if (prefixes.length === 0 && (restart || !register)) {
        throw usageError("name the prefix of the program's keys before --");
      }
      if (!optional.every((one) => prefixes.some((prefix) => bytesEqual(one, prefix)))) {
        throw usageError(
          "--optional repeats one of the prefixes, as in: keva run app/ host1/ --optional host1/",
        );
      }
      const isGiven = (name: string) => parsed.getOptionValueSource(name) === "cli";
      if (oneAtATime === undefined && ["ready", "readyWithin", "settle"].some(isGiven)) {
        throw usageError("--ready, --ready-within and --settle need --one-at-a-time");
      }
      if (isGiven("readyWithin") && !options.ready) {
        throw usageError("give --ready a command that succeeds once the program is ready");
      }
      if (oneAtATime?.startsWith("--")) {
        throw usageError("give --one-at-a-time a name, such as restarts/shop");
      }
      const folder = oneAtATime && folderOf(oneAtATime);
      const own = register && { key: parseKey(register.key, {}), value: register.value };
      if (!context.findProgram(command)) {
        throw cannotRunError(command, { isMissing: true, reason: "" });
      }
      const connection = await LastingConnection.open(context, { ...options, trustsValues: true });
      const { client } = connection;
      const app = programAppOf(context, options);
      const allow = options.allow.flatMap((names) => names.split(","));
      const [ttlMs, graceMs] = [options.ttl * 1000, options.grace * 1000];
      const group = folder
        ? new RestartGroup(app, { client, prefixes, folder, ttlMs, registeredKey: own?.key })
        : undefined;
      const isOwn = (key: Uint8Array) =>
        Boolean(own && bytesEqual(key, own.key) || group?.owns(key));
      const environment = new KeyEnvironment(app, {
        ...options,
        client,
        prefixes,
        optional,
        isOwn,
        allow,
      });
      const registration = own && new Registration(app, { client, ...own, ttlMs });
      const check = readiness(app, options);
      const supervisor = new Supervisor(app, { ...options, command, registration, graceMs });
      const ending = await supervisor.run(async (signal) => {
        const first = await connection.whenAvailable(signal, async () => {
          const reading = await environment.read(signal);
          if (restart) await environment.checkWatchable(signal);
          await group?.checkAccess(signal);
          await (group ? registration?.checkAccess(signal) : registration?.begin(signal));
          return reading;
        });
        const parts = { supervisor, environment, registration, check, first, signal };
        if (group) return await new RestartsInTurn(app, { ...parts, group }).run();
        if (restart) return await restartAtOnce(app, parts);
        if (!registration) await connection.close();
        await supervisor.start(first.variables);
      });
      if (ending.exitCode !== 0) throw new QuietExit(ending.exitCode, ending.signal);
    });
}

function folderOf(text: string): Uint8Array {
  return asFolder(parsePrefix(text, {}));
}

function registered(text: string, previous: unknown): { key: string; value: string } {
  if (previous !== undefined) throw new InvalidArgumentError("Only one key can be registered.");
  const at = text.indexOf("=");
  if (at > 0 && at < text.length - 1) return { key: text.slice(0, at), value: text.slice(at + 1) };
  throw new InvalidArgumentError("It must be KEY=VALUE, as in services/shop/host1=10.0.0.5:8080.");
}
