/** `keva lease`: grants, renews, shows and revokes leases. */

import { Argument, Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { parseCallerName } from "../../../model/access/mod.ts";
import { CommandError, printableText, printedKey, usageError } from "../../../base/mod.ts";
import type { Lease } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { LastingConnection } from "../connect/lasting.ts";
import { runUntilSignal } from "../io/interruption.ts";
import { terminalSafeJson, untilAnyAborted } from "../../common/mod.ts";
import { printNotice } from "../io/messages.ts";
import {
  clientCommand,
  clientWriteOptions,
  idempotencyKeyOption,
  parseLeaseId,
  parseSeconds,
  timeoutOption,
  waitOption,
} from "../io/options.ts";
import { noteIfPartial } from "../io/partial.ts";
import { table } from "../io/table.ts";
import { withCompletionKind } from "../io/value_kind.ts";

const EPILOGUE = `
Example, in which the item exists as long as the last command runs, and up to 30 seconds more:
  lease=$(keva lease grant 30)
  keva put workers/a up --lease "$lease"
  keva lease keep-alive "$lease"`;

export function leaseCommand(context: Context) {
  const lease = new Command("lease")
    .summary("grant, renew, show or revoke leases")
    .description("A lease ends unless it is renewed in time, and its items are deleted with it.")
    .addHelpText("after", EPILOGUE);
  for (const make of [grant, renew, keepAlive, show, list, revoke]) lease.addCommand(make(context));
  return lease;
}

function grant(context: Context) {
  return clientCommand("grant")
    .summary("make a lease and print its id")
    .description("Makes a lease and prints its id.")
    .addArgument(
      new Argument("<time>", "its time to live, in seconds or as in 10m").argParser(parseSeconds),
    )
    .option("--id <id>", "its id (default: one that was never used)", parseLeaseId)
    .addOption(idempotencyKeyOption())
    .option("--json", "print the lease as JSON")
    .addOption(timeoutOption())
    .action(async (seconds, options) => {
      const { id } = options;
      const client = await connect(context, options);
      const request = { ...clientWriteOptions(options), ...id !== undefined && { id } };
      const lease = await client.grantLease(seconds * 1000, request);
      context.stdout.write(options.json ? terminalSafeJson(lease) : `${printableText(lease.id)}\n`);
    });
}

/** A subcommand that takes a lease id as its argument. */
function commandWithId(name: string) {
  return clientCommand(name)
    .addArgument(
      withCompletionKind("lease", new Argument("<id>", "the id of the lease")).argParser(
        parseLeaseId,
      ),
    )
    .addOption(timeoutOption());
}

function renew(context: Context) {
  return commandWithId("renew")
    .summary("renew a lease once")
    .description("Starts the time to live of a lease again.")
    .option("--json", "print the lease as JSON")
    .action(async (id, options) => {
      const lease = await (await connect(context, options)).renewLease(id);
      const text = `renewed ${id} for ${lease.ttlMs / 1000} s\n`;
      context.stdout.write(options.json ? terminalSafeJson(lease) : text);
    });
}

function keepAlive(context: Context) {
  return commandWithId("keep-alive")
    .summary("renew a lease until Ctrl-C")
    .description("Renews a lease until Ctrl-C, after which it expires. Fails if the lease is lost.")
    .addOption(waitOption())
    .action((id, options) =>
      runUntilSignal(context, async (signal) => {
        const connection = await LastingConnection.open(context, options);
        const keep = () => connection.client.keepLease(id, { signal });
        const kept = await connection.whenAvailable(signal, keep);
        context.stdout.write(`keeping ${id} alive\n`);
        await untilAnyAborted(signal, kept.signal);
        await kept.stop();
        if (!signal.aborted) throw kept.signal.reason;
      })
    );
}

function show(context: Context) {
  return commandWithId("show").alias("timetolive")
    .summary("print the remaining time of a lease")
    .description("Prints the remaining time of a lease. If it has ended, the exit code is 1.")
    .option("--keys", "print the keys of its items too")
    .option("--json", "print it as JSON, keys in base64")
    .action(async (id, options) => {
      const client = await connect(context, options);
      const lease = await client.lease(id, { keys: options.keys === true });
      if (lease === null) throw missing(id);
      if (lease.partial) noteIfPartial(context)();
      const { ttlMs, remainingMs, keys } = lease;
      const lines = [
        `${id} has ${remainingMs / 1000} s of ${ttlMs / 1000} s left`,
        ...(keys ?? []).map((key) => printedKey(key)),
      ];
      context.stdout.write(
        options.json
          ? terminalSafeJson({ ...lease, keys: keys?.map((key) => key.toBase64()) })
          : `${lines.join("\n")}\n`,
      );
    });
}

function ownerOption(description: string) {
  const option = new Option("--owner <name>", description).argParser((name) => {
    // An unset shell variable would otherwise look like a caller without leases.
    if (name === "") throw new InvalidArgumentError("It must be the name of a caller.");
    const spelt = parseCallerName(name);
    return spelt.ok ? spelt.value : name;
  });
  return withCompletionKind("owner", option);
}

function list(context: Context) {
  return clientCommand("list")
    .summary("list all leases")
    .description("Lists all leases in the order in which they expire.")
    .addOption(ownerOption("only those of this caller"))
    .option("--json", "print them as JSON")
    .addOption(timeoutOption())
    .action(async (options) => {
      const leases = await (await connect(context, options)).leases({ owner: options.owner });
      const nowMs = context.ports.clock.wallTime();
      context.stdout.write(options.json ? terminalSafeJson(leases) : leaseTable(leases, nowMs));
    });
}

function revoke(context: Context) {
  const id = withCompletionKind("lease", new Argument("[id]", "the id of the lease"));
  return clientCommand("revoke")
    .addArgument(id.argParser(parseLeaseId))
    .addOption(ownerOption("end all leases of this caller instead; needs admin"))
    .addOption(timeoutOption())
    .summary("end a lease and delete its items")
    .description("Ends a lease and deletes its items. If it has ended before, the exit code is 1.")
    .action(async (id, options) => {
      const { owner } = options;
      if ((id === undefined) === (owner === undefined)) {
        throw usageError("give either the id of a lease, or --owner");
      }
      const client = await connect(context, options);
      if (id === undefined) {
        const count = await client.revokeLeasesOf(owner as string);
        if (count === 0) printNotice(context, '"keva lease list" shows the names of the owners');
        return context.stdout.write(`revoked ${count} ${count === 1 ? "lease" : "leases"}\n`);
      }
      if (!await client.revokeLease(id)) throw missing(id);
      context.stdout.write(`revoked ${id}\n`);
    });
}

/** Lists leases. The time left is rounded, because the clocks of the machines may differ. */
function leaseTable(leases: readonly Lease[], nowMs: number): string {
  if (leases.length === 0) return "There are no leases.\n";
  const rows = leases.map(({ id, ttlMs, expiresMs, owner }) => [
    id,
    `${ttlMs / 1000} s`,
    `${Math.max(0, Math.round((expiresMs - nowMs) / 1000))} s`,
    owner ?? "-",
  ]);
  const columns = leases.some(({ owner }) => owner !== undefined) ? 4 : 3;
  return table([["ID", "TTL", "LEFT", "OWNER"], ...rows].map((row) => row.slice(0, columns)));
}

function missing(id: string): CommandError {
  return new CommandError(`the lease ${id} has expired, was revoked, or never existed`);
}
