/** The header `Keva-Job`, which marks writes that a revert can later undo together. */

import type { HeaderParameters } from "./define_route.ts";
import type { Request } from "./request.ts";

export const jobHeader: HeaderParameters = {
  "Keva-Job": {
    description: "Eight hexadecimal digits. A diff or revert with this job has only such writes.",
    schema: { type: "string", pattern: "^[0-9a-fA-F]{8}$" },
    example: "5e1f00d1",
    read: jobOf,
  },
};

const NONE = {};

export function jobOf(request: Request): { readonly asJob?: string } {
  const asJob = request.header("keva-job");
  return asJob === null ? NONE : { asJob };
}
