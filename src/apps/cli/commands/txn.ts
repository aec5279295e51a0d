/** `keva txn`: checks, reads and changes several keys in one transaction. */

import { fromBase64, fromUtf8, limits, usageError, utf8 } from "../../../base/mod.ts";
import type { Transaction, TransactionResult } from "../../../client/mod.ts";
import { connect } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import { openInput } from "../io/input.ts";
import { terminalSafeJson } from "../../common/mod.ts";
import { readJsonValues, readLines } from "../../formats/mod.ts";
import {
  clientCommand,
  clientWriteOptions,
  idempotencyKeyOption,
  timeoutOption,
} from "../io/options.ts";
import { checkPrefixReach, rawPrefixOption, type ReachFlags } from "../io/prefix_reach.ts";

const EPILOGUE = `
Input and output are JSON in the format of POST /v1/storage/txn. If all "checks" hold, the steps
in "then" are executed, otherwise those in "else". Either all steps take effect or none. Checks:
revision, exists, absent, value. Steps: get, put, delete, delete-range, sum, min, max, append. The
exit code is 0 for both branches. The prefix of a delete-range ends with a slash.

Example, which changes a counter and a log together:
  echo '{"then": [{"op": "sum", "key": "visits", "value": 1},
                  {"op": "append", "key": "log", "value": "one more"}]}' | keva txn`;

const EXAMPLE = '{"checks": [], "then": [{"op": "put", "key": "a", "value": "b"}], "else": []}';

export function txnCommand(context: Context) {
  return clientCommand("txn")
    .summary("check, read and change several keys in one transaction")
    .description("Executes a transaction from a file or from standard input.")
    .argument("[file]", "the file with the transaction (default: standard input)")
    .option("-f, --file <path>", "the same as FILE")
    .option("--json", "has no effect, because the output is always JSON")
    .addOption(rawPrefixOption())
    .addOption(idempotencyKeyOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (file, options) => {
      if (file !== undefined && options.file !== undefined) {
        throw usageError("give the file as an argument or by --file, not both");
      }
      const transaction = await read(context, file ?? options.file);
      checkDeletedRanges(transaction, options);
      const client = await connect(context, options);
      const answer = await client.txn(transaction, clientWriteOptions(options));
      const { revision, branch, failedCheck } = answer;
      const results = answer.results.map(shown);
      const line = failedCheck === null
        ? { revision, branch, results }
        : { revision, branch, failedCheck, results };
      context.stdout.write(terminalSafeJson(line));
    });
}

/** Reads a transaction and checks only its structure. The node checks everything else. */
async function read(context: Context, file: string | undefined): Promise<Transaction> {
  const missing = "there is no transaction; name a file, or send it through a pipe";
  const sizeMax = limits.valueBytesCeiling;
  const lines = readLines(openInput(context, { file, missing }).chunks, sizeMax);
  let transaction: unknown;
  for await (const { line, value } of readJsonValues(lines, sizeMax)) {
    if (transaction !== undefined) {
      throw usageError(`line ${line}: a second transaction begins here; only one is allowed`);
    }
    transaction = value;
  }
  const fault = faultIn(transaction);
  if (fault === null) return transaction as Transaction;
  throw usageError(`${fault}; a transaction has the form ${EXAMPLE}`);
}

function faultIn(json: unknown): string | null {
  if (json === undefined) return "the input is empty";
  if (Array.isArray(json)) return 'a list of steps must be in "then"';
  if (typeof json !== "object" || json === null) return "the input is not a JSON object";
  for (const name of ["checks", "then", "else"]) {
    const { [name]: list = [] } = json as Record<string, unknown>;
    if (!Array.isArray(list)) return `"${name}" must be a list`;
    const at = list.findIndex((one) => typeof one !== "object" || one === null);
    if (at >= 0) return `number ${at + 1} in "${name}" is not an object`;
  }
  return null;
}

function checkDeletedRanges(transaction: Transaction, flags: ReachFlags): void {
  for (const step of [...transaction.then ?? [], ...transaction.else ?? []]) {
    const prefix = step.op === "delete-range" ? prefixIn(step) : undefined;
    if (prefix?.length) checkPrefixReach(prefix, flags);
  }
}

/** Undefined if it is absent or malformed. The node judges that, and an empty one. */
function prefixIn(
  { prefix, prefixBase64 }: Readonly<Record<string, unknown>>,
): Uint8Array | undefined {
  if (typeof prefix === "string") return utf8(prefix);
  return typeof prefixBase64 === "string" ? fromBase64(prefixBase64) : undefined;
}

function shown(result: TransactionResult): Record<string, unknown> {
  switch (result.kind) {
    case "got": {
      if (result.item === null) return { found: false };
      const { value, ...about } = result.item;
      const text = fromUtf8(value);
      const encoded = text.ok ? { value: text.value } : { valueBase64: value.toBase64() };
      return { found: true, ...about, ...encoded };
    }
    case "changed":
      return { existed: result.existed };
    case "deleted":
      return { deleted: result.count };
    case "number":
      return { value: String(result.value) };
    case "appended":
      return { bytes: result.bytes };
  }
}
