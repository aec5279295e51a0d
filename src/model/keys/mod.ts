/**
 * The keys with which nodes authenticate each other.
 *
 * Duty: read and write Ed25519 keys as text: public keys in OpenSSH's format, private keys in
 * PKCS#8. Private keys in the format of `ssh-keygen` can be read too. Invariants: no error message
 * or log line contains a private key.
 */

export * from "./authorised.ts";
export * from "./private_key.ts";
export * from "./public_key.ts";
