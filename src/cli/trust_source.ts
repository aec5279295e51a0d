/** Finds the trusted authorities and the client certificate of a command. */

import type { Fetch } from "../client/mod.ts";
import type { Context } from "./context.ts";
import { CommandError, usageError } from "./error.ts";
import { givenFile } from "./given_path.ts";
import { readPem } from "./tls_files.ts";

export type TrustOptions = {
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
};

/** From flags, else from variables. Undefined if there are none. */
export function givenTrust(context: Context, options: TrustOptions): Fetch | undefined {
  const path = (name: keyof TrustOptions) =>
    givenFile(context, {
      flag: `--${name}`,
      given: options[name],
      variable: `KEVA_${name.toUpperCase()}`,
    });
  const [cacert, cert, key] = [path("cacert"), path("cert"), path("key")];
  if ((cert === undefined) !== (key === undefined)) {
    throw usageError("a client certificate needs its private key: give both --cert and --key");
  }
  if (cacert === undefined && cert === undefined) return undefined;
  const trusting = context.tlsFetch({
    authorities: cacert === undefined ? undefined : readPem(context, cacert),
    own: cert === undefined || key === undefined
      ? undefined
      : { certificate: readPem(context, cert), privateKey: readPem(context, key) },
  });
  if (trusting.ok) return trusting.value;
  const paths = [cacert, cert, key].filter((path) => path !== undefined);
  throw new CommandError(`cannot use ${paths.join(", ")} for TLS: ${trusting.error}`);
}
