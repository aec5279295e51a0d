/**
 * Counts visits in Deno KV, and shows the number live on every open page.
 *
 *     deno run -A --unstable-kv examples/visit_counter.ts DATABASE [PORT]
 *
 * DATABASE is a file such as `visits.db`, or a cluster such as `http://127.0.0.1:3801/deno/visits`.
 */

/// <reference lib="deno.unstable" />

const [database = "visits.db", port = "8000"] = Deno.args;
const kv = await Deno.openKv(database);
const KEY = ["visits"];

const PAGE = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Visits</title>
<body style="font-family: sans-serif; text-align: center">
<h1>Visits: <output>…</output></h1>
<p>Open this page in another window, and the number changes here too.</p>
<script>
new EventSource("/count").onmessage = ({ data }) => document.querySelector("output").value = data;
</script>`;

Deno.serve({ hostname: "127.0.0.1", port: Number(port) }, async (request) => {
  const { pathname } = new URL(request.url);
  if (pathname === "/count") return liveCount();
  if (pathname !== "/") return new Response("Not found", { status: 404 });
  await kv.atomic().sum(KEY, 1n).commit();
  return new Response(PAGE, { headers: { "content-type": "text/html" } });
});

function liveCount(): Response {
  const events = kv.watch<[Deno.KvU64]>([KEY]).pipeThrough(
    new TransformStream({
      transform: ([{ value }], output) => output.enqueue(`data: ${value?.value ?? 0}\n\n`),
    }),
  ).pipeThrough(new TextEncoderStream());
  return new Response(events, { headers: { "content-type": "text/event-stream" } });
}
