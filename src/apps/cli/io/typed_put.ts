/** A put that keeps the type of its key, also during an upgrade. It goes with the feature `keptTypes`. */

import { utf8 } from "../../../base/mod.ts";
import {
  type KevaClient,
  KevaError,
  type PutAnswer,
  type PutOptions,
} from "../../../client/mod.ts";
import { keptType, typeMismatchText } from "../../../model/mod.ts";
import type { Context } from "../context.ts";

type Put = {
  readonly client: KevaClient;
  readonly key: Uint8Array;
  readonly value: string | Uint8Array;
};

/**
 * Like `client.put`. But a node of 0.4.0 would make a value without a type a string, so it is told
 * the type that a new node would choose.
 */
export async function putKeepingType(
  { ports }: Context,
  put: Put,
  given: PutOptions,
): Promise<PutAnswer> {
  const { client, key, value } = put;
  if (given.contentType !== undefined) return await client.put(key, value, given);
  const options = { idempotencyKey: ports.random.bytes(16).toHex(), ...given };
  try {
    return await client.putKeepingType(key, value, options);
  } catch (error) {
    if (!(error instanceof KevaError) || error.code !== "parameterUnknown") throw error;
    // An attempt at another node may have succeeded. The idempotency key covers that, and a second
    // failure must not hide it, unless that node has refused the value too.
    return await putAtOldNode(put, options).catch((second) => {
      const isClear = error.effect === "none" || second.code === "typeMismatch";
      throw isClear || second.effect === "unknown" ? second : error;
    });
  }
}

async function putAtOldNode(
  { client, key, value }: Put,
  options: PutOptions,
): Promise<PutAnswer> {
  const former = await client.get(key).catch((error) => {
    if (error instanceof KevaError && error.code === "forbidden") return null;
    throw error;
  });
  const bytes = typeof value === "string" ? utf8(value) : value;
  const type = former && keptType(former, { value: bytes, contentType: "" });
  if (type?.ok === false) {
    const message = typeMismatchText(key, type.error);
    const next = "Correct it, or change the type with --content-type.";
    throw new KevaError({ code: "typeMismatch", effect: "none", message, next });
  }
  return await client.put(key, value, { ...options, contentType: type?.value || undefined });
}
