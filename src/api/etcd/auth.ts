/** etcd's Auth service: logins, users and roles. */

import { EMPTY, err, ok, type Result } from "../../base/mod.ts";
import {
  type Caller,
  nobody,
  type RolePermission,
  type ServiceError,
  TOKEN_UNKNOWN_ON_STALE_NODE,
  USER_ERRORS,
  type Users,
  WRONG_PASSWORD,
} from "../service/mod.ts";
import type { CallError, UnaryHandler } from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import { isFromGoClient } from "../http/go_client.ts";
import type { Request } from "../http/request.ts";
import type { Decoded, Encodable } from "../protobuf/schema.ts";
import { errors, invalid, precondition } from "./errors.ts";
import type * as m from "./messages.ts";
import { keysOf } from "./operations.ts";
import { buildResponseHeader } from "./responses.ts";

type Outcome<T> = Result<T, CallError> | Promise<Result<T, CallError>>;

const [READ, WRITE, READ_WRITE] = [0, 1, 2];
/** As a key this is the first one, and as the end of a range it means that there is none. */
const ZERO = Uint8Array.of(0);
const HASHED = err(refusal("tokenInvalid", "A hashed password cannot be used; send the password."));

const ETCD_ERRORS = new Map<ServiceError | CallError, CallError>([
  [USER_ERRORS.userExists, precondition("user name already exists")],
  [USER_ERRORS.userMissing, precondition("user name not found")],
  [USER_ERRORS.userEmpty, invalid("user name is empty")],
  [USER_ERRORS.roleExists, precondition("role name already exists")],
  [USER_ERRORS.roleMissing, precondition("role name not found")],
  [USER_ERRORS.roleEmpty, invalid("role name is empty")],
  [USER_ERRORS.roleNotGranted, precondition("role is not granted to the user")],
  [USER_ERRORS.permissionNotGranted, precondition("permission is not granted to the role")],
  [USER_ERRORS.rootMissing, precondition("root user does not exist")],
  [USER_ERRORS.rootLacksRole, precondition("root user does not have root role")],
  [USER_ERRORS.rootNeeded, invalid("invalid auth management")],
]);

/**
 * Returns `Bearer TOKEN`. gRPC clients send the header `token`; gateway clients omit `Bearer`.
 * python-etcd3 sends its token twice over TLS, and as in etcd the first one counts.
 */
export function authorization(request: Request): string | null {
  const given = request.header("token")?.split(",")[0] || request.header("authorization");
  if (!given) return null;
  return given.includes(" ") ? given : `Bearer ${given}`;
}

/** Logs a user in. A token is accepted as the password of any name, and is returned as it is. */
export const authenticate: UnaryHandler<
  typeof m.AUTHENTICATE_REQUEST,
  typeof m.AUTHENTICATE_RESPONSE
> = async ({ name, password }, { service, request }) => {
  const done = (token: string) => ok({ header: buildResponseHeader(service), token });
  const caller = service.identify({ authorization: `Bearer ${password}` });
  if (caller.ok && caller.value.name !== null) return done(password);
  if (!caller.ok && caller.error.code !== "unauthenticated") return caller;
  if (!service.needsCredentials) return err(errors.authenticationOff);
  const isGo = isFromGoClient(request);
  const token = await service.auth.passwords.logIn(request.anonymous ?? nobody, name, password);
  if (token.ok) return done(token.value.reveal());
  if (token.error !== WRONG_PASSWORD) return token;
  const isInDoubt = !service.reachesLeader ||
    (!caller.ok && caller.error === TOKEN_UNKNOWN_ON_STALE_NODE);
  return err(isGo && isInDoubt ? TOKEN_UNKNOWN_ON_STALE_NODE : errors.authenticationFailed);
};

/** Makes a handler from a call of `Users`. `fields` are those of the response besides its header. */
function handler<In, Out, T>(
  run: (users: Users, caller: Caller, request: Decoded<In>) => Outcome<T>,
  fields: (value: T) => Encodable<Out> & object,
): UnaryHandler<In, Out> {
  return async (request, { service, caller }) => {
    const done = await run(service.auth.users, caller, request);
    if (!done.ok) return err(ETCD_ERRORS.get(done.error) ?? done.error);
    return ok({ ...fields(done.value), header: buildResponseHeader(service) });
  };
}

