/** Connects to etcd, with the flags and variables that etcdctl has. */

import { Command } from "@commander-js/extra-typings";
import { EtcdClient, type EtcdClientOptions, type EtcdEndpoint } from "../../../api/mod.ts";
import {
  CommandError,
  decodeTextFile,
  DiskError,
  type Network,
  printableText,
  Secret,
  usageError,
} from "../../../base/mod.ts";
import { ClearTextRule, parseEndpoint, parseEndpoints } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { type TlsFlags, withTlsFiles } from "./credentials.ts";
import { timeoutOption } from "../io/options.ts";

export type EtcdConnectOptions = TlsFlags & {
  readonly endpoints?: string | undefined;
  readonly user?: string | undefined;
  readonly passwordFile?: string | undefined;
  /** Seconds. */
  readonly timeout: number;
};

const PORT = 2379;
const PASSWORD_BYTES_MAX = 4096;

/** A command with the flags that {@link connectEtcd} takes. */
export function etcdCommand(name: string) {
  return new Command(name)
    .option(
      "-e, --endpoints <host:port>",
      "members of etcd, separated by commas (default: $ETCDCTL_ENDPOINTS, else 127.0.0.1:2379)",
    )
    .option(
      "--cacert <path>",
      "use TLS, and trust the CAs in this file (default: $ETCDCTL_CACERT)",
    )
    .option("--cert <path>", "your client certificate for TLS (default: $ETCDCTL_CERT)")
    .option("--key <path>", "the private key of the certificate (default: $ETCDCTL_KEY)")
    .option("--user <name>", "your user in etcd (default: $ETCDCTL_USER)")
    .option(
      "--password-file <path>",
      "the file with its password; - for standard input (default: the text of $ETCDCTL_PASSWORD)",
    )
    .addOption(timeoutOption().default(30));
}

/** Returns a client that connects at its first request. Throws {@link CommandError}. */
export async function connectEtcd(
  context: Context,
  options: EtcdConnectOptions,
): Promise<EtcdClient> {
  const timeoutMs = options.timeout * 1000;
  const dialTls = tlsDial(context, options);
  const given = options.endpoints ?? context.env["ETCDCTL_ENDPOINTS"] ?? "127.0.0.1";
  const withPorts = given.split(",").map((part) =>
    part.trim().replace(/\/$/, "").replace(/^(?!\d+$|.*:\d+$).+/, `$&:${PORT}`)
  );
  const parsed = parseEndpoints(withPorts.join(","), dialTls === undefined ? "http" : "https");
  if (!parsed.ok) {
    const wrong = printableText(withPorts.find((part) => !parseEndpoint(part).ok) ?? given);
    throw usageError(`"${wrong}" is not an endpoint; write host:port, as in localhost:${PORT}`);
  }
  const endpoints = parsed.value.map(({ scheme, host, port }): EtcdEndpoint => {
    const { network } = context.ports;
    const dial = scheme === "https" ? dialTls : network.dial.bind(network);
    if (dial === undefined) throw usageError(`https://${host}:${port} ${NEEDS_AUTHORITY}`);
    const address = { host: host.replace(/^\[|\]$/g, ""), port };
    return { scheme, authority: `${host}:${port}`, dial: () => dial(address, timeoutMs) };
  });
  const user = await givenUser(context, options);
  const rule = new ClearTextRule(withPorts, parsed.value);
  for (const endpoint of user === undefined ? [] : parsed.value) {
    const refusal = rule.refusal(endpoint, "the password");
    if (refusal !== undefined) throw refusal;
  }
  return new EtcdClient({ clock: context.ports.clock, endpoints, timeoutMs, user });
}

const NEEDS_AUTHORITY = "needs --cacert with the CA of etcd's certificate";

function tlsDial(context: Context, options: TlsFlags): Network["dial"] | undefined {
  return withTlsFiles(context, { ...options, prefix: "ETCDCTL_" }, ({ authorities, own }) => {
    if (authorities === undefined) throw usageError(`--cert ${NEEDS_AUTHORITY}`);
    return context.tlsDialer({ authorities, own });
  });
}

async function givenUser(
  context: Context,
  { user, passwordFile }: EtcdConnectOptions,
): Promise<EtcdClientOptions["user"]> {
  if (user?.includes(":")) {
    throw usageError(
      "other users of this machine can see a password in --user; give only the name, and the " +
        "password in --password-file or $ETCDCTL_PASSWORD",
    );
  }
  const { ETCDCTL_USER, ETCDCTL_PASSWORD } = context.env;
  const [, name, inUser] = /^([^:]+)(?::(.*))?$/s.exec(user ?? ETCDCTL_USER ?? "") ?? [];
  if (name === undefined) {
    if (passwordFile === undefined) return undefined;
    throw usageError("--password-file needs --user");
  }
  const password = passwordFile === undefined
    ? ETCDCTL_PASSWORD ?? inUser
    : await passwordIn(context, passwordFile);
  if (password) return { name, password: new Secret(password) };
  throw usageError(
    `the user ${printableText(name)} needs a password, in --password-file or $ETCDCTL_PASSWORD`,
  );
}

/** Returns the first line of the file. */
async function passwordIn({ ports: { disk }, stdin }: Context, path: string): Promise<string> {
  const failed = (reason: string): CommandError =>
    new CommandError(`cannot read the password in ${printableText(path)}: ${reason}`);
  if (path === "-" && stdin.isTerminal) throw failed("a terminal would show it; use a pipe");
  try {
    const bytes = path === "-"
      ? await stdin.read(PASSWORD_BYTES_MAX)
      : disk.read(path, PASSWORD_BYTES_MAX);
    if (bytes === null) throw failed("it is too long");
    const text = decodeTextFile(bytes);
    if (!text.ok) throw failed(text.error);
    return text.value.replace(/[\r\n].*/s, "");
  } catch (error) {
    throw error instanceof DiskError ? failed(error.reason) : error;
  }
}
