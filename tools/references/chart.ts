/** A chart of how many times one system is better than the other. */

export type Bar = {
  readonly label: string;
  readonly keva: string;
  readonly etcd: string;
  /** Above 1 if Keva is better. */
  readonly advantage: number;
};

export type Group = { readonly title: string; readonly bars: readonly Bar[] };

const WIDTH = 860;
const LINE = 22;
const MARGIN = 16;
/** The right ends of the figures, and the middle of the bars. */
const X = { keva: 350, etcd: 420, even: 644 };
const PER_DOUBLING = 52;
/** Longer bars are cut, and show their factor. */
const DOUBLINGS_MAX = 3;

/** With its own background, it is legible even if the page's theme is not that of the browser. */
const STYLE = `
text { font: 13px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-weight: 600 } .back { fill: #fff } line { stroke: #d1d9e0 }
.keva { fill: #0969da } .etcd { fill: #bc4c00 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .back { fill: #0d1117 } line { stroke: #3d444d }
  .keva { fill: #4493f8 } .etcd { fill: #f0883e }
}`;

export function chart(groups: readonly Group[]): string {
  let y = MARGIN + 12;
  const parts = [
    text("Keva", { x: X.keva, y, anchor: "end", style: "title" }),
    text("etcd", { x: X.etcd, y, anchor: "end", style: "title" }),
    text("← etcd is better", { x: X.even - 8, y, anchor: "end", style: "title etcd" }),
    text("Keva is better →", { x: X.even + 8, y, style: "title keva" }),
  ];
  for (const { title, bars } of groups) {
    parts.push(text(title, { x: MARGIN, y: y += LINE + 8, style: "title" }));
    parts.push(`<line x1="${MARGIN}" x2="${WIDTH - MARGIN}" y1="${y + 6}" y2="${y + 6}"/>`);
    const bottom = y + LINE * bars.length + 6;
    parts.push(`<line x1="${X.even}" x2="${X.even}" y1="${y + 6}" y2="${bottom}"/>`);
    for (const bar of bars) parts.push(...drawn(bar, y += LINE));
  }
  const height = y + MARGIN + 4;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" ` +
    `viewBox="0 0 ${WIDTH} ${height}">`,
    `<style>${STYLE}</style>`,
    `<rect class="back" width="${WIDTH}" height="${height}" rx="6"/>`,
    ...parts,
    "</svg>\n",
  ].join("\n");
}

function drawn({ label, keva, etcd, advantage }: Bar, y: number): string[] {
  const isAhead = advantage >= 1;
  const factor = isAhead ? advantage : 1 / advantage;
  const width = Math.max(1, Math.round(Math.min(Math.log2(factor), DOUBLINGS_MAX) * PER_DOUBLING));
  const [style, left] = isAhead ? ["keva", X.even] : ["etcd", X.even - width];
  const end = isAhead ? { x: X.even + width + 6 } : { x: left - 6, anchor: "end" };
  return [
    text(label, { x: MARGIN, y }),
    text(keva, { x: X.keva, y, anchor: "end" }),
    text(etcd, { x: X.etcd, y, anchor: "end" }),
    `<rect class="${style}" x="${left}" y="${y - 11}" width="${width}" height="14"/>`,
    text(`${factor.toFixed(factor < 10 ? 1 : 0)}×`, { y, ...end }),
  ];
}

type Place = { x: number; y: number; anchor?: string; style?: string };

function text(content: string, { x, y, anchor = "start", style }: Place): string {
  const escaped = content.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  const classes = style === undefined ? "" : ` class="${style}"`;
  return `<text x="${x}" y="${y}" text-anchor="${anchor}"${classes}>${escaped}</text>`;
}
