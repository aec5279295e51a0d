/**
 * The protocols for clients.
 *
 * Duty: each protocol decodes requests, calls the service, and encodes its answers. Everything
 * about data is decided by the service.
 * Invariants:
 * - protocols have no replicated state;
 * - no input causes an exception, and none is read beyond the limits of `http/limits.ts`;
 * - an ambiguous request is refused, because a proxy might understand it differently;
 * - responses of HTTP/1.1 keep the order of the requests, and stored data cannot add headers.
 *
 * A request passes through `server/server.ts`, a connection of `http1/` or `http2/`,
 * `http/router.ts`, and the handler of its route in the folder of its protocol. `tools/layers.ts`
 * has the order of the folders.
 */

export {
  EtcdClient,
  type EtcdClientOptions,
  type EtcdEndpoint,
  type EtcdFailure,
  type EtcdItem,
} from "./etcd/client.ts";
export type { TlsCounters } from "./http/counters.ts";
export type { HttpLimits } from "./http/limits.ts";
export { type PageProxy, servePageProxy } from "./proxy/server.ts";
export { type InProcessFetch, InProcessHttp } from "./server/in_process.ts";
export { type LoadingServer, serveWhileLoading } from "./server/loading.ts";
export { routes } from "./server/routes.ts";
export { type HttpOptions, type HttpServer, serveHttp } from "./server/server.ts";
export { permissionOf } from "./etcd/auth.ts";
