/** Everything that the port for clients serves. */

import { denoKvEndpoint } from "../deno_kv/endpoint.ts";
import { dkvMethods } from "../dkv/methods.ts";
import { etcdGateway, etcdMethods } from "../etcd/endpoints.ts";
import { healthMethods } from "../grpc/health.ts";
import { mokvMethods } from "../mokv/methods.ts";
import { pageEndpoints } from "../page/files.ts";
import type { PathsByEndpointFlag } from "../http/limits.ts";
import type { Endpoint } from "../http/route.ts";
import { routes } from "./routes.ts";

const methods = [...dkvMethods, ...mokvMethods, ...etcdMethods];

export const endpoints: readonly Endpoint[] = [
  ...routes,
  ...pageEndpoints,
  denoKvEndpoint,
  ...etcdGateway,
  ...methods,
  ...healthMethods(methods),
];

export const pathsByEndpointFlag: PathsByEndpointFlag = {
  duplex: pathsWith("isDuplex"),
  wrappingValues: pathsWith("wrapsValues"),
  withManyValues: pathsWith("hasManyValues"),
  forAnyHost: pathsWith("isForAnyHost"),
  writingMethods: new Set(
    methods.filter(({ permission, grpcType }) =>
      permission === "write" || (permission === "admin" && grpcType === "unary")
    ).map(({ path }) => path),
  ),
};

function pathsWith(
  property: "isDuplex" | "wrapsValues" | "hasManyValues" | "isForAnyHost",
): Set<string> {
  return new Set(endpoints.filter((endpoint) => endpoint[property]).map(({ path }) => path));
}
