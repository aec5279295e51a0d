/** The picture of the cluster on the web page. */

import assert from "node:assert/strict";
import {
  computeRingLayout,
  curveBetweenNodes,
  curveMidpoint,
  type Point,
} from "../../../src/apps/ui/overview/layout.ts";

Deno.test("the picture has all nodes, and neither a node nor the mark of a link covers a node", () => {
  for (let count = 1; count <= 15; count++) {
    const layout = computeRingLayout(count);
    const { width, height, box, centres } = layout;
    const isNear = (a: Point, b: Point, share: number): boolean =>
      Math.abs(a.x - b.x) < share * box.width && Math.abs(a.y - b.y) < share * box.height;
    for (const [at, centre] of centres.entries()) {
      assert.ok(Math.min(centre.x, width - centre.x) >= box.width / 2, `${at} of ${count}`);
      assert.ok(Math.min(centre.y, height - centre.y) >= box.height / 2, `${at} of ${count}`);
      for (let other = 0; other < at; other++) {
        const where = `${at} and ${other} of ${count}`;
        assert.ok(!isNear(centre, centres[other] as Point, 1), where);
        const mark = curveMidpoint(curveBetweenNodes(layout, [at, other]));
        assert.ok(!centres.some((any) => isNear(mark, any, 0.55)), where);
      }
    }
  }
});
