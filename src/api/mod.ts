/**
 * Layer 4: the protocols for clients.
 *
 * Duty: each protocol decodes requests, calls the service, and encodes its answers.
 * Invariants: protocols have no replicated state.
 * May import: base, service.
 *
 * `http/` has the server, HTTP/1.1, the router and Keva's own routes. `http2/` brings requests to the
 * same router. `grpc/` and `deno_kv/` are further routes, whose bodies are in `protobuf.ts`.
 * `threads/` moves the connections to other threads, which pass their requests to the router.
 */

export * from "./http/mod.ts";
export { serveInThread, type ThreadSettings } from "./threads/client_thread.ts";
export { serveHttpInThreads, type ThreadedServer } from "./threads/server.ts";
