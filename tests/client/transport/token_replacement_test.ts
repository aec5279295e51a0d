/** A token that is replaced before the client has learnt what it may see. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { CredentialStore } from "../../../src/client/transport/credentials.ts";
import { KevaError } from "../../../src/client/error.ts";
import { KevaClient } from "../../../src/client/mod.ts";
import { TokenReplacement } from "../../../src/client/transport/token_replacement.ts";
import type { Answer } from "../../../src/client/transport/transport.ts";

const REFUSAL = new KevaError({
  code: "unauthenticated",
  status: 401,
  effect: "none",
  message: "the token is unknown",
  next: "Use another.",
});
const PERMISSIONS = { body: utf8(JSON.stringify({ read: [], watch: [], write: [] })) } as Answer;

Deno.test("watches are reset once if the first token ends with unknown permissions", async () => {
  let [valid, resets] = ["", 0];
  const store = new CredentialStore({}, { sources: [() => ({ token: valid })] });
  const replacement = new TokenReplacement(store, {
    onNarrower: undefined,
    onOtherKeys: (isAffected) => resets += Number(isAffected(utf8(""))),
  });
  const replaceBy = async (token: string) => {
    valid = token;
    await store.reload(new AbortController().signal);
    store.useNewestToken();
    store.markAccepted(store.candidates()[0]!);
  };
  await replaceBy("first");
  for (const token of ["second", "second", "third"]) {
    await replaceBy(token);
    await replacement.review(({ token }) =>
      Promise.resolve(token === valid ? PERMISSIONS : REFUSAL)
    );
    assert.equal(resets, 1);
  }
});

Deno.test("the permissions of a token are fetched as soon as it has worked", async () => {
  const asked: string[] = [];
  const fetch: typeof globalThis.fetch = (input, init) => {
    asked.push(new URL(String(input)).pathname);
    if (String(input).includes("/storage/")) {
      return Promise.resolve(new Response(null, { status: 204 }));
    }
    init?.signal?.throwIfAborted();
    return new Promise((_, reject) => init?.signal?.addEventListener("abort", reject));
  };
  const keva = new KevaClient({
    endpoints: ["http://h"],
    fetch,
    credentials: () => ({ token: "a" }),
  });
  await keva.get("k");
  assert.ok(asked.includes("/v1/policy/own"), asked.join());
  await keva.close();
});

Deno.test("an error of onNarrowerToken is reported", async () => {
  let token = "first";
  const store = new CredentialStore({}, { sources: [() => ({ token })] });
  const replacement = new TokenReplacement(store, {
    onNarrower: () => assert.fail("the pager is down"),
    onOtherKeys: () => {},
  });
  const [{ signal }, { warn }, warnings] = [new AbortController(), console, [] as string[]];
  await store.reload(signal);
  store.markAccepted(store.candidates()[0]!);
  token = "invalid";
  await store.reload(signal);
  const review = () =>
    replacement.review(({ token }) => Promise.resolve(token === "first" ? PERMISSIONS : REFUSAL));
  console.warn = (text) => warnings.push(text);
  await review().then(review).finally(() => console.warn = warn);
  assert.deepEqual(warnings, ["keva: the pager is down"]);
});
