/** The command line of the benchmark. */

import { parseFlags } from "../tools/command_line.ts";
import { ROOT } from "../tools/paths.ts";
import type { Experiment } from "./events/experiment.ts";
import { EXPERIMENTS, PAGE_EXPERIMENTS } from "./events/mod.ts";
import { type Plan, planOf } from "./plan.ts";
import { hasExperiments, type TargetName, TARGETS } from "./target.ts";

export const USAGE =
  `deno task bench [--quick] [--grpc | --libraries | --page] [--only PATTERN] [FLAG…]

  --quick         only the rows with a goal, in fewer and shorter rounds
  --grpc          other rows, in which the same client uses etcd's API on Keva and on etcd
  --libraries     other rows, in which programs on Node, Deno and Bun use Keva's client and etcd3
  --page          measures all published figures, and writes bench/report.json and the pages;
                  with --only, replaces some in a report of the same commit; with --json, writes
                  only that file
  --only PATTERN  the rows and experiments whose name matches a regular expression, as in
                  --only 'writes, 64|reads of'; experiments run only if they are named
  --targets LIST  what is measured (default keva,etcd; without etcd if it is not available);
                  also floor, a minimal replicated store on Keva's runtime;
                  experiments leave it out
  --against FILE  another binary of Keva instead of etcd; the effect of a change shows best
                  in many short rounds, --rounds 15 --seconds 1.5
  --json FILE     also writes all figures and rounds as JSON, after the rows and each experiment
  --rounds N      the rounds of each row (default 5) and experiment (default 3)
  --seconds S     the measured time of each round
  --keys N        the number of keys with values of 256 bytes in the rows
  --scale X       multiplies the sizes and durations of the experiments
  --dir DIR       the directory for the data during the run (default dist/, not the system's
                  temporary directory, which may be memory)

Experiments, each with its own clusters:
${EXPERIMENTS.map(({ name }) => `  ${name}`).join("\n")}`;

export const PAGE_REPORT = `${ROOT}/bench/report.json`;

export type Options = {
  /** As typed into a shell. */
  readonly command: string;
  readonly plan: Plan;
  readonly experiments: readonly Experiment[];
  readonly targets: readonly TargetName[];
  /** Whether the user named the targets, so that a missing one is an error. */
  readonly targetsNamed: boolean;
  /** Another binary of Keva to compare with. */
  readonly against: string | undefined;
  readonly json: string | undefined;
  /** Whether the file keeps the rows that this run does not measure. */
  readonly addsToJson: boolean;
  readonly scale: number;
  /** Undefined if the user has not chosen them. */
  readonly rounds: number | undefined;
  readonly dir: string;
};

/** Undefined for `--help`. Throws if a flag is wrong. */
export function optionsOf(args: string[]): Options | undefined {
  const flags = parseFlags(args, {
    quick: "switch",
    grpc: "switch",
    libraries: "switch",
    page: "switch",
    only: "text",
    targets: "text",
    against: "text",
    json: "text",
    rounds: "count",
    seconds: "amount",
    keys: "count",
    scale: "amount",
    dir: "text",
  });
  if (flags === undefined) return undefined;
  const { quick, page, targets, against, rounds, seconds, keys, json, dir = `${ROOT}/dist` } =
    flags;
  if (targets !== undefined && against !== undefined) {
    throw new Error("--against and --targets exclude each other");
  }
  if (flags.grpc && flags.libraries) throw new Error("--grpc and --libraries exclude each other");
  const api = flags.grpc ? "grpc" : flags.libraries ? "libraries" : "own";
  if (page && (quick || api !== "own" || (targets ?? against) !== undefined)) {
    throw new Error("--page excludes --quick, --grpc, --libraries, --targets and --against");
  }
  const only = flags.only === undefined ? undefined : new RegExp(flags.only, "i");
  const plan = planOf({
    quick,
    api,
    isPage: page,
    ...(only !== undefined && { only }),
    ...(keys !== undefined && { keys }),
    ...(rounds !== undefined && { rounds }),
    ...(seconds !== undefined && { measureMs: seconds * 1000 }),
  });
  const experiments = (page ? PAGE_EXPERIMENTS : api === "own" ? EXPERIMENTS : [])
    .filter(({ name }) => only?.test(name) ?? page);
  const names: TargetName[] = against !== undefined
    ? ["keva", "other"]
    : targets?.split(",").map(targetName) ?? ["keva", "etcd"];
  if (api !== "own" && !names.every(hasExperiments)) {
    throw new Error(`--${api} allows only keva and etcd in --targets`);
  }
  if (experiments.length > 0 && !names.some(hasExperiments)) {
    throw new Error(`"${experiments[0]!.name}" needs keva or etcd in --targets`);
  }
  if (plan.rows.length === 0 && experiments.length === 0) {
    throw new Error(`no row's name matches --only "${flags.only}"`);
  }
  return {
    command: ["deno task bench", ...args.map(quoted)].join(" "),
    plan,
    experiments,
    targets: names,
    targetsNamed: page || targets !== undefined,
    against,
    json: json ?? (page ? PAGE_REPORT : undefined),
    addsToJson: page && only !== undefined,
    scale: flags.scale ?? 1,
    rounds,
    dir,
  };
}

function quoted(word: string): string {
  return /^[\w.,/=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function targetName(text: string): TargetName {
  const name = TARGETS.find((target) => target === text);
  if (name !== undefined) return name;
  throw new Error(`--targets has "${text}"; allowed: ${TARGETS.join(", ")}`);
}
