/** `keva ui`: opens the web page, logged in with the credentials of the command line. */

import { Option } from "@commander-js/extra-typings";
import type { PageProxy } from "../../../api/mod.ts";
import { CommandError, limits, NetworkError, Secret } from "../../../base/mod.ts";
import { type KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { LastingConnection } from "../connect/lasting.ts";
import { runUntilSignal } from "../io/interruption.ts";
import { untilAnyAborted } from "../../common/mod.ts";
import { clientCommand, timeoutOption, waitOption, wholeNumberParser } from "../io/options.ts";

const MINUTES = limits.pageCodeMs / 60_000;
const LINE_FEED = 0x0a;

const EPILOGUE = `
The command serves the web UI on 127.0.0.1 until Ctrl-C, and forwards its requests to the cluster with
your credentials, which the browser never gets. A link works once, within ${MINUTES} minutes. Enter prints
a new one, for another tab or browser.

Examples:
  keva ui
  keva ui --profile production
  keva ui --no-open --port 8380         on a server, behind ssh -L 8380:127.0.0.1:8380`;

export function uiCommand(context: Context) {
  return clientCommand("ui")
    .summary("open the web UI, logged in")
    .description("Opens the web UI of the cluster in a browser, logged in as you.")
    .addOption(
      new Option("--port <number>", "the port on this machine (default: a free one)")
        .argParser(wholeNumberParser("It must be a number from 0 to 65535.", { max: 65_535 })),
    )
    .option("--no-open", "only print the link")
    .addOption(waitOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action((options) =>
      runUntilSignal(context, async (signal) => {
        const connection = await LastingConnection.open(context, options);
        await connection.whenAvailable(signal, () => checkAccess(connection.client, signal));
        const proxy = await listen(context, connection, options.port ?? 0);
        try {
          await serve(context, proxy, { opens: options.open, signal });
        } finally {
          proxy.close();
        }
      })
    );
}

/** Sends a test request, so that a wrong address, CA or token is reported in the terminal. */
async function checkAccess(client: KevaClient, signal: AbortSignal): Promise<void> {
  try {
    await client.status({ signal });
  } catch (error) {
    // Other errors are fine: the page also serves users with few rights, and unhealthy clusters.
    const isAnswer = error instanceof KevaError && error.status !== undefined;
    if (!isAnswer || error.status === 401 || error.code === "notKeva") throw error;
  }
}

async function listen(
  context: Context,
  { client, credentials }: LastingConnection,
  port: number,
): Promise<PageProxy> {
  const { servePageProxy } = await import("../../../api/mod.ts");
  const cluster = async () => {
    const { token, fetch: send = context.fetch } = await client.currentCredentials();
    const secret = token === undefined ? undefined : new Secret(token);
    return { endpoints: client.knownEndpoints, token: secret, fetch: client.confine(send) };
  };
  try {
    return await servePageProxy({
      ...context.ports,
      cluster,
      timeoutMs: credentials.target.timeoutMs,
      log: context.openLog({ level: "warn", format: "text" }),
      port,
    });
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    throw new CommandError(`cannot listen on ${error.message}; choose another --port`);
  }
}

async function serve(
  context: Context,
  proxy: PageProxy,
  { opens, signal }: { readonly opens: boolean; readonly signal: AbortSignal },
): Promise<void> {
  const removeFile = opens ? await context.openBrowser(proxy.newLink()) : null;
  const expiry = context.ports.clock.after(limits.pageCodeMs, () => removeFile?.());
  try {
    const lead = removeFile === null ? "Open" : "If no browser opens the web UI, open";
    context.stderr.write(
      `${lead} this link. It works once, within ${MINUTES} minutes.\n` +
        "Enter prints a new one, and Ctrl-C ends the web UI.\n",
    );
    const print = () => context.stdout.write(`${proxy.newLink()}\n`);
    print();
    // If standard input cannot be read, as under nohup, the page is still served.
    onEnter(context, print).catch(() => {});
    await untilAnyAborted(signal);
  } finally {
    expiry.cancel();
    removeFile?.();
  }
}

async function onEnter({ stdin }: Context, run: () => void): Promise<void> {
  for await (const chunk of stdin.chunks()) if (chunk.includes(LINE_FEED)) run();
}
