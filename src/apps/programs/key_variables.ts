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
import { isPlaceholder, isValueless, jsonOfStored } from "../../model/mod.ts";
import {
  dotnetId,
  dotnetVariables,
  nameUnder,
  variableName,
  variableValue,
  withoutFilledPlaceholders,
} from "../formats/mod.ts";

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

export type Variables = ReadonlyMap<string, string>;

export type PrefixItems = {
  readonly prefix: Uint8Array;
  readonly items: readonly Item[];
};

type Item = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly revision?: number;
};

type Candidate = Pick<Item, "value"> & {
  readonly name: string;
  /** What messages call it: its key, and its name if the key gives several variables. */
  readonly label: string;
};

type Chosen = Candidate & {
  readonly setting: string;
  readonly entry: Item & { name: string };
  /** The position of its prefix. */
  readonly layer: number;
};

export type VariableOptions = {
  /** The unsafe variables that keys may set. */
  readonly allow: readonly string[];
  readonly uppercase?: boolean | undefined;
  readonly separator?: string | undefined;
  readonly dotnet?: boolean | undefined;
};

/** Later prefixes override earlier ones. Throws {@link CommandError} if any setting would be lost. */
export function keyVariables(
  prefixes: readonly PrefixItems[],
  options: VariableOptions,
): Variables {
  const idOf = (name: string) => options.dotnet ? dotnetId(name) : name;
  checkNoneOmitted(prefixes, options);
  let chosen: Chosen[] = [];
  for (const [layer, { prefix, items }] of prefixes.entries()) {
    const settingOf = ({ key }: Item) => idOf(nameUnder(prefix, key));
    const own = items.flatMap((item) => {
      const [setting, entry] = [settingOf(item), { ...item, name: nameUnder(prefix, item.key) }];
      return candidatesOf(item, prefix, options).map((one) => ({ ...one, setting, entry, layer }));
    });
    const ids = new Set(own.map(({ name }) => idOf(name)));
    // A list replaces that of an earlier prefix as a whole, even if it is shorter.
    const settings = new Set(options.dotnet ? items.map(settingOf) : []);
    chosen = chosen.filter(({ name, setting }) =>
      name === "" || !(ids.has(idOf(name)) || settings.has(setting))
    ).concat(own);
  }
  chosen = withoutFilledPlaceholders(chosen, ({ entry }) => entry);
  const faults = faultsOf(chosen, { allow: options.allow, idOf });
  if (faults.length > 0) {
    throw new CommandError(`not all keys can become variables: ${faults.join("; ")}`);
  }
  const bytes = chosen.reduce((sum, one) => sum + bytesOf(one) + OVERHEAD_BYTES, 0);
  if (bytes > ENVIRONMENT_BYTES_MAX) {
    const most = bytesText(ENVIRONMENT_BYTES_MAX);
    throw new CommandError(`the variables would take more than ${most}; name a longer prefix`);
  }
  return new Map(chosen.map((one) => [one.name, textOf(one) as string]));
}

/** YAML reads `password:` as null, but it may have been forgotten, and would blank the default. */
function checkNoneOmitted(prefixes: readonly PrefixItems[], options: VariableOptions): void {
  const layers = new Map<string, Item[]>();
  for (const { prefix, items } of prefixes) {
    for (const item of items) {
      const name = nameUnder(prefix, item.key);
      const id = options.dotnet ? dotnetId(name) : variableName(name, options.separator);
      layers.getOrInsert(options.uppercase ? id.toUpperCase() : id, []).push(item);
    }
  }
  const hasValue = (item: Item) =>
    item.value.length > 0 && !isPlaceholder(item) && jsonOfStored(item) !== "[]";
  const omitted = layers.values().flatMap((items) => {
    const last = items.at(-1) as Item;
    return isValueless(last) && items.some(hasValue) ? [last] : [];
  }).toArray();
  if (omitted.length === 0) return;
  throw new CommandError(
    `${listText(omitted.map(({ key }) => printedKey(key)))} would override a value with none; ` +
      'in the YAML file, write a value, or null or ""',
  );
}

/** One phrase for each reason, with all keys that it concerns, so that one attempt shows them all. */
function faultsOf(
  all: readonly Chosen[],
  { allow, idOf }: Pick<VariableOptions, "allow"> & { idOf: (name: string) => string },
): string[] {
  const named = all.filter(({ name }) => name !== "");
  const unsafe = named.filter(({ name }) => UNSAFE.test(name) && !allow.includes(name));
  const toAllow = [...new Set(unsafe.map(({ name }) => name))].join();
  const clashes = [...Map.groupBy(named, ({ name }) => idOf(name)).values()]
    .filter((group) => group.length > 1);
  // Proxy settings, which need --allow, are usually set in both spellings.
  const spellings = Map.groupBy(
    named.filter(({ name }) => !allow.includes(name)),
    ({ name }) => name.toUpperCase(),
  );
  const inVain = [...spellings.values()].filter((group) =>
    new Set(group.map(({ layer }) => layer)).size > 1
  );
  const orMove = "or move out of the prefix";
  const reasons: (readonly [readonly Candidate[], string])[] = [
    [unsafe, `can change what the program runs or trusts (add --allow ${toAllow}, ${orMove})`],
    [
      named.filter((one) => textOf(one) === undefined),
      `would not be text (store as UTF-8 without zero bytes, ${orMove})`,
    ],
    [
      named.filter((one) => bytesOf(one) > VARIABLE_BYTES_MAX),
      `would exceed the 128 KiB of a variable (shorten, ${orMove})`,
    ],
    [all.filter(({ name }) => name === ""), `would have no name (rename, ${orMove})`],
    ...inVain.map((group) =>
      [
        group,
        "differ in letter case, so neither overrides the other (rename, or add --uppercase)",
      ] as const
    ),
    ...clashes.map((group) =>
      [group, `would share the name ${group[0]?.name} (keep one)`] as const
    ),
  ];
  return reasons.filter(([keys]) => keys.length > 0)
    .map(([keys, reason]) => `${listText(keys.map(({ label }) => label))} ${reason}`);
}

function textOf({ value }: Candidate): string | undefined {
  const text = fromUtf8(value);
  return text.ok && !text.value.includes("\0") ? text.value : undefined;
}

function bytesOf({ name, value }: Candidate): number {
  return utf8(name).length + value.length;
}

function candidatesOf(
  { key, value, contentType }: Item,
  prefix: Uint8Array,
  { uppercase, separator, dotnet }: VariableOptions,
): Candidate[] {
  const spelled = nameUnder(prefix, key);
  const variables = dotnet
    ? dotnetVariables({ name: spelled, value, contentType })
    : [{ name: variableName(spelled, separator), value: variableValue({ value, contentType }) }];
  return variables.map(({ name: given, value }) => {
    const name = uppercase ? given.toUpperCase() : given;
    const part = variables.length > 1 ? `${printableText(name)} of ` : "";
    return { value, name, label: part + printedKey(key) };
  });
}

export function changedNames(before: Variables, after: Variables): string[] {
  return [...new Set([...after.keys(), ...before.keys()])]
    .filter((name) => before.get(name) !== after.get(name));
}
