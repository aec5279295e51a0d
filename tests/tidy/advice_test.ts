/** Names of nodes and paths may contain anything, so the commands in messages must quote them. */

import assert from "node:assert/strict";
import { filesUnder, ROOT } from "../../tools/paths.ts";

const COMMAND = /keva (?:member \w+|drain|restore|recover|inspect \w+|serve -w)|"(?:mv|chmod \d+)/;
/** The argument that follows it in a template. */
const ARGUMENT = new RegExp(`(?:${COMMAND.source}) \\$\\{([^}]*)\\}`, "g");

Deno.test("the commands that messages advise quote their arguments", () => {
  const found = filesUnder("src").flatMap((file) =>
    Deno.readTextFileSync(`${ROOT}/${file}`).matchAll(ARGUMENT)
      .map(([text, argument = ""]) => ({ text: `${file}: ${text}`, argument })).toArray()
  );
  assert.ok(found.length > 10);
  const bare = found.filter(({ argument }) => !/shell(?:Word|Path)/.test(argument));
  assert.deepEqual(bare.map(({ text }) => text), [], "use shellWord or shellPath");
});
