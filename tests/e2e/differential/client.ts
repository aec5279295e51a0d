/** A client of one node, for gRPC and for the JSON gateway. It shares no code with Keva. */

import { Buffer } from "node:buffer";
import { writeFileSync } from "node:fs";
import { Agent, type IncomingMessage, request } from "node:http";
import { fileURLToPath } from "node:url";
import { Client as Channel, credentials, type ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import type { Message } from "./message.ts";

/** The service of each method, and its path in the gateway. */
const METHODS = {
  Range: ["KV", "kv/range"],
  Put: ["KV", "kv/put"],
  DeleteRange: ["KV", "kv/deleterange"],
  Txn: ["KV", "kv/txn"],
  Compact: ["KV", "kv/compaction"],
  Watch: ["Watch", "watch"],
  LeaseGrant: ["Lease", "lease/grant"],
  LeaseRevoke: ["Lease", "lease/revoke"],
  LeaseKeepAlive: ["Lease", "lease/keepalive"],
  LeaseTimeToLive: ["Lease", "lease/timetolive"],
  LeaseLeases: ["Lease", "lease/leases"],
  Lock: ["Lock", "lock/lock"],
  Unlock: ["Lock", "lock/unlock"],
  Campaign: ["Election", "election/campaign"],
  Proclaim: ["Election", "election/proclaim"],
  Resign: ["Election", "election/resign"],
  Leader: ["Election", "election/leader"],
  MemberList: ["Cluster", "cluster/member/list"],
  MemberAdd: ["Cluster", "cluster/member/add"],
  Status: ["Maintenance", "maintenance/status"],
  HashKV: ["Maintenance", "maintenance/hashkv"],
  AuthEnable: ["Auth", "auth/enable"],
  AuthDisable: ["Auth", "auth/disable"],
  Authenticate: ["Auth", "auth/authenticate"],
  UserAdd: ["Auth", "auth/user/add"],
  UserGet: ["Auth", "auth/user/get"],
  UserList: ["Auth", "auth/user/list"],
  UserDelete: ["Auth", "auth/user/delete"],
  UserChangePassword: ["Auth", "auth/user/changepw"],
  UserGrantRole: ["Auth", "auth/user/grant"],
  UserRevokeRole: ["Auth", "auth/user/revoke"],
  RoleAdd: ["Auth", "auth/role/add"],
  RoleGet: ["Auth", "auth/role/get"],
  RoleList: ["Auth", "auth/role/list"],
  RoleDelete: ["Auth", "auth/role/delete"],
  RoleGrantPermission: ["Auth", "auth/role/grant"],
  RoleRevokePermission: ["Auth", "auth/role/revoke"],
} as const;

export type Method = keyof typeof METHODS;

/** `status` is that of HTTP. An error has `code` and `message` as its body. */
export type Answer = { readonly status?: number; readonly body: Message };

export type Stream = { write(message: unknown): void; close(): void };

/** npm's etcd3 has the definitions of all other services. */
const MORE_SERVICES = {
  "v3lockpb.proto": `
    service Lock { rpc Lock(Join) returns (Held); rpc Unlock(Key) returns (Held); }
    message Join { bytes name = 1; int64 lease = 2; }
    message Key { bytes key = 1; }
    message Held { etcdserverpb.ResponseHeader header = 1; bytes key = 2; }`,
  "v3electionpb.proto": `
    service Election {
      rpc Campaign(Join) returns (Won); rpc Proclaim(Change) returns (Won);
      rpc Resign(Change) returns (Won); rpc Leader(Join) returns (First);
    }
    message Join { bytes name = 1; int64 lease = 2; bytes value = 3; }
    message Key { bytes name = 1; bytes key = 2; int64 rev = 3; int64 lease = 4; }
    message Change { Key leader = 1; bytes value = 2; }
    message Won { etcdserverpb.ResponseHeader header = 1; Key leader = 2; }
    message First { etcdserverpb.ResponseHeader header = 1; mvccpb.KeyValue kv = 2; }`,
};

for (const [file, text] of Object.entries(MORE_SERVICES)) {
  writeFileSync(file, `syntax = "proto3"; package ${file.split(".")[0]}; ${text}`);
}

const SERVICES = loadSync([
  fileURLToPath(import.meta.resolve("etcd3/proto/rpc.proto")),
  ...Object.keys(MORE_SERVICES),
], {
  keepCase: true,
  longs: String,
  bytes: String,
});

export class Client {
  readonly #endpoint: string;
  readonly #channel: Channel;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #received: (message: Message) => Message;
  #posts = 0;

  /** Every message that arrives goes through `received`. */
  constructor(endpoint: string, received = (message: Message) => message) {
    this.#endpoint = endpoint;
    this.#received = received;
    this.#channel = new Channel(endpoint, credentials.createInsecure(), {
      "grpc.max_receive_message_length": -1,
      "grpc.enable_http_proxy": 0,
      "grpc.enable_retries": 0,
      "grpc.enable_channelz": 0,
    });
  }

  grpc(method: Method, message: unknown): Promise<Answer> {
    const { path, requestSerialize: encode, responseDeserialize: decode } = definitionOf(method);
    return new Promise((resolve) =>
      this.#channel.makeUnaryRequest(path, encode, decode, message, (error, response) => {
        const body = error ? { code: error.code, message: error.details } : response;
        resolve({ body: this.#received(body) });
      })
    );
  }

  /** The last message is `{ end }`, unless the stream was closed. */
  grpcStream(method: Method, take: (message: Message) => void): Stream & { end(): void } {
    const { path, requestSerialize: encode, responseDeserialize: decode } = definitionOf(method);
    const stream = this.#channel.makeBidiStreamRequest(path, encode, decode);
    let isOpen = true;
    stream.on("data", (message) => isOpen && take(this.#received(message)));
    stream.on("error", ({ message }) => isOpen && take({ end: message }));
    stream.on("end", () => isOpen && take({ end: "OK" }));
    return {
      write: (message) => stream.write(message),
      end: () => stream.end(),
      close() {
        isOpen = false;
        stream.cancel();
      },
    };
  }

  async json(method: Method, text: string): Promise<Answer> {
    const response = await this.#post(method, text);
    const body = Buffer.concat(await response.toArray()).toString();
    return { status: response.statusCode as number, body: this.#received(JSON.parse(body)) };
  }

  async jsonWatch(text: string, take: (message: Message) => void): Promise<Pick<Stream, "close">> {
    const response = await this.#post("Watch", text);
    let line = "";
    response.on("data", (bytes: Buffer) => {
      const lines = (line + bytes.toString()).split("\n");
      line = lines.pop() as string;
      for (const one of lines) take(this.#received(JSON.parse(one).result ?? { end: one }));
    });
    response.on("error", () => {}); // Closing causes one. Otherwise the missing events are noticed.
    return { close: () => response.destroy() };
  }

  #post(method: Method, text: string): Promise<IncomingMessage> {
    const prefix = ++this.#posts % 8 === 0 ? "v3beta" : "v3";
    const url = `http://${this.#endpoint}/${prefix}/${gatewayPath(method)}`;
    return new Promise((resolve, reject) =>
      request(url, { method: "POST", agent: this.#agent }, resolve).on("error", reject).end(text)
    );
  }
}

export function gatewayPath(method: Method): string {
  return METHODS[method][1];
}

export function definitionOf(method: Method): ServiceDefinition[string] {
  const name = Object.keys(SERVICES).find((one) => one.endsWith(`pb.${METHODS[method][0]}`));
  return (SERVICES[name as string] as ServiceDefinition)[method]!;
}
