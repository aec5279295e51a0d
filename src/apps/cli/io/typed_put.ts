/** A put that keeps the type of its key, also during an upgrade. It goes with the feature `keptTypes`. */

import { CommandError, utf8 } from "../../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type PutAnswer,
  type PutOptions,
} from "../../../client/mod.ts";
import { keptType, typeMismatchText } from "../../../model/mod.ts";

type Put = { readonly key: Uint8Array; readonly value: string | Uint8Array };

/** A node of 0.4.0 would make the value a string. So it gets the type that a new node would choose. */
export async function putKeepingType(
  client: KevaClient,
  { key, value }: Put,
  options: PutOptions,
): Promise<PutAnswer> {
  try {
    return await client.putKeepingType(key, value, options);
  } catch (error) {
    const isOld = error instanceof KevaError && error.code === "parameterUnknown";
    if (!isOld || error.effect !== "none") throw error;
  }
  const former = await client.get(key).catch((error) => {
    if (error instanceof KevaError && error.code === "forbidden") return null;
    throw error;
  });
  const bytes = typeof value === "string" ? utf8(value) : value;
  const type = former && keptType(former, { value: bytes, contentType: "" });
  if (type?.ok === false) {
    const advice = "correct it, or change the type with --content-type";
    throw new CommandError(`${typeMismatchText(key, type.error)}; ${advice}`);
  }
  return await client.put(key, value, { ...options, contentType: type?.value || undefined });
}
