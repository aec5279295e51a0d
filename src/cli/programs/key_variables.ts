/** Turns keys into the environment variables of a program. */

import {
  bytesText,
  CommandError,
  fromUtf8,
  listText,
  printableText,
  printedKey,
  utf8,
} from "../../base/mod.ts";
import { dotnetId, dotnetVariables } from "../formats/dotnet.ts";
import { variableValue } from "../formats/variable_value.ts";
import { variableName } from "../formats/variable_name.ts";

/**
 * Variables with which whoever may write keys could run code on this machine, or redirect the
 * program's traffic. A star stands for any text. Letter case is ignored, as some programs do.
 */
const UNSAFE_NAMES = [
  // The loader and the C library
  "PATH LD_* DYLD_* GCONV_PATH GLIBC_TUNABLES LOCPATH NLSPATH MALLOC_* HOSTALIASES RES_OPTIONS",
  // Where programs look for their configuration and their helpers
  "HOME XDG_* TMPDIR SHELL EDITOR VISUAL *PAGER BROWSER LESSOPEN LESSCLOSE *_ASKPASS KUBECONFIG",
  // Shells
  "IFS CDPATH PS4 PROMPT_COMMAND SHELLOPTS BASHOPTS BASH_* ZDOTDIR FPATH MAKEFLAGS MAKEFILES TAR_OPTIONS",
  // Runtimes
  "NODE_OPTIONS NODE_PATH NODE_EXTRA_CA_CERTS NODE_TLS_* NPM_CONFIG_* YARN_* DENO_* BUN_*",
  "PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONINSPECT PYTHONWARNINGS PYTHONBREAKPOINT PIP_*",
  "PYTHONUSERBASE PYTHONPLATLIBDIR PYTHONPYCACHEPREFIX GUNICORN_CMD_ARGS",
  "PERL5* PERLLIB RUBYOPT RUBYLIB GEM_HOME GEM_PATH BUNDLE_GEMFILE PHPRC PHP_INI_* LUA_*",
  "*JAVA_OPTIONS JAVA_TOOL_OPTIONS JAVA_OPTS JAVA_HOME CLASSPATH ERL_* ELIXIR_* GOFLAGS GODEBUG",
  "DOTNET_STARTUP_HOOKS DOTNET_ROOT DOTNET_ADDITIONAL_DEPS CORECLR_* COR_*",
  "GIT_SSH* GIT_CONFIG* GIT_EXEC_PATH GIT_EXTERNAL_DIFF GIT_EDITOR GIT_PROXY_COMMAND GIT_SSL_*",
  // Proxies and trust
  "HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY SSL_CERT_FILE SSL_CERT_DIR SSLKEYLOGFILE *_CA_BUNDLE",
  "OPENSSL_* KEVA_* _KEVA_*",
];
const UNSAFE = new RegExp(
  `^(${UNSAFE_NAMES.join(" ").replaceAll("*", ".*").replaceAll(" ", "|")})$`,
  "i",
);

/** Linux starts no program with a longer variable, or with much more than this in all. */
const VARIABLE_BYTES_MAX = 128 * 1024 - 2;
const ENVIRONMENT_BYTES_MAX = 1024 * 1024;
/** Each variable also takes a pointer, an equals sign and a zero byte. */
const OVERHEAD_BYTES = 10;

const NAMES_SHOWN_MAX = 5;

export type Variables = ReadonlyMap<string, string>;

export type PrefixItems = {
  readonly prefix: Uint8Array;
  readonly items: readonly Item[];
};

type Item = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType?: string;
  readonly revision?: number;
};

type Candidate = Pick<Item, "key" | "value"> & {
  readonly name: string;
  /** Whether the key is spelled like the name. */
  readonly isExact: boolean;
  /** Whether it is one of several variables of a list or object. */
  readonly isPart: boolean;
};

export type VariableOptions = {
  /** The unsafe variables that keys may set. */
  readonly allow: readonly string[];
  readonly uppercase?: boolean | undefined;
  readonly separator?: string | undefined;
  readonly dotnet?: boolean | undefined;
};

