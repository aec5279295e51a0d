/**
 * Changes who may do what, and logs what is given or taken away. The lines are derived from the
 * command itself, so they are the same for every protocol, and include its side effects.
 *
 * Invariant: no line has a secret, its hash, or text of a request that was not accepted.
 */

import { ruleText } from "../../../model/access/mod.ts";
import type { Log, LogFields } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import type { KvState, Mutation, Revision } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Answer } from "../errors.ts";
import { type ConditionalRecordWrite, updateRecords } from "../record_change.ts";
import { CERTIFICATES, type ClientCertificate } from "./authority_records.ts";
import { checkInvitationUsable, type Login, LOGINS } from "./login_records.ts";
import { ENFORCEMENT, RULES } from "./policy_in_force.ts";
import { TOKENS, type TokenVerifier } from "./token_text.ts";

/** The event of the log for each change that has happened. */
const EVENTS = {
  createToken: "token created",
  revokeToken: "token revoked",
  addUser: "user added",
  setPassword: "password changed",
  invite: "user invited",
  useInvitation: "invitation used",
  revokeInvitation: "invitation revoked",
  issueCertificate: "certificate issued",
  revokeCertificate: "certificate revoked",
  addRule: "policy rule added",
  removeRule: "policy rule removed",
  enableAuthentication: "authentication enabled",
  disableAuthentication: "authentication disabled",
} as const;

type Change = readonly [change: keyof typeof EVENTS, fields: LogFields];
type Changes = Generator<Change, void, void>;

/** Like {@link updateRecords}, for tokens, users, invitations, certificates and rules. */
export async function updateAccess(
  { replica, log }: { readonly replica: Replica; readonly log: Log },
  write: ConditionalRecordWrite,
  request: { readonly by: string | null; readonly deadlineAt: number },
): Answer<Revision> {
  const by = request.by ?? "nobody";
  const changes = [invitationChanges, tokenChanges, certificateChanges, policyChanges]
    .flatMap((find) => [...find(replica, write.mutations)]);
  // The command may be applied although this node crashes, or never learns the outcome.
  for (const [change, fields] of changes) {
    log.info("access change proposed", { change, ...fields, by });
  }
  const changed = await updateRecords(replica, write, request.deadlineAt);
  if (!changed.ok) return changed;
  for (const [change, fields] of changes) {
    log.info(EVENTS[change], { ...fields, by, revision: changed.value });
  }
  return changed;
}

function* invitationChanges(replica: Replica, mutations: readonly Mutation[]): Changes {
  const { state } = replica;
  const isUsed = ({ check }: Login) =>
    TOKENS.changes(state, mutations).some(({ after }) => after?.check.id === check.id);
  for (const { before, after } of LOGINS.changes(state, mutations)) {
    if (before) {
      const ended = checkInvitationUsable(before, replica);
      const fields = { ...tokenFields(state, before), ...ended !== null && { ended } };
      yield [isUsed(before) ? "useInvitation" : "revokeInvitation", fields];
    }
    if (after) yield ["invite", tokenFields(state, after)];
  }
}

function* tokenChanges({ state }: Replica, mutations: readonly Mutation[]): Changes {
  for (const { before, after } of TOKENS.changes(state, mutations)) {
    if (after?.check.isUser) {
      yield [before ? "setPassword" : "addUser", { user: after.name, id: after.check.id }];
      continue;
    }
    if (before) yield ["revokeToken", tokenFields(state, before)];
    if (after) yield ["createToken", tokenFields(state, after)];
  }
}

function* certificateChanges({ state }: Replica, mutations: readonly Mutation[]): Changes {
  const fieldsOf = ({ name, id, expiresMs }: ClientCertificate) => ({
    certificate: name,
    id,
    expires: timeText(Math.floor(expiresMs)),
  });
  for (const { before, after } of CERTIFICATES.changes(state, mutations)) {
    if (before) yield ["revokeCertificate", fieldsOf(before)];
    if (after) yield ["issueCertificate", fieldsOf(after)];
  }
}

function* policyChanges({ state }: Replica, mutations: readonly Mutation[]): Changes {
  for (const { before, after } of RULES.changes(state, mutations)) {
    if (before && !after) yield ["removeRule", { rule: ruleText(before.rule) }];
    if (after && !before) yield ["addRule", { rule: ruleText(after.rule) }];
  }
  const isEnforced = ENFORCEMENT.changedTo(state, mutations);
  if (isEnforced === true) yield ["enableAuthentication", {}];
  if (isEnforced === false && ENFORCEMENT.get(state)) yield ["disableAuthentication", {}];
}

function tokenFields(
  { timeSetting }: KvState,
  { name, check: { id, roles, endsAtMs } }: { name: string; check: TokenVerifier },
): LogFields {
  const end = endsAtMs !== undefined && { expires: timeText(endsAtMs + timeSetting.correctionMs) };
  return { token: name, id, roles: roles.join(" "), ...end };
}
