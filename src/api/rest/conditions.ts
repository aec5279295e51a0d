/** Conditional requests (RFC 9110, section 13). An ETag is the revision in quotes. */

import { err, ok, type Result } from "../../base/mod.ts";
import type { Revision, WriteConditions } from "../service/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { type ParameterDocs, textParameter } from "../http/route.ts";

/**
 * A revision as an ETag. ETags are compared as text, so leading zeros are not allowed. At most 15
 * digits are allowed, so that the number is exact.
 */
const REVISION_TAG = /^"([1-9][0-9]{0,14})"$/;

export const conditionHeaders: ParameterDocs = {
  "If-Match": textParameter(
    "Only if the item has this revision, in quotes; *: only if there is one.",
    "*",
  ),
  "If-None-Match": textParameter(
    "Of a write: *, only if there is none. Of a read: revisions.",
    "*",
  ),
};

export function entityTag(revision: Revision): string {
  return `"${revision}"`;
}

/**
 * Parses If-Match and If-None-Match of a write; undefined if it has neither. A write can check only
 * one revision, so a list of ETags is refused.
 */
export function writeConditions(
  request: Request,
): Result<WriteConditions | undefined, HttpError> {
  const ifMatch = request.header("if-match");
  const ifNoneMatch = request.header("if-none-match");
  if (ifMatch === null && ifNoneMatch === null) return ok(undefined);
  if (ifMatch !== null && ifNoneMatch !== null) {
    return err(refusal("conditionInvalid", "If-Match and If-None-Match exclude each other."));
  }
  if (ifNoneMatch !== null) {
    if (ifNoneMatch === "*") return ok({ exists: false });
    return err(refusal("conditionInvalid", "If-None-Match of a write can only be *."));
  }
  if (ifMatch === "*") return ok({ exists: true });
  const tag = REVISION_TAG.exec(ifMatch as string);
  if (tag === null) {
    return err(refusal("conditionInvalid", "If-Match is neither one quoted revision nor *."));
  }
  return ok({ revision: Number(tag[1]) });
}

/** Whether an If-Match or If-None-Match list contains `revision`. With `weak`, `W/` tags count. */
export function matchesRevision(list: string, revision: Revision, weak: boolean): boolean {
  if (list === "*") return true;
  const wanted = entityTag(revision);
  return list.split(",").some((entry) => {
    const tag = entry.trim();
    return tag === wanted || (weak && tag === `W/${wanted}`);
  });
}
