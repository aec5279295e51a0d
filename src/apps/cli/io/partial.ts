/** The flag and the notice for a caller that may see only some keys of a prefix. */

import { Option } from "@commander-js/extra-typings";
import type { Context } from "../context.ts";
import { printNotice } from "./messages.ts";

export function partialOption() {
  return new Option("--partial", "go on with the keys that you may see, if those are not all");
}

/** The `onPartial` of a command that only shows keys. */
export function noteIfPartial(context: Context): () => void {
  let isNoted = false;
  return () => {
    if (!isNoted) printNotice(context, "this is partial: you may not see all of these keys");
    isNoted = true;
  };
}
