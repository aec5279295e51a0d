/**
 * Refuses header fields that `fetch` cannot send. `fetch` reports them like a broken connection, so
 * a write would be repeated until the deadline, and then fail with an unknown effect.
 */

import { KevaError } from "../error.ts";

type Rule = { readonly form: RegExp; readonly code: string; readonly what: string };

/** Printable ASCII. `fetch` trims white space at the ends, such as a token file's "\n". */
const VISIBLE = /^[\t\n\r]*[\x20-\x7e]*[\t\n\r]*$/;

const RULES: Readonly<Record<string, Rule>> = {
  "content-type": { form: /^[\x20-\x7e]*$/, code: "contentTypeInvalid", what: "content type" },
  "idempotency-key": { form: VISIBLE, code: "idempotencyKeyInvalid", what: "idempotency key" },
  "authorization": { form: VISIBLE, code: "tokenUnsendable", what: "token" },
};

export function validateHeaderValues(fields: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(fields)) {
    const rule = RULES[name];
    if (rule === undefined || rule.form.test(value)) continue;
    throw new KevaError({
      code: rule.code,
      effect: "none",
      message: `the ${rule.what} has characters that HTTP does not allow, so nothing was sent`,
      next: "Use visible ASCII characters only.",
    });
  }
}
