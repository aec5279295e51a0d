/** Finds the token, the trusted authorities and the client certificate of a command. */

import {
  CommandError,
  decodeTextFile,
  type FileReader,
  ok,
  printableText,
  readOrFail,
  type Result,
  Secret,
  type TlsClientSettings,
  usageError,
} from "../../../base/mod.ts";
import type { Fetch } from "../../../client/mod.ts";
import type { Config } from "../../../server/config/mod.ts";
import { checkedPathFromFlagOrEnv, readPem } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import type { FollowedProfile } from "./followed_profile.ts";

/** Where requests go, and with which credentials. */
export type ClusterConnectionSettings = {
  /** As URLs. */
  readonly endpoints: readonly string[];
  /** The user gave the endpoints, by `--endpoints` or KEVA_ENDPOINTS. */
  readonly isGiven: boolean;
  /** The user has written `http://`, here or at the login. See `ClearTextRule`. */
  readonly acceptsClearText?: boolean;
  readonly token: Secret | undefined;
  readonly trust: ClientTls | undefined;
  readonly timeoutMs: number;
  /** Wraps every `fetch` that carries the token. */
  readonly guard?: (send: Fetch) => Fetch;
  /** Set if the endpoint is a node of this machine that was found by its data directory. */
  readonly localNode?: Config;
  /** True if `token` is the operator token of `localNode`, which no other node accepts. */
  readonly isOperator?: boolean;
  /** True if no cluster is selected and none was found, so that waiting is probably in vain. */
  readonly isGuessed?: boolean;
  /** The files of credentials that the user has named. */
  readonly files?: CredentialFiles;
  /** These read credentials again that came from a profile or a data directory. */
  readonly stored?: {
    readonly profile?: FollowedProfile;
    readonly caFile?: string;
    readonly token?: (() => Secret | undefined) | undefined;
    readonly authorities?: (() => string | undefined) | undefined;
  };
};

type CredentialFiles = TlsFlags & { readonly token?: string | undefined };

export type TokenFlags = {
  readonly token?: string | undefined;
  readonly tokenFile?: string | undefined;
};

const FILE_BYTES_MAX = 4096;

export const TOKEN_VARIABLES = ["KEVA_TOKEN", "KEVA_TOKEN_FILE"];

/** The token, if there is one. `context` must lack the variables that the flags override. */
export function tokenFromFlagsOrEnv(context: Context, options: TokenFlags): Secret | undefined {
  const { token, tokenFile } = options;
  if (token !== undefined && tokenFile !== undefined) {
    throw usageError("give --token or --token-file, not both");
  }
  if (token !== undefined) return checked("--token", token);
  const { KEVA_TOKEN } = context.env;
  if (KEVA_TOKEN !== undefined) {
    if (!("KEVA_TOKEN_FILE" in context.env)) return checked("KEVA_TOKEN", KEVA_TOKEN);
    throw usageError("KEVA_TOKEN and KEVA_TOKEN_FILE are both set; unset one of them");
  }
  const path = tokenPath(context, options);
  return path === undefined ? undefined : readToken(context.ports.disk, path);
}

export function credentialFiles(context: Context, options: TokenFlags & TlsFlags): CredentialFiles {
  return {
    token: tokenPath(context, options),
    ...tlsPaths(context, { ...options, prefix: "KEVA_" }),
  };
}

function tokenPath(context: Context, { tokenFile: given }: TokenFlags): string | undefined {
  const source = { flag: "--token-file", given, variable: "KEVA_TOKEN_FILE" };
  return checkedPathFromFlagOrEnv(context, source);
}

export function readToken(disk: FileReader, path: string): Secret {
  const text = decodeTextFile(
    readOrFail(`the token in ${path}`, () => disk.read(path, FILE_BYTES_MAX)),
  );
  if (text.ok && text.value === "") {
    throw new CommandError(
      `${
        printableText(path)
      } is empty; if it is a pipe, which only one command can read, use a file`,
    );
  }
  return checked(path, text.ok ? text.value : "");
}

/** Trims a token and checks that it is visible ASCII, because it is sent in an HTTP header. */
function checked(source: string, given: string): Secret {
  const text = given.trim();
  if (/^[\x21-\x7e]+$/.test(text)) return new Secret(text);
  throw new CommandError(
    `${printableText(source)}: a token must be one word of visible ASCII characters`,
  );
}

export function withoutToken(init: RequestInit | undefined): RequestInit {
  const headers = new Headers(init?.headers);
  headers.delete("authorization");
  return { ...init, headers };
}

export type TlsFlags = {
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
};

/** TLS settings, and a `fetch` that uses them. */
export type ClientTls = TlsClientSettings & { readonly fetch: Fetch };

/** The TLS settings from flags, else from variables. Undefined if there are none. */
export function clientTlsFromFlagsOrEnv(
  context: Context,
  options: TlsFlags,
): ClientTls | undefined {
  const files = { ...options, prefix: "KEVA_" };
  return withTlsFiles(context, files, (trust) => createClientTls(context, trust));
}

export function createClientTls(
  context: Context,
  trust: TlsClientSettings,
): Result<ClientTls, string> {
  const made = context.tlsFetch(trust);
  return made.ok ? ok({ ...trust, fetch: made.value }) : made;
}

function tlsPaths(context: Context, options: TlsFlags & { readonly prefix: string }): TlsFlags {
  const path = (name: keyof TlsFlags) =>
    checkedPathFromFlagOrEnv(context, {
      flag: `--${name}`,
      given: options[name],
      variable: options.prefix + name.toUpperCase(),
    });
  return { cacert: path("cacert"), cert: path("cert"), key: path("key") };
}

/**
 * Reads the files that `--cacert`, `--cert` and `--key` name, or the variables with `prefix`. `use`
 * makes a client from them, or says what is wrong. Undefined if no file is named.
 */
export function withTlsFiles<T>(
  context: Context,
  options: TlsFlags & { readonly prefix: string },
  use: (trust: TlsClientSettings) => Result<T, string>,
): T | undefined {
  const { cacert, cert, key } = tlsPaths(context, options);
  const certificate = cert === undefined ? undefined : readPem(context, cert);
  // `keva ca issue` writes the certificate and its key into one file.
  const keyPath = key ?? (certificate?.includes("PRIVATE KEY-----") ? cert : undefined);
  if ((cert === undefined) !== (keyPath === undefined)) {
    throw usageError("a client certificate needs its private key: give both --cert and --key");
  }
  if (cacert === undefined && cert === undefined) return undefined;
  const made = use({
    authorities: cacert === undefined ? undefined : readPem(context, cacert),
    own: certificate === undefined || keyPath === undefined
      ? undefined
      : { certificate, privateKey: readPem(context, keyPath) },
  });
  if (made.ok) return made.value;
  const paths = [cacert, cert, key].filter((path) => path !== undefined);
  throw new CommandError(`cannot use ${paths.join(", ")} for TLS: ${made.error}`);
}
