/** Validates a value with any library that implements Standard Schema, such as zod or valibot. */

import { printableText } from "../../base/mod.ts";
import { awaitProgram } from "../callbacks.ts";
import { Deadline } from "../deadline.ts";
import { invalidArgument } from "../error.ts";
import { typeNameOf } from "./key_target.ts";
import type { Schema } from "../types.ts";
import { invalidValue } from "./values.ts";

const TIMEOUT_MS = 10_000;
const ISSUES_SHOWN_MAX = 5;

export function checkSchema(schema: Schema<unknown> | undefined): void {
  if (schema === undefined || typeof schema?.["~standard"]?.validate === "function") return;
  throw invalidArgument(
    "schema is no Standard Schema",
    "Use one of zod 3.24, valibot 1.0 or later.",
  );
}

/** Returns the schema's output. Throws `valueInvalid`, also if the schema throws or does not return. */
export async function validate<T>(
  schema: Schema<T>,
  input: unknown,
  { name, signal }: { name: string; signal: AbortSignal },
): Promise<T> {
  const deadline = new Deadline(TIMEOUT_MS, signal);
  const { copy, parts } = mutableCopy(input);
  const run = async () => await schema["~standard"].validate(copy);
  const result = await awaitProgram(run(), deadline.signal).catch((cause) => {
    const what = deadline.timedOut ? `did not return within ${deadline.text}` : `threw ${cause}`;
    throw invalidValue(`the schema of ${name} ${what}`, "Correct the value or the schema.", cause);
  }).finally(() => deadline.clear());
  // The output may contain them, and must be as read-only as the objects without a schema.
  for (const part of parts) Object.freeze(part);
  if (!result.issues) return result.value;
  const shown = [...result.issues].slice(0, ISSUES_SHOWN_MAX).map(({ message, path = [] }) => {
    const place = [...path].map((step) => String(typeof step === "object" ? step.key : step)).join(
      "/",
    );
    return printableText(place === "" ? message : `${place}: ${message}`);
  });
  throw invalidValue(
    `${name} does not fit the schema: ${shown.join("; ")}`,
    "Correct the value.",
    result.issues,
  );
}

/** A schema may write to its input, or to a copy that is as read-only as the input, as ArkType does. */
function mutableCopy(input: unknown): { copy: unknown; parts: readonly object[] } {
  const root = { copy: input };
  const parts: Record<string, unknown>[] = [root];
  // The loop also visits what it appends. Recursion could exhaust the stack on deep JSON.
  for (const part of parts) {
    for (const [name, value] of Object.entries(part)) {
      const type = typeof value === "object" && typeNameOf(value);
      if (type !== "Object" && type !== "Array") continue;
      const inner = Array.isArray(value) ? [...value] : { ...value as object };
      parts.push(part[name] = inner as Record<string, unknown>);
    }
  }
  return { copy: root.copy, parts };
}

/** Compares two outputs. Instances of classes count as different, except for dates and URLs. */
export function isSameOutput(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  const prototype = Object.getPrototypeOf(a);
  if (prototype !== Object.getPrototypeOf(b)) return false;
  if (a instanceof Date || a instanceof URL) return a.toJSON() === (b as Date).toJSON();
  if (prototype !== null && prototype !== Object.prototype && !Array.isArray(a)) return false;
  const entries = Object.entries(a);
  return entries.length === Object.keys(b).length &&
    entries.every(([name, value]) =>
      Object.hasOwn(b, name) && isSameOutput(value, Reflect.get(b, name))
    );
}
