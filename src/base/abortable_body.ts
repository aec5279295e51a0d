/**
 * Makes an AbortSignal stop the reading of a response body. The signal of `fetch` should do this,
 * but Deno holds only a weak reference from it to the body: after a garbage collection, an abort
 * does nothing (https://github.com/denoland/deno/issues/29075). This workaround is not in
 * `platform/`, because the client needs it too.
 */

/**
 * Wraps `body` so that an abort closes the connection and makes reads fail with the signal's
 * reason. The wrapper does not read ahead.
 */
export function abortableBody(
  body: ReadableStream<Uint8Array>,
  signal: AbortSignal,
): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  const cancel = (): Promise<void> => reader.cancel().catch(() => {}); // rejects on a failed stream
  signal.addEventListener("abort", cancel, { once: true });
  if (signal.aborted) void cancel();
  return new ReadableStream(
    {
      async pull(stream) {
        const { done, value } = await reader.read();
        signal.throwIfAborted(); // a cancelled body looks complete
        if (done) stream.close();
        else stream.enqueue(value);
      },
      cancel,
    },
    { highWaterMark: 0 },
  );
}
