/**
 * Reproduces the defects of Deno that `src/server/platform/workarounds` works around, without any code of
 * Keva. Its argument names one. It prints whether the defect has shown, unless the runtime panics.
 */

import { once } from "node:events";
import net from "node:net";
import { setImmediate } from "node:timers";
import tls from "node:tls";
import { Authority, LOCAL_NAMES } from "../../../support/certificates.ts";
import { pause } from "../../../support/wait.ts";

declare const gc: (options?: { type: "minor" }) => void;

const hostname = "127.0.0.1";
const MIB = 2 ** 20;

async function listen(server: net.Server): Promise<{ hostname: string; port: number }> {
  await once(server.listen(0, hostname), "listening");
  return { hostname, port: (server.address() as net.AddressInfo).port };
}

async function tlsPair(): Promise<{ client: Deno.TlsConn; tcp: net.Socket; socket: net.Socket }> {
  const authority = await Authority.make("CN=ca");
  const pair = await authority.issue({ subject: "CN=a", names: LOCAL_NAMES });
  const server = tls.createServer({ cert: pair.certificate, key: pair.privateKey });
  const accepted = Promise.all([once(server, "connection"), once(server, "secureConnection")]);
  const caCerts = [authority.certificate];
  const client = await Deno.connectTls({ ...await listen(server), caCerts });
  await client.write(new Uint8Array(1));
  const [[tcp], [socket]] = await accepted;
  await once(socket, "data");
  return { client, tcp, socket };
}

/** Whether `promise` is still pending after a second. */
function hangs(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([promise.then(() => false, () => false), pause(1_000).then(() => true)]);
}

