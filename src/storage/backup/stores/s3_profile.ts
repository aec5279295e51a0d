/** Profiles in the files `~/.aws/credentials` and `~/.aws/config`. */

/** A profile's values by lower-case name. A nested value has a name like `s3.addressing_style`. */
export type ProfileValues = ReadonlyMap<string, string>;

/** Reads a profile of a credentials file. Lines above the first heading apply to all profiles. */
export function parseAwsCredentialsProfile(text: string, profile: string): ProfileValues {
  return sectionOf(text, ["", profile]);
}

/** Reads a profile of a config file, including the `[services NAME]` section that it refers to. */
export function parseAwsConfigProfile(text: string, profile: string): ProfileValues {
  const own = sectionOf(text, [`profile ${profile}`, ...profile === "default" ? [profile] : []]);
  const services = own.get("services");
  if (services === undefined) return own;
  return new Map([...own, ...sectionOf(text, [`services ${services}`])]);
}

function sectionOf(text: string, headings: readonly string[]): ProfileValues {
  const values = new Map<string, string>();
  let heading = "";
  /** The last name that had no value. Lines that are indented further are nested in it. */
  let parent: { readonly name: string; readonly indent: number } | undefined;
  for (const line of text.split("\n")) {
    const title = /^\s*\[([^\]]+)\]/.exec(line)?.[1];
    if (title !== undefined) {
      heading = title.trim().replace(/^(profile|services)\s+(["']?)(.*)\2$/, "$1 $3");
      parent = undefined;
    }
    const [, { length: indent } = "", given, rest = ""] = /^(\s*)(\w+)\s*=(.*)$/.exec(line) ?? [];
    if (given === undefined || !headings.includes(heading)) continue;
    const name = given.toLowerCase();
    // Trailing comments are removed, except after the secret key, which may contain `#` or `;`.
    const value = (name === "aws_secret_access_key" ? rest : rest.replace(/\s[#;].*/, "")).trim();
    if (parent !== undefined && indent <= parent.indent) parent = undefined;
    if (value === "") parent ??= { name, indent };
    else values.set(parent === undefined ? name : `${parent.name}.${name}`, value);
  }
  return values;
}
