/** Computes the positions of the nodes in the cluster diagram: on a ring, without overlap. */

export type Point = { readonly x: number; readonly y: number };

export type Layout = {
  /** The size of the whole picture. */
  readonly width: number;
  readonly height: number;
  readonly box: { readonly width: number; readonly height: number };
  /** The centre of the ring. */
  readonly middle: Point;
  /** The centres of the boxes, clockwise from the top. */
  readonly centres: readonly Point[];
};

/** A quadratic Bézier curve. */
export type Curve = { readonly from: Point; readonly control: Point; readonly to: Point };

/** With more nodes than this, boxes shrink and links curve, so that no link passes behind a box. */
const SPACIOUS_MAX = 5;
const MARGIN = 4;
/** The smallest width of the diagram. A phone shows it at nearly its full size. */
const WIDTH_MIN = 360;

export function computeRingLayout(count: number): Layout {
  const box = count <= SPACIOUS_MAX ? { width: 112, height: 62 } : { width: 88, height: 54 };
  // The radius at which neighbouring boxes are one box diagonal apart, so that they cannot overlap.
  const needed = Math.hypot(box.width, box.height) / 2 / Math.sin(Math.PI / Math.max(count, 2));
  const radius = count === 1 ? 0 : Math.max(count === 2 ? 100 : 134, needed);
  const start = count === 2 ? -Math.PI / 2 : 0;
  const ring = Array.from({ length: count }, (_, i) => start + 2 * Math.PI * i / count)
    .map((angle) => ({ x: radius * Math.sin(angle), y: -radius * Math.cos(angle) }));
  const [xs, ys] = [ring.map(({ x }) => Math.abs(x)), ring.map(({ y }) => y)];
  const width = Math.max(WIDTH_MIN, 2 * (Math.max(...xs) + MARGIN) + box.width);
  const top = Math.min(...ys) - box.height / 2 - MARGIN;
  const height = Math.max(...ys) + box.height / 2 + MARGIN - top;
  const centres = ring.map(({ x, y }) => ({ x: x + width / 2, y: y - top }));
  return { width, height, box, middle: { x: width / 2, y: -top }, centres };
}

/** The curve to draw between two nodes, which `ends` gives as indexes into `centres`. */
export function curveBetweenNodes(
  { box, middle, centres }: Layout,
  ends: readonly [number, number],
): Curve {
  const [one, other] = ends.map((at) => centres[at]) as [Point, Point];
  const half = between(one, other, 0.5);
  if (centres.length <= SPACIOUS_MAX) return { from: one, control: half, to: other };
  const innerEdge = (centre: Point): Point => {
    const [dx, dy] = [Math.abs(middle.x - centre.x), Math.abs(middle.y - centre.y)];
    return between(centre, middle, 0.47 * Math.min(box.width / dx, box.height / dy));
  };
  return { from: innerEdge(one), control: between(half, middle, 0.55), to: innerEdge(other) };
}

export function curveMidpoint({ from, control, to }: Curve): Point {
  return between(between(from, to, 0.5), control, 0.5);
}

function between(from: Point, to: Point, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}
