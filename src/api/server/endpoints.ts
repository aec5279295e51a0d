/** Everything that the port for clients serves. */

import { denoKvEndpoint } from "../deno_kv/endpoint.ts";
import { dkvMethods } from "../dkv/methods.ts";
import { healthMethods } from "../grpc/health.ts";
import { mokvMethods } from "../mokv/methods.ts";
import type { Endpoint } from "../http/route.ts";
import { routes } from "./routes.ts";

const methods = [...dkvMethods, ...mokvMethods];

export const endpoints: readonly Endpoint[] = [
  ...routes,
  denoKvEndpoint,
  ...methods,
  ...healthMethods(methods),
];
