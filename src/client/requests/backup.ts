/** Downloads a snapshot file with the state of the cluster, as a stream. */

import { abortableBody } from "../../base/mod.ts";
import { KevaError, notKevaError } from "../error.ts";
import type { Transport } from "../transport/transport.ts";
import type { BackupOptions, BackupStream } from "../types.ts";

/** The download is aborted if the node sends nothing for this long. */
const SILENCE_MS_MAX = 30_000;

export async function openBackup(
  transport: Transport,
  { timeoutMs, signal, clearText }: BackupOptions & { readonly timeoutMs: number },
): Promise<BackupStream> {
  const ending = new AbortController();
  const end = (): void => ending.abort();
  signal?.addEventListener("abort", end);
  if (signal?.aborted) end();
  const target = "/v1/backup";
  const { response } = await transport.open({
    method: "GET",
    target,
    ...clearText && { headers: { "keva-clear-text": "true" } },
    timeoutMs,
    signal: ending.signal,
  });
  const { body, headers } = response;
  const revision = Number(headers.get("keva-revision") ?? NaN);
  if (body === null || !Number.isSafeInteger(revision)) {
    end();
    throw notKevaError(`${response.url} did not answer with a backup`);
  }
  const chunks = chunksOf(abortableBody(body, ending.signal), { url: response.url, end, signal });
  const [cluster = "", clusterId = ""] = ["keva-cluster", "keva-cluster-id"].map((name) =>
    headers.get(name) ?? ""
  );
  const origin = headers.get("keva-origin");
  const backupId = headers.get("keva-backup-id");
  const ids = { ...origin !== null && { origin }, ...backupId !== null && { backupId } };
  return { cluster, clusterId, ...ids, revision, chunks };
}

async function* chunksOf(
  body: ReadableStream<Uint8Array>,
  { url, end, signal }: {
    readonly url: string;
    readonly end: () => void;
    readonly signal: AbortSignal | undefined;
  },
): AsyncGenerator<Uint8Array, void, void> {
  const reader = body.getReader();
  // One timer detects a silent node. A timer per chunk would mean thousands per second.
  let waitingSince = Infinity;
  const checkSilence = (): void => {
    if (performance.now() - waitingSince > SILENCE_MS_MAX) end();
    else timer = setTimeout(checkSilence, 1_000);
  };
  let timer = setTimeout(checkSilence, SILENCE_MS_MAX);
  try {
    while (true) {
      waitingSince = performance.now();
      const { done, value } = await reader.read();
      waitingSince = Infinity;
      if (done) return;
      yield value;
    }
  } catch (cause) {
    const where = url.replace(/^\w+:\/\/|\/.*$/g, "");
    const [code, message] = signal?.aborted
      ? ["aborted", "the backup was given up"]
      : ["connectionLost", `the connection to ${where} broke before the backup was complete`];
    throw new KevaError({ code, effect: "none", message, next: "Try again.", cause });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", end);
    end();
  }
}
