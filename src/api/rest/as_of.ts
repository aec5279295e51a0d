/** The header `Keva-As-Of`, with which an administrative change says what its caller knew. */

import type { Request } from "../http/request.ts";
import { type ParameterDocs, textParameter } from "../http/route.ts";

/** Not a query parameter, because nodes of earlier versions refuse those that they do not know. */
export const asOfHeader: ParameterDocs = {
  "Keva-As-Of": textParameter(
    "With `now`, nothing is changed, and the answer is 412 with a stamp in this header. With that " +
      "stamp, the change leaves alone what is newer, however late it arrives.",
    "now",
  ),
};

export function asOfIn(request: Request): { readonly asOf: string | undefined } {
  return { asOf: request.header("keva-as-of") ?? undefined };
}
