/** The client as the manual sets it up. */

import { readFileSync } from "node:fs";
import { KevaClient } from "../../../../src/client/mod.ts";
import { ENDPOINTS } from "./report.ts";

export const keva = new KevaClient({ endpoints: ENDPOINTS, token: readFileSync("token", "utf8") });
