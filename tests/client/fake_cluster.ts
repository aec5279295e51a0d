/** A `fetch` function that returns prepared responses and records its calls. */

import { ALL_PERMISSIONS } from "../../src/client/mod.ts";

export type Call = {
  readonly method: string;
  readonly url: string;
  readonly headers: Headers;
  readonly body: Uint8Array | null;
};

/** The result of one call. `hang` never answers, and ends only when it is aborted. */
export type Step = Response | TypeError | "refused" | "reset" | "hang";

export type FakeCluster = { readonly fetch: typeof fetch; readonly calls: Call[] };

/** Each call gets the next of `steps`. A further call fails the test. */
export function fakeCluster(...steps: Step[]): FakeCluster {
  const calls: Call[] = [];
  let isPlanningUndo = false;
  const fake: typeof fetch = (input, init) => {
    // The two questions before a write that can be undone use up no prepared response.
    if (String(input).endsWith("/history/room")) {
      isPlanningUndo = true;
      return Promise.resolve(Response.json({ oldestRevision: 0, revision: 0, hasJobs: true }));
    }
    if (String(input).endsWith("/policy/own") && isPlanningUndo) {
      isPlanningUndo = false;
      return Promise.resolve(Response.json(ALL_PERMISSIONS));
    }
    const body = init?.body instanceof Uint8Array ? init.body : null;
    const method = init?.method ?? "GET";
    calls.push({ method, url: String(input), headers: new Headers(init?.headers), body });
    const step = steps.shift();
    if (step === undefined) throw new Error(`unexpected call ${method} ${input}`);
    return resultOf(step, init?.signal ?? null);
  };
  return { fetch: fake, calls };
}

/** For long-running commands, whose search for the members would use up the prepared responses. */
export function withoutMembers({ fetch: send, calls }: FakeCluster): FakeCluster {
  const fake: typeof fetch = (input, init) =>
    /\/(members\/endpoints|cluster\/status|policy\/own|readyz)$/.test(String(input))
      ? Promise.resolve(problem(404, { code: "routeUnknown" }))
      : send(input, init);
  return { fetch: fake, calls };
}

function resultOf(step: Step, signal: AbortSignal | null): Promise<Response> {
  if (step === "refused") {
    return Promise.reject(new TypeError("error sending request: client error (Connect): refused"));
  }
  if (step === "reset") return Promise.reject(new TypeError("error sending request: reset"));
  if (step instanceof TypeError) return Promise.reject(step);
  if (step !== "hang") return Promise.resolve(step);
  return new Promise((_, reject) => {
    signal?.addEventListener("abort", () => reject(new DOMException("aborted", "AbortError")));
  });
}

export function problem(status: number, fields: Record<string, unknown>): Response {
  return new Response(JSON.stringify(fields), {
    status,
    headers: { "content-type": "application/problem+json" },
  });
}

export function done(fields: Record<string, unknown>): Response {
  return Response.json({ done: "true", ...fields });
}
