/** The health of the cluster, as a headline and a few figures. */

import type { VNode } from "preact";
import { shortDurationText } from "../../../base/mod.ts";
import {
  type BackupState,
  commonReach,
  type Diagnosis,
  historyReaches,
} from "../../../model/diagnosis/mod.ts";
import { countText, pluralText, reachText } from "../common/format.ts";
import { DefinitionList, StatusIcon, type Tone } from "../common/parts.tsx";
import type { PollResult } from "../common/poll.ts";
import type { DisplayedMember } from "./members.ts";

type Props = {
  readonly source: PollResult<unknown>;
  readonly members: readonly DisplayedMember[];
  readonly diagnosis: Diagnosis;
};

type Verdict = { readonly tone: Tone; readonly title: string; readonly detail: string };

export function Summary({ source, members, diagnosis }: Props): VNode {
  const { tone, title, detail } = source.isCurrent ? verdictOf(diagnosis) : outdated(source.ageMs);
  const statuses = members.flatMap(({ status }) => status ?? []);
  const newest = statuses.toSorted((a, b) => b.applied - a.applied)[0];
  const facts = {
    Leader: diagnosis.leader ?? "none",
    Keys: newest && countText(newest.items),
    Revision: newest && countText(newest.applied),
    Version: [...new Set(statuses.map(({ version }) => version))].sort().join(", "),
    History: reachText(commonReach(historyReaches(members))),
    "Last backup": backupText(diagnosis.backup),
  };
  return (
    <div class="summary">
      <div class="verdict">
        <StatusIcon tone={tone} />
        <div>
          <h1 aria-live="polite">{title}</h1>
          <p class="quiet">{detail}</p>
        </div>
      </div>
      {source.isCurrent && <DefinitionList facts={facts} />}
    </div>
  );
}

function outdated(ageMs: number): Verdict {
  const detail = `This is the cluster as it was ${shortDurationText(ageMs)} ago.`;
  return { tone: "warning", title: "Not current", detail };
}

function verdictOf({ findings, leader, voters, failed, tolerates }: Diagnosis): Verdict {
  const working = `${voters - failed.length} of ${pluralText(voters, "voter")} working.`;
  if (leader === null) return { tone: "bad", title: "No leader", detail: working };
  const tolerance = tolerates === 0
    ? "no failure"
    : `the failure of ${pluralText(tolerates, "node")}`;
  const detail = `${working} Tolerates ${tolerance}.`;
  const problems = findings.filter(({ severity }) => severity !== "hint");
  if (problems.length === 0) return { tone: "good", title: "Healthy", detail };
  const tone = problems[0]?.severity === "critical" ? "bad" : "warning";
  return { tone, title: pluralText(problems.length, "problem"), detail };
}

function backupText(backup: BackupState | undefined): string {
  if (backup === undefined) return "not scheduled";
  if (backup.last === undefined) return "none yet";
  const lossMs = backup.continuous?.lossMs;
  if (lossMs !== undefined && !backup.isOverdue) {
    return `continuous, ${lossMs < 1_000 ? "up to date" : `${shortDurationText(lossMs)} behind`}`;
  }
  return `${shortDurationText(backup.last.ageMs)} ago${backup.isOverdue ? ", overdue" : ""}`;
}
