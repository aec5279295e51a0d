/** The gRPC service of mökv, another key-value store (`docs/proto/mokv.proto`). Keys are text. */

import { EMPTY, err, fromUtf8, limits, ok, utf8 } from "../../base/mod.ts";
import { refusal } from "../http/errors.ts";
import type { Endpoint } from "../http/route.ts";
import { serverStreamingEndpoint, unaryEndpoint } from "../grpc/method.ts";

const KEY = { key: [1, "string"] } as const;
const PAIR = { ...KEY, value: [2, "bytes"] } as const;
const DONE = { ok: [1, "bool"] } as const;
const SERVER = { id: [1, "string"], clientAddress: [2, "string"], isLeader: [3, "bool"] } as const;

const get = unaryEndpoint(
  { path: "/api.KV/Get", permission: "read", input: KEY, output: PAIR },
  async ({ key }, { service, caller, options }) => {
    const read = await service.read(caller, utf8(key), { ...options, consistency: "linearizable" });
    if (!read.ok) return read;
    const { item } = read.value;
    if (item !== null) return ok({ key, value: item.value });
    return err({ ...refusal("keyMissing", ""), message: `no value for key: ${key}` });
  },
);

const set = unaryEndpoint(
  { path: "/api.KV/Set", permission: "write", input: PAIR, output: DONE },
  async ({ key, value }, { service, caller, options }) => {
    const put = await service.put(caller, {
      key: utf8(key),
      value,
      contentType: "",
      keepsType: "ifFits",
    }, options);
    return put.ok ? ok({ ok: true }) : put;
  },
);

const remove = unaryEndpoint(
  { path: "/api.KV/Delete", permission: "write", input: KEY, output: DONE },
  async ({ key }, { service, caller, options }) => {
    const deleted = await service.delete(caller, utf8(key), options);
    return deleted.ok ? ok({ ok: true }) : deleted;
  },
);

/** Streams all items. The next page is read when the client has received the previous one. */
const list = serverStreamingEndpoint(
  { path: "/api.KV/List", permission: "read", input: {}, output: PAIR },
  (_input, { service, caller, options }) => {
    let after: Uint8Array | null | undefined;
    return ok({
      async next() {
        if (after === null) return ok(null);
        const page = await service.list(
          caller,
          { prefix: EMPTY, after, reverse: false, limit: limits.listItemsMax, values: true },
          { ...options, consistency: "linearizable" },
        );
        if (!page.ok) return page;
        after = page.value.next;
        return ok(page.value.items.map(({ key, item: { value } }) => {
          // Clients fail on a string that is not UTF-8, so such a key is sent as empty.
          const text = fromUtf8(key);
          return { key: text.ok ? text.value : "", value };
        }));
      },
    });
  },
);

const getServers = unaryEndpoint(
  {
    path: "/api.KV/GetServers",
    permission: "own",
    input: {},
    output: { servers: [1, SERVER, Infinity] },
  },
  async (_input, { service, caller }) => {
    const servers = await service.members.servers(caller);
    return servers.ok ? ok({ servers: servers.value }) : servers;
  },
);

export const mokvMethods: readonly Endpoint[] = [get, set, remove, list, getServers];
