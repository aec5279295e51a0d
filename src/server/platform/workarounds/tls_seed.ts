/**
 * The runtime's TLS library seeds its random number generator at the first handshake. That takes about
 * 60 ms, during which no JavaScript runs.
 */

let seeding: Promise<unknown> | undefined;

/**
 * Starts the seeding in another thread, so that this one can prepare the request meanwhile. Web Crypto
 * has the same generator, and makes keys of this kind in the background. The key is not used.
 */
export function seedTlsInBackground(): void {
  // With one processor there is nothing to gain, and a process that needs no TLS after all would lose.
  if (navigator.hardwareConcurrency < 2) return;
  seeding ??= crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign"])
    .catch(() => {});
}

/**
 * A process has to wait for this before it exits. The library (AWS-LC) frees its generator at the exit,
 * and aborts the process if a thread asks for it afterwards. On a busy machine, the other thread can be
 * that late.
 */
export async function tlsSeedingEnded(): Promise<void> {
  await seeding;
}
