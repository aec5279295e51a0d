/** The manual page is valid, and has the help of every command. */

import assert from "node:assert/strict";
import { manualPage } from "../../tools/release/manual.ts";
import { keva } from "../apps/cli/fake_context.ts";
import { program, testWith } from "../support/needs.ts";

const MANDOC = program("mandoc", "mandoc", "/dev/null");

testWith(
  "keva.1 has no warnings, and has all commands with options and examples",
  [MANDOC],
  async () => {
    const file = Deno.makeTempFileSync();
    const mandoc = (...args: string[]): string =>
      new TextDecoder().decode(
        new Deno.Command("mandoc", { args: [...args, file] }).outputSync().stdout,
      );
    try {
      Deno.writeTextFileSync(file, await manualPage("2026-01-31"));
      assert.equal(mandoc("-Tlint", "-Wwarning"), "");
      // deno-lint-ignore no-control-regex
      const page = mandoc("-Tutf8").replace(/.\x08/g, "").replace(/\s+/g, " ");
      const names = (await keva(["--help"])).stdout.match(/(?<=^ {2})(?!keva|help)[a-z][\w-]+/gm) ??
        [];
      assert.ok(names.length > 30);
      for (const name of [...names, "token create"]) {
        const { stdout } = await keva([...name.split(" "), "--help"]);
        const parts =
          stdout.match(/(?<=^Usage: ).*|(?<=^ +(-\w, )?)--(?!help)\S+|(?<=^ {2})keva .*/gm) ?? [];
        for (const part of parts) assert.ok(page.includes(part.replace(/\s+/g, " ")), part);
      }
    } finally {
      Deno.removeSync(file);
    }
  },
);
