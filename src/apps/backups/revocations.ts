/**
 * What a restore changes in the records of its moment, so that nobody gets back access that the
 * cluster took away later. Access that it gave later is left out like any other later write.
 */

import {
  parseCallerName,
  parseRule,
  roleSubject,
  type Rule,
  ruleText,
  UPGRADE_RULE,
} from "../../model/access/mod.ts";
import { RECIPIENTS, type RecordSet, storedRecipients } from "../../storage/backup/mod.ts";
import { assert, bytesEqual, type Hash } from "../../base/mod.ts";
import { hasFeature } from "../../model/mod.ts";
import { CERTIFICATE_RECORD_PREFIX } from "../../consensus/members/mod.ts";
import { type RecordSource, type StateRecord, storedFormatLevel } from "../../state/kv/mod.ts";
import {
  AUTHORITY,
  CERTIFICATES,
  ENDED,
  ENFORCEMENT,
  holderOf,
  NAMES,
  ruleRecord,
  RULES,
  TOKENS,
} from "../../api/service/mod.ts";

export type LaterState = {
  readonly records: RecordSource;
  /** The last revision that it shares with the restored state. It has never had later records. */
  readonly forkedAt: number;
};

const ROLE_PREFIX = "role/";
/** The settings that end with a revocation: certificates and etcd's roles. */
const REVOCABLE_PREFIXES = [CERTIFICATE_RECORD_PREFIX, ROLE_PREFIX];
/** Takes the place of the last rule where an empty policy would allow everything. */
const PLACEHOLDER = "p, role:nobody, *, admin, deny";

const FULL_ACCESS = "role:full-access";

type Restored = { readonly records: RecordSet; readonly level: number; readonly hash: Hash };

/** Changes `restored.records`, and returns a phrase for each change that users can notice. */
export function keepRevocations(restored: Restored, later: LaterState): string[] {
  const { records, level } = restored;
  const hadRules = RULES.names(records).length > 0;
  const isOpenIfEmpty = !hasFeature({ level }, "identities") &&
    ENFORCEMENT.get(records) === undefined;
  const isEnforcedLater = !ENFORCEMENT.get(records) && ENFORCEMENT.get(later.records) === true;
  const isClosedLater = isOpenIfEmpty && !allowsEverything(later.records);
  // In an open cluster, the rules that came later have taken away all that they do not grant.
  const endsOpenness = isClosedLater && !hadRules;
  const takesAllRules = isEnforcedLater || endsOpenness;
  const holders = holdersIn(records);
  const notes = [
    ...endCredentials(records, later),
    ...isEnforcedLater ? requireLogins(records, later) : [],
  ];
  const ended = holders.difference(holdersIn(records));
  notes.push(...narrowRules(restored, later, { takesAllRules, ended }));
  const wasOpen = isOpenIfEmpty && !hadRules;
  if (
    wasOpen && takesAllRules && RULES.all(later.records).some(({ rule }) => isUpgradeRule(rule))
  ) {
    notes.push(...keepFullAccess(restored, holders.difference(ended)));
  }
  if (hasFeature(restored, "identities")) endNames(records, later);
  if (takeNewer(records, later.records.record("setting", AUTHORITY.name), "replace")) {
    notes.push("the CA is the later one");
  }
  const mustBeClosed = hadRules ||
    (isClosedLater && (holdersIn(records).size > 0 || hasRevokedName(later.records)));
  if (isOpenIfEmpty && !isEnforcedLater && mustBeClosed && RULES.names(records).length === 0) {
    addRule(restored, PLACEHOLDER);
    notes.push(
      `the rule "${PLACEHOLDER}" is added, because an empty policy would allow everything`,
    );
  }
  return notes;
}

/** The names that have a token or a certificate. */
function holdersIn(records: RecordSource): Set<string> {
  return new Set([...TOKENS.names(records), ...CERTIFICATES.all(records).map(holderOf)]);
}

function addRule({ records, hash }: Restored, text: string): void {
  const rule = parseRule(text);
  assert(rule.ok, "a restore adds only valid rules");
  records.set(RULES.toRecord(ruleRecord(hash, rule.value), 1));
}

/** Grants what the rule of an upgrade did, in rules that lower format levels can hold. */
function keepFullAccess(restored: Restored, holders: ReadonlySet<string>): string[] {
  const names = [...holders].filter((name) => parseCallerName(name).ok);
  if (names.length === 0) return [];
  for (const action of ["read", "write", "watch", "admin"]) {
    addRule(restored, `p, ${FULL_ACCESS}, *, ${action}`);
  }
  for (const name of names) addRule(restored, `g, ${name}, ${FULL_ACCESS}`);
  return [`${FULL_ACCESS} keeps the access that all names had without a policy`];
}

/** Whether the credentials of a cluster without rules would still have been allowed everything. */
function allowsEverything(records: RecordSource): boolean {
  const rules = RULES.all(records).map(({ rule }) => rule);
  if (rules.some(isUpgradeRule)) {
    return rules.every((rule) => deniedSubject(rule) === undefined) && !hasRevokedName(records);
  }
  const level = storedFormatLevel({ get: (kind, name) => records.record(kind, name) });
  return !hasFeature({ level }, "identities") && rules.length === 0 && !ENFORCEMENT.get(records);
}

/** Such a name may be from another CA, which no record shows. */
function hasRevokedName(records: RecordSource): boolean {
  return NAMES.all(records).some(({ since }) => since === ENDED);
}

