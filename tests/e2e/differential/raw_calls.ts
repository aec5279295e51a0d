/** Calls that record what a client sees below the messages. Runs in Node. */

import { Buffer } from "node:buffer";
import { Agent, request } from "node:http";
import { connect } from "node:http2";
import { definitionOf, gatewayPath, type Method } from "./client.ts";
import type { Message } from "./message.ts";

export type Headers = Readonly<Record<string, string>>;
export type CallOptions = { readonly headers?: Headers; readonly staysOpen?: boolean };

/** What has arrived, in its order. */
export class Recording {
  readonly seen: string[] = [];
  readonly messages: Message[] = [];
  readonly #marks: Record<string, () => void> = {};
  readonly answered = new Promise<void>((resolve) => this.#marks.answered = resolve);
  readonly ended = new Promise<void>((resolve) => this.#marks.ended = resolve);

  fields(kind: string, fields: Message): void {
    const lines = Object.entries(fields).filter(([name, value]) => value && !IGNORED.test(name));
    this.seen.push(`${kind} ${lines.map((line) => line.join("=")).sort().join(" ")}`);
  }

  /** The values of messages are compared by the random calls, so only errors keep theirs. */
  message(message: Message): void {
    this.messages.push(message);
    const content = message.result ?? (message.error?.code ? message.error : message);
    const wrapper = content === message ? "message" : Object.keys(message)[0];
    const text = content.code
      ? `${content.code} ${content.message}`
      : `${Object.keys(content).sort()} ${content.cancel_reason ?? ""}`;
    this.seen.push(`${wrapper} ${text}`);
    this.#marks.answered?.();
  }

  end(how: string): void {
    this.seen.push(how);
    for (const mark of Object.values(this.#marks)) mark();
  }
}

/** The fields that only one store sends, as the manual says, and those about the framing. */
const IGNORED = new RegExp(`^(${
  [
    "date|content-length|transfer-encoding",
    "access-control-.*",
    "keva-.*|cache-control|x-content-type-options|x-accel-buffering|grpc-accept-encoding",
  ].join("|")
})$`);

export interface Transport {
  call(method: Method, message: Message, options?: CallOptions): Recording;
}

export function gateway(endpoint: string): Transport {
  const agent = new Agent({ keepAlive: true });
  return {
    call(method, message, { headers: { token, hasleader } = {} } = {}) {
      const recording = new Recording();
      const headers = {
        ...token && { authorization: token },
        ...hasleader && { "grpc-metadata-hasleader": hasleader },
      };
      const url = `http://${endpoint}/v3/${gatewayPath(method)}`;
      request(url, { method: "POST", agent, headers }, (response) => {
        recording.fields(`head ${response.statusCode}`, response.headers);
        let rest = "";
        response.on("data", (bytes) => {
          const lines = (rest + bytes).split("\n");
          rest = lines.pop() as string;
          for (const line of lines) recording.message(JSON.parse(line));
        }).on("error", () => recording.end("broken")).on("end", () => {
          if (rest !== "") recording.message(JSON.parse(rest));
          recording.fields("trailers", response.trailers);
          recording.end("complete");
        });
      }).on("error", () => recording.end("no response")).end(JSON.stringify(message));
      return recording;
    },
  };
}

/** With `own`, it introduces itself as a certain client. */
export function grpc(endpoint: string, own: Headers = {}): Transport {
  const session = connect(`http://${endpoint}`).on("error", () => {}).setMaxListeners(0);
  return {
    call(method, message, { headers, staysOpen } = {}) {
      const recording = new Recording();
      const { path, requestSerialize, responseDeserialize } = definitionOf(method);
      const fixed = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };
      const stream = session.request({ ...fixed, ":path": path, ...own, ...headers });
      let [rest, trailers] = [Buffer.alloc(0), {}];
      stream.on("response", (fields) => recording.fields("head", fields))
        .on("trailers", (fields) => trailers = fields)
        .on("data", (bytes: Buffer) => {
          rest = Buffer.concat([rest, bytes]);
          while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
            const end = 5 + rest.readUInt32BE(1);
            recording.message(responseDeserialize(rest.subarray(5, end)));
            rest = rest.subarray(end);
          }
        })
        .on("error", () => {}).on("end", () => stream.end())
        .on("close", () => {
          recording.fields("trailers", trailers);
          recording.end(stream.rstCode ? "broken" : "complete");
        });
      const [prefix, body] = [Buffer.alloc(5), requestSerialize(message)];
      prefix.writeUInt32BE(body.length, 1);
      stream.write(Buffer.concat([prefix, body]));
      if (!staysOpen) stream.end();
      return recording;
    },
  };
}
