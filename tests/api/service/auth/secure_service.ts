/** A service whose clients need credentials, with a CA, as a node wires it. */

import { parsePolicy } from "../../../../src/model/access/mod.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { LEVELS } from "../../../../src/model/mod.ts";
import { raiseLevelCommand } from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { storedCertificates } from "../../../../src/api/service/auth/authority_records.ts";
import type { TokenRequest } from "../../../../src/api/service/auth/tokens.ts";
import {
  type Action,
  Authentication,
  type Caller,
  createAuthority,
  GuardedAccess,
  OPERATOR_ROLE,
  planUpgradeRule,
  PolicyInForce,
  Service,
} from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { fakeSigner } from "../../../support/fake_signer.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

export const OPERATOR: Caller = { name: "operator of n1", roles: [OPERATOR_ROLE] };
export const DAY_MS = 86_400_000;

type Options = {
  readonly level?: number;
  readonly file?: { text: string };
  readonly required?: boolean;
  readonly acceptsCertificates?: boolean;
};

export async function secureService(options: Options = {}) {
  const { level = LEVELS.max, file, required = true, acceptsCertificates = false } = options;
  const [replica, clock, log] = [new FakeReplica(), new VirtualClock(), new MemoryLog()];
  clock.soon = queueMicrotask;
  clock.yield = () => Promise.resolve();
  const [native, random] = [nativeHash(), new SeededRandom(1)];
  const scrypt = (password: Uint8Array) => Promise.resolve(native.sha256(password));
  const hash = { ...native, scrypt };
  await replica.raiseLevel(level, 0);
  const files = file && (() => parsePolicy("policy.csv", file.text));
  const policy = valueOf(await PolicyInForce.open({ replica, log, required, files }));
  const auth = { hash, random, log, policy, required, acceptsCertificates };
  const access = new GuardedAccess(new Authentication({ replica, ...auth }), policy);
  const authority = { clock, hash, log, random, certificateSigner: fakeSigner(random) };
  valueOf(await createAuthority({ ...authority, replica }, 0));
  const service = new Service({ replica, clock, access, auth, authority });
  const bearer = (token: { reveal(): string }) =>
    valueOf(access.identify({ authorization: `Bearer ${token.reveal()}` }));
  const tryIssue = async (name: string) => {
    const { publicKey } = await authority.certificateSigner.newKey();
    return await service.authority.issue(OPERATOR, { name, publicKey, ttlMs: DAY_MS }, {});
  };
  const tryToken = (name: string, more: Partial<TokenRequest> = {}) =>
    service.auth.tokens.create(OPERATOR, { name, roles: [], ...more });
  return {
    ...{ replica, clock, access, policy, service, bearer, tryIssue, tryToken, ...service.auth },
    async token(name: string, more?: Partial<TokenRequest>) {
      return bearer(valueOf(await tryToken(name, more)).token);
    },
    /** The id of a new certificate, and a function that finds its caller. */
    async certificate(name: string) {
      const { id } = valueOf(await tryIssue(name));
      const { fingerprint } = storedCertificates(replica).find((one) => one.id === id)!;
      const credentials = { authorization: null, certified: name, fingerprint };
      return { id, caller: () => valueOf(access.identify(credentials)) };
    },
    async allow(...rules: string[]) {
      for (const rule of rules) valueOf(await service.auth.policies.add(OPERATOR, rule));
    },
    rules: () => policy.rules.length,
    may: (caller: Caller, action: Action, key = "k") =>
      access.check(caller, action, action === "admin" ? undefined : utf8(key)) === null,
    async upgrade() {
      const { state } = replica;
      const settings = { hash, hasOtherPolicy: file !== undefined, acceptsCertificates };
      const rule = planUpgradeRule(state, LEVELS.max, settings);
      await replica.execute(raiseLevelCommand(state.records("setting"), LEVELS.max, rule), 0);
    },
  };
}
