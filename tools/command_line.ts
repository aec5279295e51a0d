/** Reads the flags of development tasks, and prints how a task is used. */

import { parseArgs } from "node:util";
import { skipRuntimeTeardown } from "./exit.ts";

type FlagKind =
  | "switch" // Has no value.
  | "text"
  | "amount" // A number above 0.
  | "count" // A whole number above 0.
  | "seed"; // A whole number from 0 on.

type Flags = { readonly [name: string]: FlagKind };

/** Flags that are not given are undefined, and switches are false. */
type FlagValues<F extends Flags> = {
  readonly [Name in keyof F]: F[Name] extends "switch" ? boolean
    : F[Name] extends "text" ? string | undefined
    : number | undefined;
};

/** The flags of the running task; see {@link orUsage}. */
export function taskFlags<const F extends Flags>(usage: string, flags: F): FlagValues<F> {
  return orUsage(usage, () => parseFlags(Deno.args, flags));
}

/**
 * Returns what `parse` returns. If that is undefined, which stands for `--help`, this prints `usage`
 * and ends the process. If `parse` throws, it prints the message and the first paragraph of `usage`.
 */
export function orUsage<T>(usage: string, parse: () => T | undefined): T {
  skipRuntimeTeardown(); // Every task begins here.
  try {
    const parsed = parse();
    if (parsed !== undefined) return parsed;
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${usage.split("\n\n")[0]}`);
    Deno.exit(2);
  }
  console.log(usage);
  Deno.exit(0);
}

/** Undefined for `--help`. Throws if a flag is unknown or has a wrong value. */
export function parseFlags<const F extends Flags>(
  args: readonly string[],
  flags: F,
): FlagValues<F> | undefined {
  const kinds = Object.entries(flags);
  const options = Object.fromEntries(
    kinds.map(([name, kind]) =>
      [name, { type: kind === "switch" ? "boolean" : "string" }] as const
    ),
  );
  const values = parseValues([...args], { ...options, help: { type: "boolean", short: "h" } });
  if (values["help"] === true) return undefined;
  return Object.fromEntries(
    kinds.map(([name, kind]) => [name, valueOf(name, kind, values[name])]),
  ) as FlagValues<F>;
}

type Options = NonNullable<NonNullable<Parameters<typeof parseArgs>[0]>["options"]>;

function parseValues(args: string[], options: Options): Record<string, unknown> {
  try {
    return parseArgs({ args, options }).values;
  } catch (error) {
    // The further sentences are about positional arguments, which no task has.
    throw new Error((error as Error).message.replace(/\. .*/s, ""));
  }
}

function valueOf(name: string, kind: FlagKind, value: unknown): unknown {
  if (kind === "switch") return value === true;
  if (kind === "text" || value === undefined) return value;
  const number = value === "" ? NaN : Number(value);
  const isAllowed = Number.isFinite(number) && (kind === "seed" ? number >= 0 : number > 0) &&
    (kind === "amount" || Number.isSafeInteger(number));
  if (isAllowed) return number;
  const allowed = {
    amount: "numbers above 0",
    count: "whole numbers above 0",
    seed: "whole numbers from 0 on",
  }[kind];
  throw new Error(`--${name} is "${value}"; allowed: ${allowed}`);
}
