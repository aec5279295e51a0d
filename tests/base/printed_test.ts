import assert from "node:assert/strict";
import {
  escapedValuePreview,
  escapeForTerminal,
  parseQuotedKey,
  printedKey,
  shellPath,
  shellWord,
  utf8,
} from "../../src/base/mod.ts";
import { fc } from "../support/property.ts";
import { BASH, program, testWith } from "../support/needs.ts";

const bytes = fc.oneof(fc.uint8Array({ minLength: 1 }), fc.string({ unit: "binary" }).map(utf8));

function keyOf(printed: string): Uint8Array {
  const quoted = parseQuotedKey(printed);
  assert.ok(quoted.ok, printed);
  return quoted.value ?? utf8(printed);
}

Deno.test("a printed key names the key, whatever its bytes", async () => {
  await fc.assert(fc.property(bytes, (key) => {
    const printed = printedKey(key);
    assert.deepEqual(keyOf(printed), key);
    assert.doesNotMatch(printed, /(?! )[\p{C}\p{Z}]/u, "it is one harmless line");
    assert.match(
      printed,
      /^(?:[^ ]*|\$'.*'|"\$'.*'")$/u,
      "what stands behind a blank is not the key",
    );
  }));
});

Deno.test("printedKey() quotes what is not one plain word", () => {
  const cases: [string | Uint8Array, string][] = [
    ["services/eu/web-1:address=x", "services/eu/web-1:address=x"],
    ["größe/日本/ключ/🙂", "größe/日本/ключ/🙂"],
    ["a".repeat(4096), "a".repeat(4096)],
    ["two words", "$'two words'"],
    ["tab\tand\nline", "$'tab\\tand\\nline'"],
    ["it's", "$'it\\'s'"],
    ['say "hi"', `$'say "hi"'`],
    ["C:\\temp", "$'C:\\\\temp'"],
    ["-k", `"$'-k'"`],
    ["$'x'", `"$'\\x24\\x27x\\x27'"`],
    ["app/{c..c}onfig", "$'app/{c..c}onfig'"],
    ["a;reboot", "$'a;reboot'"],
    ["$(reboot)", "$'$(reboot)'"],
    ["red\x1b[31m", "$'red\\x1b[31m'"],
    ["admin\u202enimda", "$'admin\\xe2\\x80\\xaenimda'"],
    ["no\u00a0break", "$'no\\xc2\\xa0break'"],
    [Uint8Array.of(0, 0x61, 0x5c, 0xff), `"$'\\x00a\\x5c\\xff'"`],
  ];
  for (const [key, expected] of cases) {
    assert.equal(printedKey(typeof key === "string" ? utf8(key) : key), expected);
  }
});

const SIGNS = Array.from({ length: 127 }, (_, at) => String.fromCharCode(at + 1))
  .filter((sign) => /\W/.test(sign));
const TEXTS = [
  ...SIGNS.flatMap((sign) => [sign, `${sign}ls`, `a${sign}b`, `ab${sign}`]),
  ...["a\\b\\n", "$HOME `id` $(id)", "a\u202eb", "é \x1b", "{a,b}", "{c..c}", "[a]b", "a=~", "!!"],
  ...["it's !!", "--all", "$'x'", `"$'x'"`, "$'a'b'"],
];

const ZSH = program("zsh (Debian: zsh)", "zsh", "--version");

/** Each reads its input as if it was typed, so that `!` is replaced too. */
const SHELLS = {
  sh: ["-i"],
  bash: ["--norc", "--noediting", "-i"],
  zsh: ["-f", "-i", "-o", "interactivecomments", "+o", "zle"],
};

