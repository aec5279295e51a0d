/** Recognises a configuration in YAML, such as that of mökv, an older store that Keva replaces. */

/** Settings that identify mökv. `data-dir` and `log-level` are left out, as etcd has them too. */
const MOKV_SETTING =
  /^[ \t]*["']?(node-name|bind-addr|rpc-port|start-join-addrs|metrics-port|acl-(model?|policy)-file|(server|peer)-tls-(ca|cert|key)-file)["']?[ \t]*:/m;
const YAML_LINE = /^(---|%YAML|- |["']?[\w.-]+["']?[ \t]*:(\s|$))/;
const TOML_LINE = /^(\[\[?[\w.]+\]\]?\s*(#|$)|[\w.-]+\s*=)/;

/** An error message if the text is YAML. Undefined otherwise, also for TOML with a stray colon. */
export function errorMessageIfYaml(given: string): string | undefined {
  // Removes the characters that result from reading a file in the wrong encoding.
  const text = given.replace(/[\0\ufeff\ufffd]/g, "");
  const lines = text.split(/[\r\n]/).filter((line) => !/^\s*(#|$)/.test(line));
  if (!YAML_LINE.test(lines[0]?.trim() ?? "")) return undefined;
  if (lines.some((line) => TOML_LINE.test(line))) return undefined;
  return MOKV_SETTING.test(text)
    ? "this is a configuration of mökv, in YAML, but Keva needs TOML with its own settings; " +
      'see the table "Settings of mökv" in docs/older_systems.md'
    : "this looks like YAML, but the configuration must be TOML; see keva.toml.example";
}
