/** What commands print so that a new node ends up where `deploy/keva.service` looks for it. */

import { ignoreDiskError, shellWord } from "../../../base/mod.ts";
import { CONFIG_FILE, leadsTo, SYSTEM_DIRECTORY } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "./messages.ts";

export const START_SERVICE = "systemctl enable --now keva";
export const SERVICE_FLAGS = `--no-serve -w ${SYSTEM_DIRECTORY}`;

/** Where the manual and the Debian package put the unit. */
const UNITS = ["/etc", "/usr/lib"].map((folder) => `${folder}/systemd/system/keva.service`);

export function hasUnit({ ports: { disk } }: Context): boolean {
  return UNITS.some((path) => ignoreDiskError(() => disk.exists(path)));
}

export function isServiceDirectory(context: Context, directory: string): boolean {
  return leadsTo(context, directory, SYSTEM_DIRECTORY);
}

/** False also if this user may not look into the directory of the service. */
export function hasServiceNode(context: Context): boolean {
  const has = (name: string) => context.ports.disk.exists(`${SYSTEM_DIRECTORY}/${name}`);
  return hasUnit(context) && ignoreDiskError(() => [CONFIG_FILE, "wal"].some(has)) === true;
}

/** The commands that make another machine like this one a member. */
export function serviceJoinLines(context: Context, invitation: string): string[] {
  return [`keva join ${invitation} ${SERVICE_FLAGS}`, ...hasUnit(context) ? [START_SERVICE] : []];
}

/**
 * For a node whose directory nobody chose. Its invitation is used up, so repeating the command
 * with other flags would not help. systemd gives a moved directory to the user of the service.
 */
export function warnIfServiceIsBypassed(context: Context, directory: string): void {
  if (!hasUnit(context) || hasServiceNode(context)) return;
  warn(
    context,
    "keva.service does not find this node; if systemd should run it, stop the node and run as " +
      `root: mv -T ${shellWord(directory)} ${SYSTEM_DIRECTORY} && ${START_SERVICE}`,
  );
}