export type KeyVariables = {
  readonly variables: Variables;
  /** Why keys were left out. */
  readonly warnings: readonly string[];
};

/**
 * Later prefixes override earlier ones, and a key that is spelled like its variable overrides one
 * that is converted to it. Throws {@link CommandError} if the result is ambiguous.
 */
export function keyVariables(
  prefixes: readonly PrefixItems[],
  options: VariableOptions,
): KeyVariables {
  const chosen = new Map<string, { name: string; text: string; setting: string }>();
  const idOf = (name: string) => options.dotnet ? dotnetId(name) : name;
  const warnings: string[] = [];
  let bytes = 0;
  for (const { prefix, items } of prefixes) {
    const settingOf = (key: Uint8Array) => idOf(spelling(key, prefix));
    // A list replaces that of an earlier prefix as a whole, even if it is shorter.
    const settings = new Set(options.dotnet ? items.map(({ key }) => settingOf(key)) : []);
    for (const [id, { setting }] of chosen) if (settings.has(setting)) chosen.delete(id);
    const taken = new Map<string, Candidate>();
    const candidates = items.flatMap((item) => candidatesOf(item, prefix, options));
    for (const candidate of candidates.sort((a, b) => Number(b.isExact) - Number(a.isExact))) {
      const { key, name, value, isPart } = candidate;
      const [text, other] = [fromUtf8(value), taken.get(idOf(name))];
      const leaveOut = (reason: string) =>
        warnings.push(
          `${isPart ? `${printableText(name)} of ` : ""}${printedKey(key)} is left out: ${reason}`,
        );
      if (name === "") leaveOut("it is the prefix itself, and has no name");
      else if (other?.isExact) {
        leaveOut(`${printedKey(other.key)} overrides it; delete one of them`);
      } else if (UNSAFE.test(name) && !options.allow.includes(name)) {
        leaveOut(`${name} can change what the program runs or trusts; --allow ${name} sets it`);
      } else if (!text.ok || text.value.includes("\0")) leaveOut("its value is not text");
      else if (name.length + value.length > VARIABLE_BYTES_MAX) {
        leaveOut("its value is too long for a variable");
      } else if (other !== undefined) {
        const both = `${printedKey(other.key)} and ${printedKey(key)}`;
        throw new CommandError(`${both} both become the variable ${name}; delete one of them`);
      } else {
        taken.set(idOf(name), candidate);
        chosen.set(idOf(name), { name, text: text.value, setting: settingOf(key) });
      }
    }
  }
  const variables = new Map(chosen.values().map(({ name, text }) => [name, text]));
  for (const [name, text] of variables) bytes += name.length + utf8(text).length + OVERHEAD_BYTES;
  if (bytes <= ENVIRONMENT_BYTES_MAX) return { variables, warnings };
  const most = bytesText(ENVIRONMENT_BYTES_MAX);
  throw new CommandError(`the variables would take more than ${most}; name a longer prefix`);
}

function spelling(key: Uint8Array, prefix: Uint8Array): string {
  return new TextDecoder().decode(key.subarray(prefix.length));
}

function candidatesOf(
  { key, value, contentType = "" }: Item,
  prefix: Uint8Array,
  { uppercase, separator, dotnet }: VariableOptions,
): Candidate[] {
  const spelled = spelling(key, prefix);
  const variables = dotnet
    ? dotnetVariables({ name: spelled, value, contentType })
    : [{ name: variableName(spelled, separator), value: variableValue({ value, contentType }) }];
  return variables.map(({ name: given, value }) => {
    const name = uppercase ? given.toUpperCase() : given;
    return { key, value, name, isExact: name === spelled, isPart: variables.length > 1 };
  });
}

export function changedNames(before: Variables, after: Variables): string[] {
  return [...new Set([...after.keys(), ...before.keys()])]
    .filter((name) => before.get(name) !== after.get(name));
}

/** Messages show only names, because values may be secret. */
export function namesText(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN_MAX;
  return listText(more > 0 ? [...names.slice(0, NAMES_SHOWN_MAX), `${more} more`] : names);
}
