/** Recognises a configuration in YAML, such as that of mökv, in a text that is not valid TOML. */

/** Settings that only mökv is likely to have. etcd has `data-dir` and `log-level` too. */
const MOKV_SETTING =
  /^[ \t]*["']?(node-name|bind-addr|rpc-port|start-join-addrs|metrics-port|acl-(model?|policy)-file|(server|peer)-tls-(ca|cert|key)-file)["']?[ \t]*:/m;
const YAML_LINE = /^(---|%YAML|- |["']?[\w.-]+["']?[ \t]*:(\s|$))/;
const TOML_LINE = /^(\[\[?[\w.]+\]\]?\s*(#|$)|[\w.-]+\s*=)/;

/** Undefined for other texts, also for TOML with a colon by mistake, whose line is more helpful. */
export function explainYaml(given: string): string | undefined {
  // These remain of a file that was read in the wrong encoding.
  const text = given.replace(/[\0\ufeff\ufffd]/g, "");
  const lines = text.split(/[\r\n]/).filter((line) => !/^\s*(#|$)/.test(line));
  if (!YAML_LINE.test(lines[0]?.trim() ?? "")) return undefined;
  if (lines.some((line) => TOML_LINE.test(line))) return undefined;
  return MOKV_SETTING.test(text)
    ? "this is a configuration of mökv, in YAML, but Keva needs TOML with its own settings; " +
      'see the table "Settings of mökv" in docs/older_systems.md'
    : "this looks like YAML, but the configuration must be TOML; see keva.toml.example";
}
