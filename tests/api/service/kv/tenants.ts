/** Callers that share a cluster, and the policy that gives each application its prefix. */

import { parsePolicy } from "../../../../src/model/access/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { Authentication, GuardedAccess, PolicyInForce } from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { valueOf } from "../../../support/value_of.ts";

export type Tenant = { readonly name: string; readonly roles: []; readonly prefix: string };

export const APP_1: Tenant = { name: "app-1", roles: [], prefix: "app/" };
export const APP_2: Tenant = { name: "app-2", roles: [], prefix: "app/" };
export const SOLO: Tenant = { name: "solo", roles: [], prefix: "solo/" };
export const GREEDY: Tenant = { name: "greedy", roles: [], prefix: "greedy/" };
export const ADMIN: Tenant = { name: "root", roles: [], prefix: "root/" };

/** Each replica also has keys of its own, so only their role makes them one application. */
const POLICY = `
  g, app-1, role:app
  g, app-2, role:app
  p, role:app, app/, produce
  p, role:app, app/lock/, consume
  p, app-1, one/, produce
  p, app-2, two/, produce
  p, solo, solo/, produce
  p, solo, solo/, consume
  p, greedy, greedy/, produce
  p, root, root/, produce
  p, root, *, admin
`;

/** The real access control. Its rules come from a file, so all nodes can share it. */
export async function tenantAccess(): Promise<GuardedAccess> {
  const replica = new FakeReplica();
  const files = () => parsePolicy("policy.csv", POLICY);
  const policy = valueOf(await PolicyInForce.open({ replica, log: new MemoryLog(), files }));
  const authentication = new Authentication({ replica, hash: nativeHash(), required: true });
  return new GuardedAccess(authentication, policy);
}
