/** The floor as a target; see `node.ts`. It uses Keva's load generator, and the same HTTP requests. */

import { freePorts } from "../../tests/support/ports.ts";
import { NAMES, type RowsOnly, RowsOnlyTarget } from "../rows_only.ts";
import type { TargetKind } from "../target.ts";

const LOAD = new URL("../keva/load.ts", import.meta.url).href;
const NODE = new URL("./node.ts", import.meta.url).pathname;

export const floorKind: TargetKind = {
  name: "floor",
  version: `on Deno ${Deno.version.deno}`,
  make: (directory) => new RowsOnlyTarget(floor(), directory),
};

function floor(): RowsOnly {
  const [peerPort, ...ports] = freePorts(1 + NAMES.length);
  return {
    name: "floor",
    generator: LOAD,
    ports,
    prepare(number, directory) {
      const own = [number, ports[number], peerPort, directory].map(String);
      return [Deno.execPath(), "run", "--quiet", "--no-check", "-A", NODE, ...own];
    },
    async isReady(port) {
      const signal = AbortSignal.timeout(2_000);
      const response = await fetch(`http://127.0.0.1:${port}/v1/storage/key/none`, { signal });
      await response.bytes();
      return true;
    },
    leader: () => Promise.resolve(NAMES[0]),
  };
}
