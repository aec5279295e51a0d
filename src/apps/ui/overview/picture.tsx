/** The cluster as a picture: its nodes on a ring, and the links between them. */

import type { VNode } from "preact";
import {
  computeRingLayout,
  type Curve,
  curveBetweenNodes,
  curveMidpoint,
  type Layout,
  type Point,
} from "./layout.ts";
import type { DisplayedMember, DisplayedPeerLink } from "./members.ts";

/** The average width of a character of a name, for cutting those that do not fit. */
const CHARACTER_WIDTH = 9.6;
const CROSS = "M-3.5-3.5l7 7M3.5-3.5l-7 7";
const ARROW = "M-4.5 0h9M1-3.5 4.5 0 1 3.5";

const SAMPLE: Curve = { from: { x: 0, y: 10 }, control: { x: 18, y: 10 }, to: { x: 36, y: 10 } };

const LEGEND: Readonly<Record<DisplayedPeerLink["state"], string>> = {
  leading: "link with the leader",
  working: "other link",
  oneWay: "one direction only",
  broken: "broken",
  silent: "no contact",
};

type Props = {
  readonly members: readonly DisplayedMember[];
  readonly links: readonly DisplayedPeerLink[];
};

export function ClusterDiagram({ members, links }: Props): VNode {
  const layout = computeRingLayout(members.length);
  const drawn = links.map(({ from, to, state }) => {
    const curve = curveBetweenNodes(layout, [members.indexOf(from), members.indexOf(to)]);
    return { id: `${from.id} ${to.id}`, curve, state };
  });
  const states = (Object.keys(LEGEND) as DisplayedPeerLink["state"][])
    .filter((state) => links.some((link) => link.state === state));
  return (
    <figure class="picture">
      <svg
        viewBox={`0 0 ${layout.width} ${layout.height}`}
        role="img"
        aria-label={descriptionOf(members, links)}
      >
        {drawn.map(({ id, ...link }) => <Line key={id} {...link} />)}
        {members.map((member, at) => (
          <Box
            key={member.id}
            member={member}
            centre={layout.centres[at] as Point}
            box={layout.box}
          />
        ))}
        {drawn.map(({ id, ...link }) => <Mark key={id} {...link} />)}
      </svg>
      <figcaption>
        {states.map((state) => (
          <span key={state}>
            <svg viewBox="0 0 36 20" aria-hidden="true">
              <Line curve={SAMPLE} state={state} />
              <Mark curve={SAMPLE} state={state} />
            </svg>
            {LEGEND[state]}
          </span>
        ))}
      </figcaption>
    </figure>
  );
}

type LineProps = { readonly curve: Curve; readonly state: DisplayedPeerLink["state"] };

function Line({ curve: { from, control, to }, state }: LineProps): VNode {
  const path = `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}`;
  return <path class={`link ${state}`} d={path} />;
}

function Mark({ curve, state }: LineProps): VNode | null {
  if (state !== "broken" && state !== "oneWay") return null;
  const { from, to } = curve;
  const { x, y } = curveMidpoint(curve);
  const degrees = state === "broken" ? 0 : Math.atan2(to.y - from.y, to.x - from.x) * 180 / Math.PI;
  const place = `translate(${x} ${y}) rotate(${degrees})`;
  return (
    <g class={`mark ${state}`} transform={place}>
      <circle r="9" />
      <path d={state === "broken" ? CROSS : ARROW} />
    </g>
  );
}

type BoxProps = {
  readonly member: DisplayedMember;
  readonly centre: Point;
  readonly box: Layout["box"];
};

function Box({ member, centre, box: { width, height } }: BoxProps): VNode {
  const { id, state, note, tone, isLeader, isDown } = member;
  const step = height / 3.8;
  const top = note === "" ? -step / 2 : -step;
  const look = `${tone} ${isLeader ? "leader" : ""} ${isDown ? "absent" : ""}`;
  return (
    <g class={`node ${look}`} transform={`translate(${centre.x} ${centre.y})`}>
      <title>{id}</title>
      <rect x={-width / 2} y={-height / 2} width={width} height={height} rx="10" />
      <text class="name" y={top}>{shortened(id, Math.floor((width - 6) / CHARACTER_WIDTH))}</text>
      <text y={top + step + 1}>{state}</text>
      <text class="note" y={top + 2 * step}>{note}</text>
    </g>
  );
}

/** Keeps the end of a name, because that is where the names of nodes usually differ. */
function shortened(name: string, lengthMax: number): string {
  return name.length <= lengthMax ? name : `${name.slice(0, lengthMax - 4)}…${name.slice(-3)}`;
}

function descriptionOf(
  members: readonly DisplayedMember[],
  links: readonly DisplayedPeerLink[],
): string {
  const nodes = members.map(({ id, state, note }) => `${id}: ${state}${note && `, ${note}`}.`);
  const faults = links.flatMap(({ from, to, state }) => {
    if (state === "broken") return [`The link between ${from.id} and ${to.id} is broken.`];
    return state === "oneWay" ? [`${from.id} reaches ${to.id}, but not the other way.`] : [];
  });
  return [...nodes, ...faults].join(" ");
}
