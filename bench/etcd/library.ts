/** The load generator that uses npm's etcd3, with default options. */

import { Buffer } from "node:buffer";
import { Etcd3 } from "etcd3";
import { libraryProtocol } from "../load/library.ts";
import { serveJobs } from "../load/serve_jobs.ts";
import { USER } from "./user.ts";

await serveJobs(libraryProtocol(({ ports, ca }) => {
  const etcd = new Etcd3({
    // Node does not allow an address as the name of a TLS server.
    hosts: ports.map((port) => `${ca ? "https://localhost" : "http://127.0.0.1"}:${port}`),
    ...ca && {
      credentials: { rootCertificate: Buffer.from(ca) },
      auth: { username: USER.name, password: USER.password },
    },
  });
  return {
    put: async (key, value) =>
      Number((await etcd.put(key).value(Buffer.from(value))).header.revision),
    get: (key) => etcd.get(key).buffer(),
    increment: (key) =>
      etcd.stm({ retries: Infinity }).transact(async (transaction) => {
        const count = (await transaction.get(key).number() ?? 0) + 1;
        await transaction.put(key).value(count);
        return count;
      }),
  };
}));
