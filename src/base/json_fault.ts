/** Finds where JSON is wrong, which `JSON.parse` does not say in every runtime and browser. */

export type JsonFault = {
  readonly offset: number;
  /** Such as `unexpected "," in line 1, column 12`. */
  readonly text: string;
};

const SPACE = /[ \t\r\n]*/y;
const LITERAL = /true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
const PART_OF_STRING = /[ !#-[\]-\uffff]+|\\(["\\/bfnrt]|u[\da-fA-F]{4})/y;

/** Undefined if the text is JSON. */
export function jsonFault(text: string): JsonFault | undefined {
  const offset = offsetOfFault(text);
  if (offset === undefined) return undefined;
  const [char] = text.slice(offset, offset + 2);
  const lines = text.slice(0, offset).split("\n");
  const place = `line ${lines.length}, column ${(lines.at(-1) ?? "").length + 1}`;
  return { offset, text: `unexpected ${char ? JSON.stringify(char) : "end"} in ${place}` };
}

function offsetOfFault(text: string): number | undefined {
  let at = 0;
  const take = (pattern: RegExp): boolean => {
    pattern.lastIndex = at;
    if (!pattern.test(text)) return false;
    at = pattern.lastIndex;
    return true;
  };
  const sign = (char: string): boolean => take(SPACE) && text[at] === char && ++at > 0;
  const restOfString = (): boolean => {
    while (take(PART_OF_STRING));
    return take(/"/y);
  };
  for (const closers: string[] = [];;) {
    if (closers.at(-1) === "}" && !(sign('"') && restOfString() && sign(":"))) return at;
    const closer = sign("[") ? "]" : sign("{") ? "}" : undefined;
    if (closer && !sign(closer)) {
      closers.push(closer);
      continue;
    }
    if (!closer && !(sign('"') ? restOfString() : take(LITERAL))) return at;
    while (sign(closers.at(-1) ?? "")) closers.pop();
    if (closers.length === 0) return at === text.length ? undefined : at;
    if (!sign(",")) return at;
  }
}