/** What a program gets for each word, where patterns match a file. Null if it is not one argument. */
async function pasted(
  name: keyof typeof SHELLS,
  words: readonly string[],
  flags: readonly string[] = [],
): Promise<(string | null)[]> {
  const cwd = await Deno.makeTempDir();
  try {
    await Deno.writeTextFile(`${cwd}/ab`, "");
    const streams = { stdin: "piped", stdout: "null", stderr: "null" } as const;
    const args = [...SHELLS[name], ...flags];
    const options = { args, cwd, env: { HOME: cwd }, detached: true, ...streams };
    const shell = new Deno.Command(name, options).spawn();
    const show = `show() { [ $# = 2 ] && printf '%s %s\\0' "$1" "$2" >> .out; }\n`;
    const lines = words.map((word, at) => `show ${at} ${word}\n`);
    await new Blob([show + lines.join("")]).stream().pipeTo(shell.stdin);
    await shell.status;
    const got = words.map((): string | null => null);
    for (const line of (await Deno.readTextFile(`${cwd}/.out`)).split("\0").slice(0, -1)) {
      got[parseInt(line)] = line.slice(line.indexOf(" ") + 1);
    }
    return got;
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}

const isPlain = (text: string) => printedKey(utf8(text)) === text;

/** Words of the signs whose meaning depends on their place. */
const WORDS = await fc.sample(
  fc.string({
    unit: fc.constantFrom(..."ab1é/.,:=+-%@#~^!${}{}[]", "..", "a=", "root"),
    minLength: 1,
    maxLength: 7,
  }),
  { numRuns: 5_000 },
);

for (const [name, need] of [["bash", BASH], ["zsh", ZSH]] as const) {
  testWith(`a printed key can be pasted into ${name}`, [need], async () => {
    const binary = Uint8Array.of(0, 0xff, ...utf8("a b\\n\"$HOME`id`!'\n"));
    const keys = [...TEXTS, ...WORDS, "a\0b"].map(utf8).concat(binary).map(printedKey);
    const words = await pasted(name, keys);
    assert.deepEqual(keys.filter((key, at) => printedKey(keyOf(words[at] ?? "")) !== key), []);
    assert.deepEqual(words.filter((word) => word?.startsWith("-")), [], "none is an option");
  });

  testWith(`an argument in a printed command can be pasted into ${name}`, [need], async () => {
    const words = [...["", ...TEXTS].map(shellWord), shellPath("-a b")];
    assert.doesNotMatch(words.join(""), /\p{C}/u);
    const flags = name === "zsh" ? ["-o", "extendedglob"] : [];
    assert.deepEqual(await pasted(name, words, flags), ["", ...TEXTS, "./-a b"]);
  });
}

testWith("sh changes no key that is printed without quotes", [BASH], async () => {
  const plain = [...TEXTS, ...WORDS].filter(isPlain);
  assert.deepEqual(await pasted("sh", plain), plain);
});

testWith("a sign is quoted only in a place where a shell changes it", [BASH, ZSH], async () => {
  const words = [..."{}[]*?~!#^$=%@+,:"]
    .flatMap((sign) => [sign, `${sign}ls`, `a${sign}b`, `ab${sign}`, `a/${sign}/b`, `a=${sign}`])
    .concat("{a}", "user:{42}:name", "{{a}}", "{}", "{a,b}", "{1..3}", "a,{b}", "a!=b", "a/b=~");
  const [bash, zsh] = [await pasted("bash", words), await pasted("zsh", words)];
  const unchanged = words.filter((word, at) => bash[at] === word && zsh[at] === word);
  assert.deepEqual(words.filter(isPlain), unchanged);
});

Deno.test("the forms that releases have printed still name their keys", () => {
  const forms = [
    ["$'user#1'", "user#1"],
    ["$'{a}~^]!$'", "{a}~^]!$"],
    ["a[1]*", "a[1]*"],
    ["$'-k'", "-k"],
    ["$'$\\'x\\''", "$'x'"],
    ["$'it\\'s!'", "it's!"],
    ["$'it\\'s\\x21'", "it's!"],
  ] as const;
  for (const [printed, key] of forms) assert.deepEqual(keyOf(printed), utf8(key));
});

Deno.test("parseQuotedKey() leaves other text alone, and refuses what is not clear", () => {
  for (const text of ["", "a", "'a b'", '"a b"', "$'a", "$a'", "a$'b'"]) {
    assert.deepEqual(parseQuotedKey(text), { ok: true, value: null }, text);
  }
  for (const text of ["$'it's'", "$'a\\qb'", "$'\\x1'", "$'a\\'"]) {
    assert.equal(parseQuotedKey(text).ok, false, text);
  }
});

Deno.test("escapedValuePreview() shows the beginning, without half a character", () => {
  assert.equal(escapedValuePreview(utf8('{"a": "ü\n"}')), '{"a": "ü\\n"}');
  assert.equal(escapedValuePreview(utf8("abcdef"), 3), "abc… (6 bytes)");
  assert.equal(escapedValuePreview(utf8("ab🙂cd"), 5), "ab… (8 bytes)");
  assert.equal(escapedValuePreview(Uint8Array.of(0x61, 0xff, 0x5c, 10)), "a\\xff\\\\\\n");
  assert.notEqual(escapedValuePreview(utf8("\\n")), escapedValuePreview(utf8("\n")));
  assert.notEqual(escapedValuePreview(utf8("\\xff")), escapedValuePreview(Uint8Array.of(0xff)));
});

Deno.test("escapeForTerminal() keeps what can be read, and disarms the rest", () => {
  const text = 'C:\\temp\tü 👨‍👩‍👧\r\n{"a": 1}\n';
  assert.equal(escapeForTerminal(utf8(text)), text);
  const hostile = "\x1b]0;title\x07 a\rb \x9b31m \u202eabc \x7f";
  assert.equal(
    escapeForTerminal(utf8(hostile)),
    "\\x1b]0;title\\x07 a\\rb \\xc2\\x9b31m \\xe2\\x80\\xaeabc \\x7f",
  );
  assert.equal(escapeForTerminal(Uint8Array.of(0x89, 0x50, 0x4e, 0x47, 10)), "\\x89PNG\\n");
});
