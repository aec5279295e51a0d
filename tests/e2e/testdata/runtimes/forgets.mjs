/** Never closes its cluster. With an argument, it waits to be killed. */

import { createTestCluster } from "keva";

const cluster = await createTestCluster();
await cluster.client().put("a", "b");
console.log("ready");
if (process.argv[2]) setInterval(() => {}, 1_000);
