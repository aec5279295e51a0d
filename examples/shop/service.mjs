/**
 * A web service that greets and counts its visitors. Several instances can run at once. In a copy of
 * this folder, with the packages of `deno task pack`:
 *
 *     npm init --yes
 *     npm install zod PATH/keva-client-VERSION.tgz
 *     npm install --save-dev PATH/keva-VERSION.tgz
 *     node --test
 *     node service.mjs    # uses KEVA_ENDPOINTS, or the cluster of `npx keva dev`
 */

import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { connect } from "keva-client";
import { z } from "zod";

const keva = await connect();

// Instances that start together take turns, as they would for the migration of a database.
await keva.withLock("shop/setup", async ({ signal }) => {
  if (await keva.get("shop/config/greeting", { signal })) return;
  await keva.put("shop/config/greeting", "Hello", { signal });
});

const schema = z.object({ greeting: z.string().min(1) });
const config = await keva.live("shop/config/", { schema });

const server = createServer(async (_request, response) => {
  try {
    const visits = await keva.update("shop/visits", (n = 0) => n + 1);
    response.end(`${config.value.greeting}, visitor ${visits}`);
  } catch (error) {
    console.error(error);
    response.writeHead(503).end();
  }
});
await once(server.listen(process.env.PORT ?? 0, "127.0.0.1"), "listening");

const { port } = server.address();
const url = `http://127.0.0.1:${port}`;
await keva.register(`shop/web/${port}`, url);

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, async () => {
    await keva.close(); // This deletes the registration, so that no new visitors come.
    server.close();
  });
}
console.log(url);
