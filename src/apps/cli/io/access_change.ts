/** Tells what else a change of a credential has added or ended. */

import { Option } from "@commander-js/extra-typings";
import { shellWord } from "../../../base/mod.ts";
import type { TokenChange } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectionFlags, connectionWords } from "./connection_flags.ts";
import { printNotice, reportUnconfirmedNodes } from "./messages.ts";

export function revokeOwnOption() {
  return new Option("--force", "do it even if you are using that credential");
}

export function reportCreation(
  context: Context,
  change: Pick<TokenChange, "rules" | "rulesOfName" | "pending">,
): void {
  const { rules = [], rulesOfName = [], pending } = change;
  for (const rule of rules) printNotice(context, `added the rule: ${rule}`);
  for (const rule of rulesOfName) printNotice(context, `this rule applies to the name: ${rule}`);
  reportUnconfirmedNodes(context, pending, "may not accept it yet");
}

export function reportRevocation(
  context: Context,
  change: Partial<TokenChange> & Pick<TokenChange, "pending">,
  { what, flags }: { readonly what: "token" | "certificate"; readonly flags: ConnectionFlags },
): void {
  const { name = "", rules = [], rulesOfName = [], pending, leases } = change;
  for (const rule of rules) printNotice(context, `removed the rule: ${rule}`);
  for (const rule of rulesOfName) {
    printNotice(context, `the name cannot be used again while this rule is there: ${rule}`);
  }
  reportUnconfirmedNodes(context, pending, `may still accept the ${what}`);
  if (leases === undefined) return;
  const command = ["keva lease revoke --owner", shellWord(name), ...connectionWords(flags)].join(
    " ",
  );
  printNotice(
    context,
    `its leases (${leases}) stay until they expire, and a ${what} that replaces it may ` +
      `still renew them; if it was stolen, "${command}" ends them`,
  );
}