function change<In>(run: (users: Users, caller: Caller, request: Decoded<In>) => Outcome<void>) {
  return handler<In, typeof m.HEADER_ONLY_RESPONSE, void>(run, () => ({}));
}

export const enable = change<m.Empty>((users, caller) => users.enable(caller));
export const disable = change<m.Empty>((users, caller) => users.disable(caller));

export const status = handler<
  m.Empty,
  typeof m.AUTH_STATUS_RESPONSE,
  { isEnforced: boolean; revision: number }
>(
  (users, caller) => users.status(caller),
  ({ isEnforced, revision }) => ({ enabled: isEnforced, authRevision: revision }),
);

export const userAdd = change<typeof m.USER_ADD_REQUEST>((users, caller, request) => {
  const { name, password, options, hashedPassword } = request;
  return hashedPassword ? HASHED : users.add(caller, name, options.no_password ? "" : password);
});

export const userChangePassword = change<typeof m.PASSWORD_REQUEST>(
  (users, caller, { name, password, hashedPassword }) =>
    hashedPassword ? HASHED : users.setPassword(caller, name, password),
);

export const userGet = handler<typeof m.NAME_REQUEST, typeof m.ROLES_RESPONSE, string[]>(
  (users, caller, { name }) => users.roles(caller, name),
  (roles) => ({ roles }),
);

export const userList = handler<m.Empty, typeof m.USERS_RESPONSE, string[]>(
  (users, caller) => users.list(caller),
  (users) => ({ users }),
);

export const userDelete = change<typeof m.NAME_REQUEST>((users, caller, { name }) =>
  users.delete(caller, name)
);

export const userGrantRole = change<typeof m.GRANT_ROLE_REQUEST>((users, caller, { user, role }) =>
  users.grantRole(caller, user, role)
);

export const userRevokeRole = change<typeof m.REVOKE_ROLE_REQUEST>((
  users,
  caller,
  { name, role },
) => users.revokeRole(caller, name, role));

export const roleAdd = change<typeof m.NAME_REQUEST>((users, caller, { name }) =>
  users.addRole(caller, name)
);

export const roleGet = handler<typeof m.ROLE_REQUEST, typeof m.ROLE_RESPONSE, RolePermission[]>(
  (users, caller, { role }) => users.permissions(caller, role),
  (permissions) => ({ perm: permissions.map(permissionMessage) }),
);

export const roleList = handler<m.Empty, typeof m.ROLES_RESPONSE, string[]>(
  (users, caller) => users.listRoles(caller),
  (roles) => ({ roles }),
);

export const roleDelete = change<typeof m.ROLE_REQUEST>((users, caller, { role }) =>
  users.deleteRole(caller, role)
);

export const roleGrantPermission = change<typeof m.GRANT_PERMISSION_REQUEST>(
  (users, caller, { name, perm }) => {
    if (perm === undefined) return err(invalid("permission not given"));
    const permission = permissionOf(perm);
    if (!permission.reads && !permission.writes) return err(invalid("invalid auth management"));
    return users.grantPermission(caller, name, permission);
  },
);

export const roleRevokePermission = change<typeof m.REVOKE_PERMISSION_REQUEST>(
  (users, caller, { role, key, range_end }) =>
    users.revokePermission(caller, role, keysOf(key, range_end)),
);

export function permissionOf(
  { permType, key, range_end }: Decoded<typeof m.PERMISSION>,
): RolePermission {
  const allows = (type: number) => permType === type || permType === READ_WRITE;
  return { keys: keysOf(key, range_end), reads: allows(READ), writes: allows(WRITE) };
}

function permissionMessage(
  { keys, reads, writes }: RolePermission,
): Encodable<typeof m.PERMISSION> {
  const permType = reads && writes ? READ_WRITE : reads ? READ : WRITE;
  if (keys instanceof Uint8Array) return { permType, key: keys, range_end: EMPTY };
  return { permType, key: keys.start.length > 0 ? keys.start : ZERO, range_end: keys.end ?? ZERO };
}
