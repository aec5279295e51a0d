/** What a stored value means to a program, according to its content type. */

/** Whether values of this type are JSON. */
export function isJsonType(contentType: string): boolean {
  return /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(contentType);
}

/** The value as a program gets it. Throws `SyntaxError` if its type says JSON, but it is not. */
export function parseTypedValue(text: string, contentType: string): unknown {
  return isJsonType(contentType) ? JSON.parse(text) : text;
}
