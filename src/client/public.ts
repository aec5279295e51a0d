/** What the library and the npm packages export of the client. */

import "./async_dispose.ts";

export { type Fetch, KevaClient, type KevaClientOptions } from "./client.ts";
export { connect, type ConnectOptions } from "./connect.ts";
export type { Credentials } from "./transport/credentials.ts";
export { type Effect, KevaError } from "./error.ts";
export type * from "./types.ts";
