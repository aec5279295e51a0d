/** The table with one row of figures per node. */

import type { ComponentChildren, VNode } from "preact";
import { bytesText, shortDurationText } from "../../../base/mod.ts";
import { historyReaches } from "../../../model/diagnosis/mod.ts";
import { countText, reachText, roundedText } from "../common/format.ts";
import { StatusIcon, TableHead } from "../common/parts.tsx";
import type { DisplayedMember } from "./members.ts";

/** The cell of each column. It is empty if the node is down, or does not report the figure. */
const COLUMNS: Readonly<Record<string, (member: DisplayedMember) => ComponentChildren>> = {
  State: ({ tone, state }) => (
    <span class="state">
      <StatusIcon tone={tone} />
      {state}
    </span>
  ),
  Address: ({ clientAddress }) => <span class="key">{clientAddress}</span>,
  Version: ({ status }) => status?.version,
  "Entries behind": ({ lag }) => shown(lag ?? undefined, countText),
  Memory: ({ status }) => share(status?.residentBytes, status?.memoryLimitBytes),
  "Free disk": ({ status }) => share(status?.diskFreeBytes, status?.diskSizeBytes),
  History: (member) => reachText(historyReaches([member])[0]),
  "Disk sync, p99": ({ status }) => shown(status?.fsyncP99Ms, (ms) => `${roundedText(ms)} ms`),
  Connections: ({ status }) => shown(status?.connections?.open, countText),
  Uptime: ({ status }) => shown(status?.uptimeMs, shortDurationText),
};

export function NodeTable({ members }: { readonly members: readonly DisplayedMember[] }): VNode {
  return (
    <table>
      <TableHead names={["Node", ...Object.keys(COLUMNS)]} />
      <tbody>
        {members.map((member) => (
          <tr key={member.id}>
            <th scope="row">{member.id}</th>
            {Object.entries(COLUMNS).map(([name, cell]) => (
              <td key={name} data-name={name} class={name === "Address" ? "double" : ""}>
                {cell(member)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function shown(value: number | undefined, text: (value: number) => string): string | undefined {
  return value === undefined ? undefined : text(value);
}

function share(bytes: number | undefined, total: number | undefined): VNode | undefined {
  if (bytes === undefined) return undefined;
  return <>{bytesText(bytes)} {total && <span class="quiet total">of {bytesText(total)}</span>}</>;
}
