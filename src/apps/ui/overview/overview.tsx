/** The cluster view: health summary, diagram, plots and the table of nodes. */

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { ClusterStatus } from "../../../client/mod.ts";
import { diagnose, type Finding, type Rates, type Severity } from "../../../model/diagnosis/mod.ts";
import { Card, Notice, StatusIcon, type Tone } from "../common/parts.tsx";
import type { PollResult } from "../common/poll.ts";
import { membersForDisplay, peerLinksForDisplay } from "./members.ts";
import { NodeTable } from "./node_table.tsx";
import { ClusterDiagram } from "./picture.tsx";
import { Plot } from "./plot.tsx";
import type { RequestRateSample } from "./samples.ts";
import { Summary } from "./summary.tsx";

const TONES: Readonly<Record<Severity, Tone>> = {
  critical: "bad",
  warning: "warning",
  hint: "neutral",
};
const NAMES: Readonly<Record<Severity, string>> = {
  critical: "Critical",
  warning: "Warning",
  hint: "Hint",
};

type Props = {
  readonly status: PollResult<ClusterStatus | null>;
  readonly samples: readonly RequestRateSample[];
};

export function Overview({ status: source, samples }: Props): VNode {
  const { value: status } = source;
  const diagnosis = useMemo(() => status && diagnose(status), [status]);
  if (!status || !diagnosis) return <Missing source={source} />;
  const members = membersForDisplay(status, diagnosis);
  const problems = diagnosis.findings.filter(({ severity }) => severity !== "hint");
  const hints = diagnosis.findings.filter(({ severity }) => severity === "hint");
  const common = { source, timesMs: samples.map(({ atMs }) => atMs) };
  const series = (name: string, kind: "reads" | "writes", field: keyof Rates) => ({
    name,
    values: samples.map((sample) => sample[kind]?.[field] ?? null),
  });
  const rates = (kind: "reads" | "writes") => [
    series("all", kind, "perSecond"),
    series("failed", kind, "errorsPerSecond"),
  ];
  const latencies = (kind: "reads" | "writes") => [
    series("p50", kind, "p50Ms"),
    series("p99", kind, "p99Ms"),
  ];
  return (
    <div class="stack">
      <Summary source={source} members={members} diagnosis={diagnosis} />
      <Findings source={source} findings={problems} title="Problems" />
      <div class="instruments">
        <Card title="Cluster" source={source}>
          <ClusterDiagram members={members} links={peerLinksForDisplay(members, diagnosis)} />
        </Card>
        <Plot {...common} title="Writes per second" series={rates("writes")} />
        <Plot {...common} title="Write latency, ms" series={latencies("writes")} />
        <Plot {...common} title="Reads per second" series={rates("reads")} />
        <Plot {...common} title="Read latency, ms" series={latencies("reads")} />
      </div>
      <Card title="Nodes" source={source}>
        <NodeTable members={members} />
      </Card>
      <Findings source={source} findings={hints} title="Hints" />
    </div>
  );
}

type FindingsProps = {
  readonly title: string;
  readonly source: PollResult<unknown>;
  readonly findings: readonly Finding[];
};

/** Lists the same findings as `keva doctor`. */
function Findings({ title, source, findings }: FindingsProps): VNode | null {
  if (findings.length === 0) return null;
  return (
    <Card title={title} class="findings" source={source}>
      <ol>
        {findings.map(({ kind, severity, nodes, problem, cause, fix, command, runOn }, at) => (
          <li key={`${kind} ${nodes}`} class={`notice ${TONES[severity]}`}>
            <StatusIcon tone={TONES[severity]} />
            <details open={at === 0 && severity !== "hint"}>
              <summary>{NAMES[severity]}: {problem}</summary>
              <p>{cause} {fix}</p>
              {command && (
                <p>
                  <code>{command}</code>{" "}
                  {runOn && <span class="quiet">on the machine of {runOn}</span>}
                </p>
              )}
            </details>
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Missing({ source: { value, error } }: { readonly source: Props["status"] }): VNode {
  return (
    <div class="stack">
      <h1>Cluster</h1>
      {value === null
        ? (
          <Notice tone="neutral">
            Nodes, plots and findings need the permission{" "}
            <code>inspect</code>, which you do not have. An administrator can give it with{" "}
            <code>keva policy add</code>. <a href="#/keys">Browse the keys</a> that you may read.
          </Notice>
        )
        : <p class="quiet">{error === undefined ? "Reading…" : "Its status is not known."}</p>}
    </div>
  );
}
