/** The environment variable for a key. */

/**
 * A name that is valid as a variable stays as it is. Others change as `db/url` does to `DB_URL`,
 * with `separator` in place of each slash.
 */
export function variableName(name: string, separator = "_"): string {
  if (/^[A-Za-z_]\w*$/.test(name)) return name;
  return name.split("/").map((part) => part.replace(/\W/gu, "_").toUpperCase())
    .join(separator).replace(/^\d/, "_$&");
}
