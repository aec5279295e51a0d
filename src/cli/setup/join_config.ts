/** The configuration of a node that joins a cluster. */

import { stringify } from "smol-toml";
import { hostAndPort, isLoopback, isWildcard, type Location } from "../../base/mod.ts";
import {
  type Config,
  isAuthenticated,
  isKeyed,
  type LoadedConfig,
  settings,
} from "../../config/mod.ts";
import type { Invitation } from "../../members/mod.ts";
import { CommandError } from "../error.ts";

const HEADER = "# Written by keva join, with the settings of the inviting node.\n" +
  "# Other members and all public keys are in the cluster's address book.\n" +
  "# keva.toml.example explains all settings.\n";

export type NewNode = {
  readonly invitation: Invitation;
  readonly location: Location;
};

/** A `keva.toml` with this node alone. `flags` replace the settings of the invitation. */
export function joinConfigText(
  { invitation, location }: NewNode,
  flags: Readonly<Record<string, string>> = {},
): string {
  const { name, clusterName, contacts } = invitation;
  const seeds = contacts.map(({ location }) => hostAndPort(location.host, location.peerPort));
  const values: Record<string, string> = {
    "cluster.name": clusterName,
    "cluster.seeds": seeds.join(","),
    ...invitation.settings,
    "cluster.may_found": "false",
    // An empty list switches keys on. They are all in the address book, and a copy would go stale.
    ...hasKeys(invitation) && { "keys.authorized_keys": "/dev/null" },
    ...flags,
  };
  const tables: Record<string, unknown> = {};
  for (const { name, path: [table = "", key] } of settings()) {
    const value = values[name];
    if (value === undefined) continue;
    tables[table] = key === undefined ? value : { ...tables[table] as object, [key]: value };
  }
  const node = {
    identity: name,
    address: location.host,
    keva_port: location.peerPort,
    user_port: location.userPort,
    wait_time: values["wait_time"],
  };
  return `${HEADER}\n${stringify({ ...tables, node: [node] })}`;
}

/** The settings that were given on the command line. */
export function flagsOf({ origin, value }: LoadedConfig): Record<string, string> {
  const given = settings().filter(({ path }) => origin(path).kind === "flag");
  return Object.fromEntries(given.map(({ name, path }) => [name, String(value(path))]));
}

export function hasKeys({ contacts }: Invitation): boolean {
  return contacts.some(({ keys }) => keys.length > 0);
}

/** The node's name as its host, with the ports of the inviting node. */
export function usualLocation({ name, contacts: [first] }: Invitation): Location {
  if (first !== undefined && !isLoopback(first.location.host)) {
    return { ...first.location, host: name };
  }
  throw new CommandError(
    `the cluster runs on this machine, so ${name} needs ports of its own, as in ` +
      "--listen 127.0.0.1:3814,127.0.0.1:3804",
  );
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
    [
      isWildcard(config.self.address),
      `other nodes cannot connect to ${config.self.address}; give an address that they can reach, ` +
      `and set network.listen to ${config.self.address}`,
    ],
  ];
  const problems = demands.flatMap(([isBroken, problem]) => isBroken ? [problem] : []);
  if (problems.length > 0) throw new CommandError(problems.join("\n"));
}
