/** The client as the manual sets it up. One instance has to learn all nodes from the first. */

import { connect } from "../../../../src/client/mod.ts";
import { ENDPOINTS, INSTANCE } from "./report.ts";

const endpoints = INSTANCE === "app1" ? ENDPOINTS.slice(0, 1) : ENDPOINTS;
export const keva = await connect({
  endpoints,
  tokenFile: "token",
  caFile: "ca.pem",
  waitMs: Infinity,
});
