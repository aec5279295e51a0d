/** Profiles in the files `~/.aws/credentials` and `~/.aws/config`. */

/** The values by their names in lower case. A nested value is called like `s3.addressing_style`. */
export type ProfileValues = ReadonlyMap<string, string>;

/** Lines before the first heading belong to every profile. */
export function credentialsProfile(text: string, profile: string): ProfileValues {
  return sectionOf(text, ["", profile]);
}

/** Includes what the profile's `[services NAME]` says about S3. */
export function configProfile(text: string, profile: string): ProfileValues {
  const own = sectionOf(text, [`profile ${profile}`, ...profile === "default" ? [profile] : []]);
  const services = own.get("services");
  if (services === undefined) return own;
  return new Map([...own, ...sectionOf(text, [`services ${services}`])]);
}

function sectionOf(text: string, headings: readonly string[]): ProfileValues {
  const values = new Map<string, string>();
  let heading = "";
  /** A name without a value. The lines that are indented further belong to it. */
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
    // A secret may contain anything, also what looks like a comment.
    const value = (name === "aws_secret_access_key" ? rest : rest.replace(/\s[#;].*/, "")).trim();
    if (parent !== undefined && indent <= parent.indent) parent = undefined;
    if (value === "") parent ??= { name, indent };
    else values.set(parent === undefined ? name : `${parent.name}.${name}`, value);
  }
  return values;
}
