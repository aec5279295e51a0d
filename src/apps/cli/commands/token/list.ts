/** `keva token list`: each name with all its credentials, roles and rules. */

import { Argument } from "@commander-js/extra-typings";
import {
  callerNameFromCommonName,
  isRuleAbout,
  parseCallerName,
  parseRule,
  roleSubject,
  type Rule,
  ruleText,
  UPGRADE_RULE,
} from "../../../../model/access/mod.ts";
import { CommandError, printableText, shortDurationText } from "../../../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type OpenInvitation,
  type TokenView,
} from "../../../../client/mod.ts";
import { connect } from "../../connect/connect.ts";
import type { Context } from "../../context.ts";
import { terminalSafeJson } from "../../../common/mod.ts";
import { clientCommand, timeoutOption } from "../../io/options.ts";
import { table } from "../../io/table.ts";
import { withCompletionKind } from "../../io/value_kind.ts";

const EPILOGUE = `
ROLES are those of the credential, and those that rules give to its name. RULES counts the rules that
apply to it; with a name, they are listed.

Examples:
  keva token list
  keva token list ci`;

/** A token, a certificate, or a name that has only rules. */
type Row = Pick<TokenView, "name" | "id" | "roles"> & {
  readonly createdAtMs?: number;
  readonly endsAtMs?: number | undefined;
};

export function tokenListCommand(context: Context) {
  return clientCommand("list")
    .summary("list all names with their credentials and roles")
    .description("Lists tokens, client certificates and open invitations by name, without secrets.")
    .addArgument(
      withCompletionKind("token", new Argument("[name]", "only this name, with its rules")),
    )
    .option("--invited", "list only the invitations")
    .option("--json", "print the tokens as JSON, or with --invited the invitations")
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (given, { invited, json, ...options }) => {
      const client = await connect(context, options);
      const spelled = given === undefined ? undefined : parseCallerName(given);
      const name = spelled?.ok ? spelled.value : given;
      const named = <T extends { name: string }>(all: readonly T[]) =>
        all.filter((one) => one.name === (name ?? one.name));
      if (json) {
        const all = invited ? await client.userInvitations() : await client.tokens();
        return context.stdout.write(terminalSafeJson(named<TokenView>(all)));
      }
      const invitations = named(await client.userInvitations());
      const rules = (await client.policy()).rules.map(({ rule }) => parseRule(rule))
        .flatMap((rule) => rule.ok ? [rule.value] : []);
      const rows = invited ? [] : named(await readRows(client, rules, invitations));
      const all = [...rows, ...invitations];
      if (name !== undefined && all.length === 0) {
        throw new CommandError(`no credential or rule has the name ${printableText(name)}`);
      }
      const view = { rules, nowMs: context.ports.clock.wallTime() };
      const applying = name === undefined ? [] : all.flatMap((row) => rulesOf(row, rules));
      const parts = [
        rows.length > 0 && credentialTable(rows, view),
        invitations.length > 0 && invitationTable(invitations, view),
        applying.length > 0 &&
        table([["RULE"], ...[...new Set(applying)].map((one) => [ruleText(one)])]),
        all.length > 0 && rules.includes(UPGRADE_RULE) &&
        `Names from before the upgrade may also do everything, by ${ruleText(UPGRADE_RULE)}\n`,
      ];
      const none = `There are no ${invited ? "invitations" : "tokens"}.\n`;
      context.stdout.write(parts.filter(Boolean).join("\n") || none);
    });
}

async function readRows(
  client: KevaClient,
  rules: readonly Rule[],
  invitations: readonly OpenInvitation[],
): Promise<Row[]> {
  const tokens = (await client.tokens()).map((one) =>
    one.isUser ? { ...one, id: "(password)" } : one
  );
  const { certificates } = await client.certificates().catch((error) => {
    const hasNoAuthority = error instanceof KevaError && error.code === "authorityMissing";
    if (!hasNoAuthority) throw error;
    return { certificates: [] };
  });
  const certified = certificates.map(({ name, expiresMs, id: own }) => {
    const spelled = callerNameFromCommonName(name);
    const id = `${own} (certificate)`;
    return { name: spelled.ok ? spelled.value : name, id, roles: [], endsAtMs: expiresMs };
  });
  const held = new Set([...tokens, ...certified, ...invitations].map(({ name }) => name));
  const subjects = new Set(rules.map((rule) => rule.kind === "role" ? rule.name : rule.subject));
  const onlyRules = [...subjects.difference(held)].filter((name) => parseCallerName(name).ok)
    .map((name) => ({ name, id: "(only rules)", roles: [] }));
  return [...tokens, ...certified, ...onlyRules]
    .sort((a, b) => a.name < b.name ? -1 : Number(a.name > b.name));
}

type View = { readonly rules: readonly Rule[]; readonly nowMs: number };

function credentialTable(rows: readonly Row[], { rules, nowMs }: View): string {
  const age = ({ createdAtMs }: Row) =>
    createdAtMs === undefined ? "-" : shortDurationText(nowMs - createdAtMs);
  const left = ({ endsAtMs }: Row) => {
    if (endsAtMs === undefined) return "-";
    return endsAtMs <= nowMs ? "expired" : shortDurationText(endsAtMs - nowMs);
  };
  const cells = rows.map((row) => [
    ...cellsOf(row, rules),
    age(row),
    left(row),
    String(rulesOf(row, rules).length),
  ]);
  return table([["NAME", "ID", "ROLES", "AGE", "LEFT", "RULES"], ...cells]);
}

function invitationTable(invitations: readonly OpenInvitation[], { rules, nowMs }: View): string {
  const rows = invitations.map((one) => [
    ...cellsOf(one, rules),
    shortDurationText(one.expiresMs - nowMs),
    one.author ?? "-",
  ]);
  return table([["INVITED", "ID", "ROLES", "LEFT", "BY"], ...rows]);
}

function cellsOf(row: Row, rules: readonly Rule[]): string[] {
  return [row.name, row.id, rolesOf(row, rules).join(",") || "-"];
}

function rolesOf({ name, roles }: Row, rules: readonly Rule[]): string[] {
  const given = rules.flatMap((rule) =>
    rule.kind === "role" && rule.name === name ? rule.role : []
  );
  return [...new Set([...roles, ...given])];
}

function rulesOf(row: Row, rules: readonly Rule[]): Rule[] {
  const subjects = new Set(rolesOf(row, rules).map(roleSubject));
  return rules.filter((rule) =>
    isRuleAbout(rule, row.name) || (rule.kind === "permission" && subjects.has(rule.subject))
  );
}
