/** `keva doctor`: asks all nodes, and lists what is wrong with its cause and its fix. */

import { CommandError, EXIT_USAGE, printableText, sleep } from "../../../base/mod.ts";
import type { KevaError } from "../../../client/mod.ts";
import {
  diagnose,
  type Diagnosis,
  expiredCertificatesFinding,
  type Finding,
} from "../../../model/diagnosis/mod.ts";
import { flagsForAdvice } from "../connect/named_cluster.ts";
import type { Context } from "../context.ts";
import { describeError, QuietExit } from "../../common/mod.ts";
import { fetchStatusFromAllNodes } from "../connect/ask_all_nodes.ts";
import { type ClusterConnectionSettings, resolveConnectionSettings } from "../connect/connect.ts";
import { adviceWithFlags, type ConnectionFlags, connectionWords } from "../io/connection_flags.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";

const EPILOGUE = `
It checks leader, links, addresses, disks, memory, open files, clocks, certificates, backups, upgrades,
rollouts and the number of voters. It needs no quorum, changes nothing, and takes the permission inspect.

The exit codes are those of monitoring plugins: 0 no problem or only hints, 1 warning, 2 critical (also
if no node answers, and for wrong usage), 3 unknown, as when the token is refused.

Examples:
  keva doctor
  keva doctor --endpoints host1:3801
  keva doctor --json | jq -r '.findings[].kind'`;

const EXIT_CODES = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const;
const TIMEOUT_SECONDS = 10;
/** The delay before a second check, which filters out brief problems such as an election. */
const SECOND_LOOK_AFTER_MS = 1_000;
/** The error codes for a request that got no answer. Any other code shows that a server runs. */
const SILENCE = ["unreachable", "timeout", "connectionLost"];

type Verdict = "ok" | "warning" | "critical";

/** The result of `keva doctor`. If no node has answered, it has only `findings`. */
type Report = Pick<Diagnosis, "findings"> & Partial<Diagnosis> & {
  readonly cluster?: string;
};

const INDENT = " ".repeat(9);
/** Matches one line of word-wrapped text, so that it fits into 100 columns after `INDENT`. */
const LINE = /\S.{0,90}(?= |$)|\S+/g;

export function doctorCommand(context: Context) {
  return clientCommand("doctor")
    .summary("find problems, and say how to fix them")
    .description("Asks all nodes, and lists problems by importance, each with its cause and fix.")
    .option("--json", "print the findings as JSON")
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const report = await resolveConnectionSettings(context, options).then(async (target) => {
        const found = await examine(context, target);
        const flags = flagsForAdvice(context, target, options);
        return { ...found, findings: found.findings.map((one) => forUser(one, flags)) };
      }).catch((error) => unknown(context, error));
      const verdict = verdictOf(report);
      context.stdout.write(
        options.json ? `${JSON.stringify({ verdict, ...report })}\n` : reportText(report),
      );
      if (verdict !== "ok") throw new QuietExit(EXIT_CODES[verdict]);
    });
}

async function examine(context: Context, target: ClusterConnectionSettings): Promise<Report> {
  const { clock } = context.ports;
  const deadlineAt = clock.now() + target.timeoutMs;
  const { cluster, errors } = await fetchStatusFromAllNodes(context, target);
  if (cluster === undefined) return { findings: [noAnswer(errors)] };
  const first = { cluster: cluster.cluster, ...diagnose(cluster) };
  // The nodes are asked again only if enough time is left, or healthy ones would seem to hang.
  const timeoutMs = deadlineAt - clock.now() - SECOND_LOOK_AFTER_MS;
  const mayBeTransient = verdictOf(first) !== "ok" ||
    first.findings.some(({ kind }) => kind === "lagging");
  if (!mayBeTransient || timeoutMs < 0.6 * target.timeoutMs) return first;
  await sleep(clock, SECOND_LOOK_AFTER_MS);
  const { cluster: later } = await fetchStatusFromAllNodes(context, { ...target, timeoutMs });
  return later === undefined ? first : { cluster: later.cluster, ...diagnose(later) };
}

function noAnswer(errors: readonly KevaError[]): Finding {
  const others = errors.filter(({ code }) => !SILENCE.includes(code));
  const expired = others.filter(isExpiry).map(({ message }) => message);
  if (expired.length < others.length) throw others.find((error) => !isExpiry(error));
  if (expired.length > 0) return expiredCertificatesFinding(expired);
  return {
    kind: "noAnswer",
    severity: "critical",
    nodes: [],
    problem: "no node answers",
    cause: printableText(`From here: ${errors.map(({ message }) => message).join("; ")}.`),
    fix: "Check the endpoints and the network. On the machines of the nodes, see whether they " +
      "run; with systemd:",
    command: "systemctl status keva",
  };
}

function isExpiry({ certificateFault }: KevaError): boolean {
  return certificateFault === "expired";
}

/** Fails with the exit code for "unknown", because monitoring takes the usual 1 for a warning. */
function unknown(context: Context, error: unknown): never {
  if (error instanceof CommandError && error.exitCode === EXIT_USAGE) throw error;
  throw new CommandError(
    describeError(error, context.env["KEVA_TRACE"] === "1").text,
    EXIT_CODES.unknown,
  );
}

/** Adds this run's connection flags to the commands that a finding suggests. */
function forUser({ brief: _, ...given }: Finding, flags: ConnectionFlags): Finding {
  const finding = { ...given, fix: adviceWithFlags(given.fix, flags) };
  const isLocal = finding.kind === "notDirect" || finding.kind === "fork";
  if (!finding.command?.startsWith("keva ") || isLocal) return finding;
  const command = [finding.command, ...connectionWords(flags)].join(" ");
  return { ...finding, command: printableText(command) };
}

/** The severity of the worst finding, which comes first. Hints count as "ok". */
function verdictOf({ findings: [first] }: Report): Verdict {
  return first === undefined || first.severity === "hint" ? "ok" : first.severity;
}

/** Formats the report. Its first line is a summary, because monitoring systems show only that. */
function reportText(report: Report): string {
  return [printableText(headline(report)), ...report.findings.map(findingText)].join("\n\n") + "\n";
}

function headline(report: Report): string {
  const { findings, cluster, leader, tolerates } = report;
  const verdict = verdictOf(report).toUpperCase();
  const problems = findings.filter(({ severity }) => severity !== "hint");
  if (problems[0] !== undefined) {
    const more = problems.length > 1 ? `, and ${problems.length - 1} more` : "";
    return `${verdict}: ${problems[0].problem}${more}.`;
  }
  const failures = `${tolerates || "no"} ${(tolerates ?? 0) > 1 ? "failures" : "failure"}`;

  return `${verdict}: no problems. The cluster ${cluster} is led by ${leader}, and tolerates ${failures}.`;
}

/** A quoted command stays on one line, or its first part would be pasted without its flags. */
function wrapped(text: string): string {
  const joined = text.replace(/"keva [^"]*"/g, (command) => command.replaceAll(" ", "\0"));
  return (joined.match(LINE) ?? []).join(`\n${INDENT}`).replaceAll("\0", " ");
}

function findingText({ severity, problem, cause, fix, command, runOn }: Finding): string {
  const where = runOn === undefined ? "" : `  # on ${runOn}`;
  return [
    `[${severity}] ${problem}`,
    `  Cause: ${wrapped(cause)}`,
    `  Fix:   ${wrapped(fix)}`,
    ...command === undefined ? [] : [`${INDENT}  ${command}${where}`],
  ].join("\n");
}
