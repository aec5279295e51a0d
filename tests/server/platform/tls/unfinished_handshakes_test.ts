import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { UnfinishedHandshakes } from "../../../../src/server/platform/tls/unfinished_handshakes.ts";
import { until } from "../../../support/wait.ts";

Deno.test("a handshake does not wait for a rush from another address, and a closed one never begins", async () => {
  const limits = { max: 200, perAddressMax: 200, timeoutMs: 600_000 };
  const handshakes = new UnfinishedHandshakes({ ...limits, unproven: "", refused() {} });
  const sockets = ["closed", ...Array(100).fill("greedy"), "modest"].map((remoteAddress) => {
    const destroy = () => void socket.emit("close");
    const socket: EventEmitter = Object.assign(new EventEmitter(), { remoteAddress, destroy });
    handshakes.add(socket as Socket);
    return socket as Socket;
  });
  const begun: unknown[] = [];
  for (const one of sockets) handshakes.whenItsTurn(one, () => begun.push(one.remoteAddress));
  sockets[0]?.destroy();
  await until("all have begun", () => begun.length >= 101);
  assert.deepEqual(begun, ["greedy", "modest", ...Array(99).fill("greedy")]);
  handshakes.close();
});
