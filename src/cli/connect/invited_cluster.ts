/** What `keva token invite` tells the invited user about the cluster. */

import { lengthOf, limits } from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";
import { clientOf, type Target } from "./connect.ts";
import { trusting } from "./credentials.ts";
import { certificatesIn, type LoginInvitation } from "./login_invitation.ts";
import { isLocal, memberUrls } from "./profile_update.ts";

type Authority = Pick<LoginInvitation, "authority" | "isExternal">;

/** The endpoints are those that this command uses, such as a load balancer, and the members. */
export async function describeCluster(
  context: Context,
  target: Target,
): Promise<Authority & Pick<LoginInvitation, "clusterName" | "endpoints">> {
  const list = await clientOf(context, target).endpoints().catch((error) => {
    if (!(error instanceof KevaError && error.code === "routeUnknown")) throw error;
    throw new CommandError('this node is too old for invitations; see "keva upgrade"');
  });
  const secure = target.endpoints.filter((url) => url.startsWith("https://"));
  const used = secure.length > 0 ? secure : target.endpoints;
  const all = [...new Set([...used, ...memberUrls(list.endpoints, used[0] as string)])];
  // On the machine of the user, localhost is something else.
  const endpoints = all.every(isLocal) ? all : all.filter((url) => !isLocal(url));
  const authority = secure.length === 0
    ? { authority: "" }
    : await builtInAuthority(context, target) ?? givenAuthority(target);
  return { clusterName: list.cluster, endpoints, ...authority };
}

/** Null unless the endpoints show its certificates. Nodes or a proxy may have others. */
async function builtInAuthority(context: Context, target: Target): Promise<Authority | null> {
  try {
    const { certificates } = await clientOf(context, target).authority();
    const trust = trusting(context, { authorities: certificates, own: target.trust?.own });
    if (!trust.ok) return null;
    await clientOf(context, { ...target, trust: trust.value }).authority();
    return { authority: certificates };
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    if (error.code === "authorityMissing" || error.code === "tlsFailed") return null;
    throw error;
  }
}

function givenAuthority({ trust }: Target): Authority {
  const authority = trust?.authorities ?? "";
  const certificates = certificatesIn(authority);
  if (certificates.length > 0 && lengthOf(certificates) <= limits.loginAuthorityBytesMax) {
    return { authority, isExternal: true };
  }
  throw new CommandError(
    "an invitation needs the authority of the nodes' certificates: give --cacert a file with only " +
      `that one, of at most ${limits.loginAuthorityBytesMax} bytes`,
  );
}