const DEFECTS: Record<string, () => boolean | Promise<boolean>> = {
  async acceptStops() {
    // Otherwise Deno sets up its signals a little later, and panics for lack of descriptors.
    Deno.addSignalListener("SIGTERM", () => Deno.exit(1));
    const server = net.createServer().on("error", () => {});
    const address = await listen(server);
    const accepted = new Promise((resolve) => server.on("connection", resolve));
    const files: Deno.FsFile[] = [];
    try {
      while (true) files.push(Deno.openSync("/dev/null"));
    } catch {
      files.pop()?.close(); // for the client
    }
    await Deno.connect(address);
    await pause(200);
    for (const file of files) file.close();
    return await hangs(accepted);
  },
  async socketsStarve() {
    const server = net.createServer();
    const accepted = once(server, "connection");
    const client = await Deno.connect(await listen(server));
    const [socket] = await accepted;
    let [received, turnsMax] = [0, 0];
    socket.on("data", () => received++);
    for (let sent = 1; sent <= 20; sent++) {
      await pause(1);
      await client.write(new Uint8Array(1));
      for (let turns = 1; received < sent; turns++) {
        await new Promise((resolve) => setImmediate(resolve));
        turnsMax = Math.max(turnsMax, turns);
      }
    }
    return turnsMax > 20;
  },
  async writeAfterTcpClosePanics() {
    const { tcp, socket } = await tlsPair();
    socket.on("error", () => {});
    tcp.destroy();
    socket.write(new Uint8Array(32));
    await pause(200);
    return false;
  },
  async emptyWritePanics() {
    (await tlsPair()).socket.write(new Uint8Array(0));
    await pause(200);
    return false;
  },
  async pausedTlsReads() {
    const { client, socket } = await tlsPair();
    socket.pause();
    const flood = async () => {
      for (let sent = 0; sent < 64 * MIB;) sent += await client.write(new Uint8Array(MIB / 16));
      return true;
    };
    return await Promise.race([flood(), pause(30_000).then(() => false)]);
  },
  async handshakeCannotBeClosed() {
    const server = net.createServer();
    const accepted = once(server, "connection");
    const tcp = await Deno.connect(await listen(server));
    const caCerts = [(await Authority.make("CN=ca")).certificate];
    const client = await Deno.startTls(tcp, { hostname, caCerts });
    client.handshake().catch(() => {});
    const [socket] = await accepted;
    await once(socket, "data");
    client.close();
    return await hangs(once(socket, "end"));
  },
  async peerCertificateIsPrivate() {
    const { client } = await tlsPair();
    const names = [Object.getPrototypeOf(client), await client.handshake()]
      .flatMap(Object.getOwnPropertyNames);
    return !names.some((name) => /cert/i.test(name));
  },
  async freedMemoryIsKept() {
    const before = Deno.memoryUsage().rss;
    const buffers = Array.from({ length: 8_192 }, () => new Uint8Array(MIB / 64).fill(1));
    for (const [at, { buffer }] of buffers.entries()) if (at % 64 !== 63) buffer.transfer(0);
    gc();
    await pause(1_000);
    return Deno.memoryUsage().rss - before > buffers.length * MIB / 128;
  },
  async readsGetNewBuffers() {
    const server = net.createServer();
    const accepted = once(server, "connection");
    const client = await Deno.connect(await listen(server));
    const [socket] = await accepted;
    const reads: Uint8Array[] = [];
    while (reads.length < 20) {
      const [[bytes]] = await Promise.all([once(socket, "data"), client.write(new Uint8Array(9))]);
      reads.push(bytes);
    }
    // A pooled buffer would be longer than its read, appear twice, or be detached by now.
    const own = reads.filter(({ buffer, length }) => length > 0 && length === buffer.byteLength);
    return new Set(own.map(({ buffer }) => buffer)).size === reads.length;
  },
  async closedSocketsAreKept() {
    const server = net.createServer((socket) => socket.pause().destroy());
    const address = await listen(server);
    const nativeBytes = () => Deno.memoryUsage().rss - Deno.memoryUsage().heapTotal;
    const growthPerSocket = async (collect: () => void): Promise<number> => {
      const before = nativeBytes();
      for (let closed = 1; closed <= 2_000; closed++) {
        const ended = once(server, "connection").then(([socket]) => once(socket, "close"));
        const [client] = await Promise.all([Deno.connect(address), ended]);
        client.close();
        if (closed % 200 === 0) collect();
      }
      return (nativeBytes() - before) / 2_000;
    };
    for (let warmUp = 0; warmUp < 2; warmUp++) await growthPerSocket(() => gc());
    const withFull = await growthPerSocket(() => gc());
    const withMinor = await growthPerSocket(() => gc({ type: "minor" }));
    return withMinor - withFull > 500; // the difference is more than 1,000 bytes on this version
  },
  async abortIsLost() {
    const head = "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n";
    const { port } = await listen(net.createServer((one) => one.on("data", () => one.write(head))));
    const call = new AbortController();
    const { body } = await fetch(`http://${hostname}:${port}`, { signal: call.signal });
    const reading = body!.getReader().read();
    await pause(10);
    gc();
    call.abort();
    return await hangs(reading);
  },
  async clientCasAreSent() {
    const [own, other] = [await Authority.make("CN=own"), await Authority.make("CN=other")];
    const { certificate: cert, privateKey: key } = await own.issue({ subject: "CN=a" });
    const ca = other.certificate.repeat(300);
    const { port } = await listen(tls.createServer({ cert, key, ca, requestCert: true }));
    const client = await Deno.connectTls({ hostname, port, caCerts: [own.certificate] });
    return await client.handshake().then(() => false, ({ message }) => /TooLarge/.test(message));
  },
  async sigusr1IsCaught() {
    await pause(2_000);
    const [, mask] = /^SigCgt:\s*(\w+)/m.exec(Deno.readTextFileSync("/proc/self/status")) ?? [];
    return (BigInt(`0x${mask}`) & 1n << 9n) !== 0n;
  },
  datagramsAreUnstable: () => !("listenDatagram" in Deno),
};

console.log(String(await DEFECTS[Deno.args[0]!]!()));
Deno.exit();