/** It stands for the empty policy of before an upgrade, and lower format levels cannot hold it. */
function isUpgradeRule(rule: Rule): boolean {
  return ruleText(rule) === ruleText(UPGRADE_RULE);
}

/** Keeps encrypting for the newest keys, because an earlier one may have been withdrawn. */
export function keepRecipients(records: RecordSet, { records: later }: LaterState): void {
  const keys = storedRecipients(later);
  if (!keys || keys.join() === storedRecipients(records)?.join()) return;
  // Keys that are not known never replace known ones.
  if (keys.length === 0 && storedRecipients(records)) return;
  takeNewer(records, RECIPIENTS.toRecord(keys, RECIPIENTS.revision(later) || 1), "add");
}

function endCredentials(records: RecordSet, later: LaterState): string[] {
  const notes: string[] = [];
  for (const { name, check, revision } of TOKENS.all(records)) {
    const now = TOKENS.get(later.records, name)?.check;
    const what = `the ${check.isUser ? "user" : "token"} ${name}`;
    if (now !== undefined && (now.id === check.id || (now.isUser && check.isUser))) {
      if (!takeNewer(records, later.records.record("token", name), "replace")) continue;
      notes.push(`${what} has its later ${check.isUser ? "password" : "secret and roles"}`);
    } else if (revision <= later.forkedAt) {
      records.delete({ kind: "token", name });
      notes.push(`${what} stays revoked`);
    }
  }
  const certificates = CERTIFICATES.all(records);
  for (const record of records.records("setting")) {
    const isRevocable = REVOCABLE_PREFIXES.some((prefix) => record.name.startsWith(prefix));
    if (isRevocable && isGone(record, later)) records.delete(record);
  }
  const revoked = certificates.filter(({ id }) => CERTIFICATES.get(records, id) === undefined);
  return [
    ...notes,
    ...revoked.map(({ id, name }) => `the certificate ${id} of ${name} stays revoked`),
  ];
}

/** Lets no new credential inherit from a name that has ended, whether or not it was given again. */
function endNames(records: RecordSet, later: LaterState): void {
  for (const name of NAMES.all(records)) {
    const hasEnded = name.revision <= later.forkedAt &&
      NAMES.get(later.records, name.name)?.since !== name.since;
    if (hasEnded && name.since !== ENDED) records.delete(NAMES.toRecord(name, 0));
  }
  for (const name of NAMES.all(later.records)) {
    if (name.since === ENDED) takeNewer(records, NAMES.toRecord(name, name.revision), "add");
  }
}

/** Nobody could log in without the users that were added before authentication was enabled. */
function requireLogins(records: RecordSet, { records: later }: LaterState): string[] {
  takeNewer(records, later.record("setting", ENFORCEMENT.name), "add");
  for (const { name, check } of TOKENS.all(later)) {
    if (check.isUser) takeNewer(records, later.record("token", name), "add");
  }
  for (const role of later.records("setting")) {
    if (role.name.startsWith(ROLE_PREFIX)) takeNewer(records, role, "add");
  }
  return ["authentication stays enabled, with the later users"];
}

/** A rule that denies stays although it was removed, unless its name is among the `ended`. */
function narrowRules(
  restored: Restored,
  later: LaterState,
  { takesAllRules, ended }: {
    readonly takesAllRules: boolean;
    readonly ended: ReadonlySet<string>;
  },
): string[] {
  const { records } = restored;
  const laterRules = RULES.all(later.records);
  const notes: string[] = [];
  for (const { name, rule } of RULES.all(records)) {
    const record = records.record("policy", name) as StateRecord;
    const subject = deniedSubject(rule);
    if ((subject !== undefined && !ended.has(subject)) || !isGone(record, later)) continue;
    records.delete(record);
    notes.push(`the rule "${ruleText(rule)}" stays removed`);
  }
  for (const { name, rule } of laterRules) {
    const isTaken = (takesAllRules ? !isUpgradeRule(rule) : deniedSubject(rule) !== undefined) &&
      takeNewer(records, later.records.record("policy", name), "add");
    if (isTaken) notes.push(`the later rule "${ruleText(rule)}" applies`);
  }
  // A role that was given later may grant access too, so the name gets only what the role denies.
  for (const { name, rule: given } of laterRules) {
    if (given.kind !== "role" || records.record("policy", name) !== undefined) continue;
    for (const { rule } of laterRules) {
      if (deniedSubject(rule) !== roleSubject(given.role)) continue;
      const text = ruleText({ ...rule, subject: given.name } as Rule);
      addRule(restored, text);
      notes.push(`the rule "${text}" keeps what the later role ${given.role} denies`);
    }
  }
  return notes;
}

function deniedSubject(rule: Rule): string | undefined {
  return rule.kind === "permission" && rule.effect === "deny" ? rule.subject : undefined;
}

function isGone({ kind, name, revision }: StateRecord, later: LaterState): boolean {
  return revision <= later.forkedAt && later.records.record(kind, name) === undefined;
}

/** Stores a later record over an older one that differs, or with "add" also where there is none. */
function takeNewer(
  records: RecordSet,
  later: StateRecord | undefined,
  how: "add" | "replace",
): boolean {
  if (later === undefined) return false;
  const own = records.record(later.kind, later.name);
  const isTaken = own === undefined
    ? how === "add"
    : own.revision < later.revision && !bytesEqual(own.body, later.body);
  if (isTaken) records.set(later);
  return isTaken;
}
