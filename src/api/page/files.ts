/** Serves the files of the web page. They are public, as they contain no data of the cluster. */

import { latin1Text } from "../../base/mod.ts";
import { Accept } from "../http/accept.ts";
import { refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, textResponse } from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { KEY_PLACEHOLDER, quoteForErrorMessage } from "../http/target.ts";
import type { EmbeddedFile } from "./embedded.ts";

export const PAGE_PATH = "/ui/";

/** The Content Security Policy. The page holds a token, so it may only use its own server. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "frame-ancestors 'none'",
  "base-uri 'none'",
  "form-action 'none'",
  // Stored values are served from the page's origin, so `script-src 'self'` would allow them as
  // scripts. These two directives keep the page from loading any further script.
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const HEADERS = {
  // Browsers revalidate on each load, so that they get the new page after an upgrade.
  "Cache-Control": "no-cache",
  "Vary": "Accept-Encoding",
  "Content-Security-Policy": POLICY,
  "Cross-Origin-Opener-Policy": "same-origin",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Referrer-Policy": "no-referrer",
  "X-Frame-Options": "DENY",
};

const NOT_BUILT = "This program runs from the sources, and the web UI needs the build: " +
  'run "npm run build", and start dist/keva.';

type Embedded = Readonly<Record<string, EmbeddedFile>> | null;

export class PageFiles {
  readonly #load: () => Promise<Embedded>;
  /** Caches of the compressed and the plain content of each file, by the hash of its content. */
  readonly #compressed = new Map<string, Uint8Array<ArrayBuffer>>();
  readonly #plain = new Map<string, Promise<Uint8Array>>();

  constructor(load = async (): Promise<Embedded> => (await import("./embedded.ts")).files) {
    this.#load = load;
  }

  /** Responds with a file. `name` is the rest of the path after {@link PAGE_PATH}. */
  async respond(request: Request, name: string): Promise<Response> {
    const takesGzip = new Accept(request.header("accept-encoding")).names("gzip");
    const known = request.header("if-none-match") ?? "";
    const files = await this.#load();
    if (files === null) return textResponse(501, NOT_BUILT);
    const path = name === "" ? "index.html" : name;
    const file = Object.hasOwn(files, path) ? files[path] : undefined;
    if (file === undefined) {
      return problemResponse(
        refusal("routeUnknown", `Nothing is at ${quoteForErrorMessage(PAGE_PATH + name)}.`),
      );
    }
    // The ETag is weak, because it covers both the compressed and the plain content.
    const common = { ...HEADERS, "ETag": `W/"${file.tag}"` };
    if (known.includes(`"${file.tag}"`)) return { status: 304, headers: common, body: null };
    const headers = { ...common, "Content-Type": file.type };
    if (!takesGzip) return { status: 200, headers, body: await this.#plainOf(file) };
    const body = this.#compressedOf(file);
    return { status: 200, headers: { ...headers, "Content-Encoding": "gzip" }, body };
  }

  #compressedOf({ tag, gzip64 }: EmbeddedFile): Uint8Array<ArrayBuffer> {
    const bytes = this.#compressed.get(tag) ?? Uint8Array.fromBase64(gzip64);
    this.#compressed.set(tag, bytes);
    return bytes;
  }

  #plainOf(file: EmbeddedFile): Promise<Uint8Array> {
    const bytes = this.#plain.get(file.tag) ?? decompress(this.#compressedOf(file));
    this.#plain.set(file.tag, bytes);
    return bytes;
  }
}

const nodeFiles = new PageFiles();

/** The routes of the web page. They are not part of the API, so OpenAPI leaves them out. */
export const pageEndpoints: readonly Endpoint[] = [
  { method: "GET", path: "/ui", permission: "public", handle: redirectToPage },
  {
    method: "GET",
    path: `${PAGE_PATH}${KEY_PLACEHOLDER}`,
    permission: "public",
    handle: (request, _service, _caller, { key }) => nodeFiles.respond(request, latin1Text(key)),
  },
];

/** Redirects to the web page. The location is relative, so it works under a proxy's path prefix. */
export function redirectToPage(): Response {
  const { headers, body } = textResponse(302, "The web UI is at ui/.");
  return { status: 302, headers: { ...headers, "Location": "ui/" }, body };
}

function decompress(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(stream).bytes();
}
