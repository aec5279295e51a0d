/**
 * Chromium with an empty profile, and a gateway in front of the nodes that serves a page and breaks
 * connections.
 */

import type { Buffer } from "node:buffer";
import net from "node:net";
import { type BrowserContext, chromium } from "playwright-core";
import { need } from "../../support/needs.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";

const NAMES = ["chromium", "chromium-browser", "google-chrome"];
const ARGS = [
  ...["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"],
  ...["--disable-component-update", "--disable-sync"],
];
const LAUNCH_TIMEOUT_MS = 120_000;
const FLUSH_MS_MAX = 500;
const END_OF_HEAD = "\r\n\r\n";

export const BROWSER = need("chromium, or a browser in E2E_BROWSER", () => findBrowser() !== null);

/** The browser that `E2E_BROWSER` names, or one from the PATH. Null if there is none. */
function findBrowser(): string | null {
  const named = Deno.env.get("E2E_BROWSER");
  if (named !== undefined && named !== "") return named;
  const folders = (Deno.env.get("PATH") ?? "").split(":");
  const paths = folders.flatMap((folder) => NAMES.map((name) => `${folder}/${name}`));
  return paths.find((path) => isFile(path)) ?? null;
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

export function openBrowser(profile: string): Promise<BrowserContext> {
  const executablePath = findBrowser() as string;
  const options = { executablePath, headless: true, args: ARGS, timeout: LAUNCH_TIMEOUT_MS };
  return chromium.launchPersistentContext(profile, options);
}

export type GatewayOptions = {
  readonly random: SeededRandom;
  /** The HTML of `/page`. */
  readonly page: string;
  /** The port of a node that runs. */
  readonly target: () => number;
};

/** Gives the page and the nodes the same origin, like a reverse proxy. */
export class Gateway {
  /** Whether to break the connections of watches. */
  cutting = false;
  /** How many were broken. */
  cuts = 0;
  readonly #options: GatewayOptions;
  readonly #sockets = new Set<net.Socket>();
  readonly #server: net.Server;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.#server = net.createServer((browser) => this.#accept(browser));
  }

  /** Returns the URL of the page. */
  async open(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${(this.#server.address() as net.AddressInfo).port}/page`;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(browser: net.Socket): void {
    this.#keep(browser);
    browser.once("data", (head: Uint8Array) => {
      const text = new TextDecoder().decode(head);
      if (text.startsWith("GET /page ")) return void browser.end(pageAnswer(this.#options.page));
      if (!text.startsWith("GET /v1/storage/watch")) return void browser.destroy();
      const node = net.connect(this.#options.target(), "127.0.0.1");
      this.#keep(node);
      node.write(head);
      node.on("close", () => browser.destroy());
      browser.on("close", () => node.destroy());
      if (this.cutting) this.#cutSoon(browser, node);
      else node.pipe(browser);
    });
  }

  /** Breaks the connection after some bytes of the body, often inside an event, or after some time. */
  #cutSoon(browser: net.Socket, node: net.Socket): void {
    const { random } = this.#options;
    let left = random.below(2) === 0 ? random.below(40_000) : Infinity;
    const cut = (): void => {
      clearTimeout(timer);
      if (browser.destroyed) return;
      this.cuts++;
      // Sends buffered bytes first, so that the browser receives a part of an event.
      browser.destroySoon();
      timer = setTimeout(() => browser.destroy(), FLUSH_MS_MAX);
      node.destroy();
    };
    let timer = setTimeout(
      cut,
      random.below(4) === 0 ? random.below(9_000) : random.below(1_000),
    );
    browser.on("close", () => clearTimeout(timer));
    // Never cut inside the headers, because Chromium would not reconnect. They arrive in the first
    // chunk.
    node.once("data", (bytes: Buffer) => left += bytes.indexOf(END_OF_HEAD) + END_OF_HEAD.length);
    node.on("data", (bytes: Uint8Array) => {
      if (left < 0) return;
      browser.write(bytes.subarray(0, left));
      left -= bytes.length;
      if (left < 0) cut();
    });
  }

  #keep(socket: net.Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#sockets.delete(socket));
  }
}

function pageAnswer(page: string): string {
  return "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\n" +
    `Content-Length: ${page.length}\r\n\r\n${page}`;
}
