/** The environment variable for a key. */

/** A name that is valid as a variable stays as it is. Others change as `db/url` does to `DB_URL`. */
export function variableName(name: string): string {
  if (/^[A-Za-z_]\w*$/.test(name)) return name;
  return name.replace(/\W/gu, "_").toUpperCase().replace(/^\d/, "_$&");
}
