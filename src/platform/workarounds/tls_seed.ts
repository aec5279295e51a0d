/**
 * The runtime's TLS library seeds its random number generator at the first handshake. That takes about
 * 60 ms, during which no JavaScript runs.
 */

let isStarted = false;

/**
 * Starts the seeding in another thread, so that this one can prepare the request meanwhile. Web Crypto
 * has the same generator, and makes keys of this kind in the background. The key is not used.
 */
export function seedTlsInBackground(): void {
  // With one processor there is nothing to gain, and a process that needs no TLS after all would lose.
  if (isStarted || navigator.hardwareConcurrency < 2) return;
  isStarted = true;
  crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, false, ["sign"]).catch(
    () => {},
  );
}
