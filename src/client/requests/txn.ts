/** Converts transactions to JSON, and their results from JSON. */

import { bytesFromJsonField, pickLeaseOrExpiry } from "../encoding/json_fields.ts";
import type {
  Transaction,
  TransactionAnswer,
  TransactionCheck,
  TransactionResult,
  TransactionStep,
} from "../types.ts";
import { bytesOf, isBinary, wellFormed } from "../encoding/key_target.ts";
import { undefinedOption } from "../options.ts";
import { jsonText } from "../encoding/values.ts";

export const TXN_ROUTE = "/v1/storage/txn";
const LIMITS = ["prefix", "start", "end", "ifRevision", "lease"];

export function transactionToJson(transaction: Transaction): string {
  if ("checks" in transaction && transaction.checks === undefined) throw undefinedOption("checks");
  const { checks = [], then = [], else: otherwise = [], ...unknown } = transaction;
  // Unknown fields are sent too, so that the node can report them as errors.
  return JSON.stringify({
    ...unknown,
    checks: checks.map(encoded),
    then: then.map(encoded),
    else: otherwise.map(encoded),
  });
}

export function parseTransactionAnswer(json: Record<string, unknown>): TransactionAnswer {
  const { revision, failedCheck, results } = json;
  return {
    revision: Number(revision),
    branch: json["branch"] === "then" ? "then" : "else",
    failedCheck: failedCheck === undefined ? null : Number(failedCheck),
    results: (results as readonly Record<string, unknown>[]).map(resultOf),
  };
}

/**
 * Converts a check or step for JSON. Bytes in a field `x` become base64 in `xBase64`, and a bigint
 * becomes text, because JSON numbers lose digits.
 */
function encoded(operation: TransactionCheck | TransactionStep): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(operation)) {
    // JSON would drop it, and the step would reach further.
    if (value === undefined && LIMITS.includes(name)) throw undefinedOption(name);
    if (typeof value === "object" && !isBinary(value)) jsonText(value, `the ${name} of a step`);
    if (typeof value === "string") wellFormed(value);
    if (isBinary(value)) fields[`${name}Base64`] = bytesOf(value as Uint8Array).toBase64();
    else if (name === "ttlMs" && value !== undefined) {
      fields["ttl"] = Math.round(Number(value)) / 1000;
    } else fields[name] = typeof value === "bigint" ? String(value) : value;
  }
  return fields;
}

function resultOf(result: Record<string, unknown>): TransactionResult {
  if ("found" in result) return { kind: "got", item: itemOf(result) };
  if ("existed" in result) return { kind: "changed", existed: result["existed"] === true };
  if ("deleted" in result) return { kind: "deleted", count: Number(result["deleted"]) };
  if ("bytes" in result) return { kind: "appended", bytes: Number(result["bytes"]) };
  return { kind: "number", value: BigInt(String(result["value"])) };
}

function itemOf(result: Record<string, unknown>) {
  const value = bytesFromJsonField(result, "value");
  if (value === undefined) return null;
  const { revision, contentType } = result;
  const about = { contentType: String(contentType), ...pickLeaseOrExpiry(result) };
  return { value, ...about, revision: Number(revision) };
}
