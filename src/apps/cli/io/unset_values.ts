/** Refuses slips in the values of flags: nothing or the next flag after an unset variable, or two. */

import {
  type CommandUnknownOpts,
  InvalidArgumentError,
  type Option,
} from "@commander-js/extra-typings";
import { usageError } from "../../../base/mod.ts";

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

/** These say what a command works on. With other flags, the last one wins, as a script may expect. */
const SINGLE_FLAGS = ["--prefix", "--from", "--file", "--profile"];

/** Makes a second value of such a flag an error, unless the flag collects its values. */
export function refuseSecondValues({ options }: CommandUnknownOpts): void {
  for (const option of options) {
    if (!option.required || option.parseArg || !SINGLE_FLAGS.includes(option.long ?? "")) continue;
    option.argParser((value, earlier: string | undefined) => {
      if ((earlier ?? value) === value) return value;
      throw new InvalidArgumentError("Give this flag only once.");
    });
  }
}
