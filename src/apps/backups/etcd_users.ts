/** Reads the users and roles of an etcd. */

import { type EtcdClient, type EtcdFailure, permissionOf } from "../../api/mod.ts";
import { ok, type Result } from "../../base/mod.ts";
import type { ForeignUsers } from "../../api/service/mod.ts";

export async function readEtcdUsers(etcd: EtcdClient): Promise<Result<ForeignUsers, EtcdFailure>> {
  const [userNames, roleNames] = [await etcd.users(), await etcd.roles()];
  if (!userNames.ok) return userNames;
  if (!roleNames.ok) return roleNames;
  const users = new Map<string, readonly string[]>();
  for (const name of userNames.value.users) {
    const user = await etcd.user(name);
    if (!user.ok) return user;
    users.set(name, user.value.roles);
  }
  const roles = new Map<string, ReturnType<typeof permissionOf>[]>();
  for (const name of roleNames.value.roles) {
    const role = await etcd.role(name);
    if (!role.ok) return role;
    roles.set(name, role.value.perm.map(permissionOf));
  }
  return ok({ users, roles });
}
