/** Refuses what an unset shell variable leaves of a flag's value: nothing, or the next flag. */

import type { CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { usageError } from "../../base/mod.ts";

const MAY_BE_EMPTY = new WeakSet<object>();

/** Marks an option whose empty value has a meaning, or is checked by its command. */
export function mayBeEmpty<T extends Pick<Option, "flags">>(option: T): T {
  MAY_BE_EMPTY.add(option);
  return option;
}

export function checkFlagValues(command: CommandUnknownOpts): void {
  const flags = new Set<unknown>(command.options.flatMap(({ short, long }) => [short, long])).add(
    "--",
  );
  for (const option of command.options) {
    const name = option.attributeName();
    if (command.getOptionValueSource(name) !== "cli") continue;
    for (const value of [command.getOptionValue(name)].flat()) {
      if (value === "" && !MAY_BE_EMPTY.has(option)) {
        throw usageError(`the value of ${option.long} is empty; give one, or leave the flag out`);
      }
      if (typeof value === "string" && flags.has(value.split("=")[0])) {
        throw usageError(`${option.long} has no value before the next flag; give it one`);
      }
    }
  }
}
