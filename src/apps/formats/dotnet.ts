/** The variables from which .NET's configuration reads a setting as it would from appsettings.json. */

import { utf8 } from "../../base/mod.ts";
import { jsonOfStored } from "../../model/mod.ts";
import type { Entry } from "./entry.ts";

/** .NET has no lists or objects in variables, so each of their values gets a variable of its own. */
export function dotnetVariables(entry: Entry): Pick<Entry, "name" | "value">[] {
  const name = entry.name.replaceAll("/", "__");
  const json = jsonOfStored(entry);
  if (json === undefined || !/^[[{"n]/.test(json)) return [{ ...entry, name: allowedName(name) }];
  const variables: Pick<Entry, "name" | "value">[] = [];
  const open: [string, unknown][] = [[name, JSON.parse(json, asText)]];
  for (const [path, value] of open) {
    if (typeof value === "string") variables.push({ name: allowedName(path), value: utf8(value) });
    else {
      for (const [at, one] of Object.entries(value as object)) {
        open.push([`${path}__${at}`, one]);
      }
    }
  }
  return variables;
}

/** The same text for all names of keys and variables that .NET takes for one setting. */
export function dotnetId(name: string): string {
  return name.replace(/[/:]/g, "__").toUpperCase();
}

/** Numbers keep their digits. For null, an empty variable comes closest. */
function asText(_: string, value: unknown, context?: { source?: string }): unknown {
  if (value === null) return "";
  return typeof value === "string" || typeof value === "object" ? value : context?.source;
}

/** Dots and hyphens stay, as in Logging__LogLevel__Microsoft.AspNetCore. */
function allowedName(name: string): string {
  return name.replace(/[=\0]/g, "_");
}
