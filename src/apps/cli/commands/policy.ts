/** `keva policy`: shows, changes and tests the rules of access control. */

import { Argument, Command } from "@commander-js/extra-typings";
import { parseRule, roleSubject, type Rule } from "../../../model/access/mod.ts";
import { CommandError, latin1Bytes, printableText, usageError } from "../../../base/mod.ts";
import type {
  KevaClient,
  PolicyChange,
  PolicyRule,
  PolicyVerdict,
  PolicyView,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { keyBase64Option, keyHexOption, parseKey } from "../io/key_argument.ts";
import { reportUnconfirmedNodes } from "../io/messages.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { checkPrefixReach, rawPrefixOption } from "../io/prefix_reach.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
A rule is one line in the format of Casbin:

  p, SUBJECT, PREFIX, ACTION          allows ACTION on keys that begin with PREFIX
  p, SUBJECT, PREFIX, ACTION, deny    denies it, even if other rules allow it
  p, SUBJECT, KEY, ACTION, exact      allows it for one key
  g, NAME, role:ROLE                  gives NAME a role

SUBJECT is the name of a token or client certificate, or a role as role:ROLE. A token gets roles
by "keva token create --role" or by a rule. ACTION is read, write, watch, inspect (see the state
of the cluster) or admin (change tokens, keys and the policy); consume means read and watch,
produce means write. PREFIX is written as in a URL (%2C is a comma). * means every key; use it for
inspect and admin too. In a name, write %2C for a comma, %22 for a quote and %25 for a percent sign.

Everything that no rule allows is refused, unless a node needs no credentials. The operator token of
a node is always allowed to do everything: see "keva token create --help".`;

const ADD_EPILOGUE = `
The prefix of a rule that allows must end with a slash, so that app does not reach apple/. For
one key, add ", exact" to the rule.

When the command has ended, all reachable nodes apply the rule. It lists the nodes that have not
confirmed it.

Examples:
  keva policy add "p, ci, app/, write"
  keva policy add "p, role:readers, *, read"
  keva policy add "g, ann, role:readers"`;

const LIST_EPILOGUE = `
Rules of the cluster are the same on all nodes. Rules from files are those of the node that
answers. The exit code is 1 if that node cannot read its current files.

Examples:
  keva policy list
  keva policy list --endpoints host2:3801`;

const TEST_EPILOGUE = `
The exit code is 1 if the action is refused. It is allowed if a request with any valid token,
certificate or invitation of the name would be; if they differ, each is shown.

Examples:
  keva policy test ci write app/config
  keva policy test ann admin --role operations`;

const FORCE = "do it even if you lose the permission admin by it";
const ACTIONS = ["read", "write", "watch", "inspect", "admin"] as const;

export function policyCommand(context: Context) {
  return new Command("policy")
    .summary("show, change or test who may do what")
    .description("Shows, changes and tests the rules that decide who may do what.")
    .addHelpText("after", EPILOGUE)
    .addCommand(listCommand(context))
    .addCommand(addCommand(context))
    .addCommand(removeCommand(context))
    .addCommand(testCommand(context));
}

function listCommand(context: Context) {
  return clientCommand("list")
    .summary("show all rules")
    .description("Shows all rules, and the source of each.")
    .option("--json", "print them as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", LIST_EPILOGUE)
    .action(async (options) => {
      const client = await connect(context, options);
      const view = await client.policy();
      context.stdout.write(options.json ? JSON.stringify(view) + "\n" : describe(view));
      if (view.trouble === null) return;
      throw new CommandError(
        `${printableText(view.node)} still uses the earlier content of its policy files: ${
          view.trouble.split("\n").map(printableText).join("\n")
        }`,
      );
    });
}

function addCommand(context: Context) {
  return clientCommand("add")
    .summary("add a rule to the cluster")
    .description("Adds a rule that the cluster stores.")
    .argument("<rule>", 'for example "p, ci, app/, write"; see "keva policy --help"')
    .addOption(rawPrefixOption())
    .option("--force", `${FORCE}, or it denies an unknown name or role`)
    .addOption(timeoutOption())
    .addHelpText("after", ADD_EPILOGUE)
    .action(async (rule, options) => {
      const parsed = parseRule(rule);
      if (parsed.ok && parsed.value.kind === "permission") {
        const { prefix, effect, isExact } = parsed.value;
        if (effect === "allow" && !isExact && prefix !== "") {
          checkPrefixReach(latin1Bytes(prefix), options);
        }
      }
      const keepAdmin = options.force !== true;
      const client = await connect(context, options);
      if (parsed.ok && !options.force) await checkSomebodyIsDenied(client, parsed.value);
      printChange(context, "added", await client.addPolicy(rule, { keepAdmin }));
    });
}

function removeCommand(context: Context) {
  return clientCommand("remove")
    .summary("remove a rule from the cluster")
    .description("Removes a rule that the cluster stores. Rules in files do not change.")
    .addArgument(
      withCompletionKind("rule", new Argument("<rule>", 'the rule as "keva policy list" shows it')),
    )
    .option("--force", FORCE)
    .addOption(timeoutOption())
    .action(async (rule, options) => {
      const client = await connect(context, options);
      const keepAdmin = options.force !== true;
      printChange(context, "removed", await client.removePolicy(rule, { keepAdmin }));
    });
}

function testCommand(context: Context) {
  return clientCommand("test")
    .summary("check whether an action is allowed, and why")
    .description("Shows whether the policy allows an action, and which rule decides.")
    .addArgument(
      withCompletionKind(
        "token",
        new Argument("<name>", "the name of a token or client certificate"),
      ),
    )
    .addArgument(new Argument("<action>", "the action").choices(ACTIONS))
    .argument("[key]", "the key; not for inspect and admin")
    .option(
      "--role <role>",
      "a role in addition to those of the token; may be repeated",
      (role: string, all: string[]) => [...all, role],
      [] as string[],
    )
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .option("--json", "print the answer as JSON")
    .addOption(timeoutOption())
    .addHelpText("after", TEST_EPILOGUE)
    .action(async (name, action, keyText, options) => {
      const isAboutKey = action !== "inspect" && action !== "admin";
      if (isAboutKey !== (keyText !== undefined)) {
        throw usageError(isAboutKey ? `${action} needs a key` : `${action} does not take a key`);
      }
      const key = keyText === undefined ? {} : { key: parseKey(keyText, options) };
      const question = { name, action, roles: options.role, ...key };
      const client = await connect(context, options);
      const verdict = await client.testPolicy(question);
      if (options.json) context.stdout.write(JSON.stringify(verdict) + "\n");
      else if (verdict.allowed) context.stdout.write(`allowed: ${reason(verdict)}\n`);
      if (!verdict.allowed) throw new CommandError(`refused: ${reason(verdict)}`);
    });
}

/** A rule may come before its subject. But one that denies goes unnoticed if that is misspelled. */
async function checkSomebodyIsDenied(client: KevaClient, rule: Rule): Promise<void> {
  if (rule.kind === "role" || rule.effect === "allow") return;
  const { subject } = rule;
  const isInRule = (await client.policy()).rules.some((other) =>
    other.rule.split(", ").slice(1, other.rule.startsWith("g") ? 3 : 2).includes(subject)
  );
  if (isInRule || await hasCredential(client, subject)) return;
  throw new CommandError(
    `no credential or rule has ${printableText(subject)}, so this rule would deny nothing; ` +
      "check the spelling, or add --force if it comes later",
  );
}

async function hasCredential(client: KevaClient, subject: string): Promise<boolean> {
  if (subject.startsWith(roleSubject(""))) {
    const holders = [...await client.tokens(), ...await client.userInvitations()];
    return holders.some(({ roles }) => roles.map(roleSubject).includes(subject));
  }
  return (await client.testPolicy({ name: subject, action: "inspect" })).credentials?.length !== 0;
}

function printChange(context: Context, what: string, { rule, pending }: PolicyChange): void {
  context.stdout.write(`${what} ${printableText(rule)}\n`);
  reportUnconfirmedNodes(context, pending, "may still use the old rules");
}

function describe({ inForce, rules }: PolicyView): string {
  if (!inForce) return "There is no policy: every client with access may do everything.\n";
  if (rules.length === 0) return "The policy has no rules: no client may do anything.\n";
  const rows = rules.map(({ rule, source }) => [rule, source]);
  return table([["RULE", "FROM"], ...rows]);
}

function reason(verdict: PolicyVerdict): string {
  const { credentials, inForce } = verdict;
  if (!inForce) return "there is no policy";
  if (credentials?.length === 0) {
    return `${ground(verdict)}; the cluster has no credential of this name`;
  }
  const isAlike = (credentials ?? []).every(({ allowed, hasEnded }) =>
    allowed === verdict.allowed && !hasEnded
  );
  if (isAlike) return ground(verdict);
  return (credentials ?? []).map((one) =>
    one.hasEnded
      ? `its ${one.kind} has ended`
      : `its ${one.kind} is ${one.allowed ? "allowed" : "refused"}: ${ground(one)}`
  ).join("; ");
}

function ground({ by }: Pick<PolicyVerdict, "by">): string {
  return by === null ? "no rule allows it" : named(by);
}

function named({ rule, source }: PolicyRule): string {
  return `${printableText(rule)} (${printableText(source)})`;
}
