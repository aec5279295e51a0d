/** The configuration of a node that joins a cluster. */

import { hostAndPort } from "../../base/mod.ts";
import { type Config, isAuthenticated, isKeyed, NO_KEYS_FILE } from "../../config/mod.ts";
import type { Invitation } from "../../members/mod.ts";
import { CommandError } from "../error.ts";
import type { NewConfig } from "./new_node.ts";

export function joinSettings(invitation: Invitation): Pick<NewConfig, "header" | "values"> {
  const { clusterName, contacts } = invitation;
  const seeds = contacts.map(({ location }) => hostAndPort(location.host, location.peerPort));
  return {
    header: "# Written by keva join, with the settings of the inviting node.\n",
    values: {
      "cluster.name": clusterName,
      "cluster.seeds": seeds.join(","),
      ...invitation.settings,
      "cluster.may_found": "false",
      ...hasKeys(invitation) && { "keys.authorized_keys": NO_KEYS_FILE },
    },
  };
}

export function hasKeys({ contacts }: Invitation): boolean {
  return contacts.some(({ keys }) => keys.length > 0);
}

/** Refuses a configuration with which the node could not take part, or would expose the data. */
export function checkJoinConfig(config: Config, invitation: Invitation): void {
  const { clusterName, settings } = invitation;
  const demands: [isBroken: boolean, problem: string][] = [
    [
      config.cluster.name !== clusterName,
      `the invitation is for the cluster ${clusterName}, but cluster.name is ${config.cluster.name}`,
    ],
    [
      hasKeys(invitation) && !isKeyed(config),
      `the nodes of ${clusterName} have keys; set keys.authorized_keys to a file, which may be empty`,
    ],
    [
      !hasKeys(invitation) && isKeyed(config),
      `the nodes of ${clusterName} have no keys; remove them from this node's configuration`,
    ],
    [
      settings["access.clients"] === "authenticated" && !isAuthenticated(config),
      `clients of ${clusterName} must authenticate; set access.clients = "authenticated"`,
    ],
    [
      Boolean(settings["access.policy"]) && config.access.policy.length === 0,
      `${clusterName} has policy files; copy them, and name them in access.policy`,
    ],
  ];
  const problems = demands.flatMap(([isBroken, problem]) => isBroken ? [problem] : []);
  if (problems.length > 0) throw new CommandError(problems.join("\n"));
}
