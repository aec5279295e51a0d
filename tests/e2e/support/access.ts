/** Gives the clients of a test the access that a cluster denies by default. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { Cluster, Node } from "./cluster.ts";
import { HttpClient } from "./http.ts";
import { bytesOf, textOf } from "./kv.ts";

/** Lets names or roles do everything. The first node must be ready. */
export async function allowAll({ nodes }: Cluster, ...subjects: string[]): Promise<void> {
  const { client, data, userPort, address } = nodes[0] as Node;
  const read = (name: string) => Deno.readTextFileSync(`${data}/${name}`).trim();
  const own = existsSync(`${data}/ca.pem`) &&
    new HttpClient(userPort, address, { caCerts: [read("ca.pem")] });
  const headers = { authorization: `Bearer ${read("operator.token")}` };
  for (const subject of subjects) {
    for (const action of ["admin", "consume", "write"]) {
      const body = bytesOf(JSON.stringify({ rule: `p, ${subject}, *, ${action}` }));
      const answer = await (own || client).request("POST", "/v1/policy", { headers, body });
      assert.equal(answer.status, 200, textOf(answer.body));
    }
  }
  if (own) own.close();
}
