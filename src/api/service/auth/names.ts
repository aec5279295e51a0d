/**
 * A name is one identity: its token, its certificates, its invitation and the rules about it. It
 * exists from its first token or certificate until it is revoked.
 *
 * Usually the records of these credentials tell how old a name is. It gets a record of its own only
 * when one of them is replaced, or when it has ended and rules about it could not be removed.
 *
 * ```
 * body   the revision since which the name exists u64, or 0 if it has ended
 * ```
 */

import { callerNameFromCommonName } from "../../../model/access/mod.ts";
import { limits, utf8 } from "../../../base/mod.ts";
import { hasFeature } from "../../../model/mod.ts";
import {
  type Mutation,
  RecordTable,
  type Revision,
  type WithRevision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { CERTIFICATES, type ClientCertificate } from "./authority_records.ts";
import { type Login, LOGINS } from "./login_records.ts";
import { TOKENS, type TokenVerifier } from "./token_text.ts";

export const ENDED = 0;
const PREFIX = "name/";

export const NAMES = new RecordTable<{ readonly name: string; readonly since: Revision }>({
  kind: "setting",
  prefix: PREFIX,
  nameOf: ({ name }) => name,
  read: (reader, name) => ({ name, since: reader.u64() }),
  write: (writer, { since }) => writer.u64(since),
});

/** The credentials of a name, including those that have expired. */
export type HeldCredentials = {
  readonly token: WithRevision<{ name: string; check: TokenVerifier }> | undefined;
  readonly login: WithRevision<Login> | undefined;
  readonly certificates: readonly WithRevision<ClientCertificate>[];
};

export function credentialsOf({ state }: Replica, name: string): HeldCredentials {
  return {
    token: TOKENS.get(state, name),
    login: LOGINS.get(state, name),
    certificates: CERTIFICATES.all(state).filter((one) => holderOf(one) === name),
  };
}

/** The name in a certificate, as rules spell it. */
export function holderOf({ name }: Pick<ClientCertificate, "name">): string {
  const spelled = callerNameFromCommonName(name);
  return spelled.ok ? spelled.value : name;
}

/** The revision since which each name exists. */
export function existingNames({ state }: Replica): Map<string, Revision> {
  const names = new Map<string, Revision>();
  const note = (name: string, since: Revision) =>
    names.set(name, Math.min(since, names.get(name) ?? Infinity));
  for (const { name, revision } of TOKENS.all(state)) note(name, revision);
  for (const one of CERTIFICATES.all(state)) note(holderOf(one), one.revision);
  for (const { name, since } of NAMES.all(state)) if (since !== ENDED) note(name, since);
  return names;
}

/** What to write when names lose or replace a credential but go on, so that they keep their age. */
export function keepNames(replica: Replica, names: readonly string[]): Mutation[] {
  if (names.length === 0) return [];
  const existing = existingNames(replica);
  return [...new Set(names)].flatMap((name) => {
    const since = existing.get(name);
    const isStored = NAMES.get(replica.state, name)?.since === since;
    return since === undefined || isStored ? [] : storeName(replica, name, since);
  });
}

/** Nothing is stored at a lower format level, or for a common name that no record can have. */
export function storeName({ state }: Replica, name: string, since: Revision): Mutation[] {
  const fits = utf8(PREFIX + name).length <= limits.recordNameBytesMax;
  return fits && hasFeature(state, "identities") ? [NAMES.set({ name, since })] : [];
}
