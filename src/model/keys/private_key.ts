/**
 * Private keys in files: PKCS#8 (RFC 8410), which Keva writes, and the format of `ssh-keygen`,
 * which it can read too. In memory, a private key is its 32-byte seed.
 */

import { concat, err, ok, parsePem, pemText, type Result } from "../../base/mod.ts";
import { ED25519, KEY_BYTES, SshReader } from "./ssh_wire.ts";

/** The size limit for a file with a private key. */
export const PRIVATE_KEY_BYTES_MAX = 16 * 1024;

/** Matches an Ed25519 key in PKCS#8 (version 1 or 2) as hexadecimal DER, and captures its seed. */
const PKCS8 = /^30[0-9a-f]{2}02010[01]300506032b657004220420([0-9a-f]{64})/;
const PKCS8_HEAD = Uint8Array.fromHex("302e020100300506032b657004220420");
const OPENSSH_MAGIC = "openssh-key-v1\0";

export function privateKeyPem(seed: Uint8Array): string {
  return pemText({ label: "PRIVATE KEY", bytes: concat([PKCS8_HEAD, seed]), encrypted: false });
}

/** Returns the 32-byte seed of the key. An error never quotes the file, which is secret. */
export function parsePrivateKey(text: string): Result<Uint8Array, string> {
  const blocks = parsePem(text);
  if (!blocks.ok) return blocks;
  const block = blocks.value.find(({ label }) => label.endsWith("PRIVATE KEY"));
  if (block === undefined) return err("it holds no private key in PEM format");
  const { label, bytes, encrypted } = block;
  if (encrypted || label === "ENCRYPTED PRIVATE KEY") return err(ENCRYPTED);
  if (label === "PRIVATE KEY") return fromPkcs8(bytes);
  if (label === "OPENSSH PRIVATE KEY") return fromOpenSsh(bytes);
  return err(`it holds a "${label}"; only Ed25519 private keys are supported`);
}

const ENCRYPTED = "the key has a passphrase, which a node cannot ask for; " +
  `remove it with "ssh-keygen -p"`;

function fromPkcs8(bytes: Uint8Array): Result<Uint8Array, string> {
  const seed = PKCS8.exec(bytes.toHex())?.[1];
  return seed === undefined ? err(OTHER_KIND) : ok(Uint8Array.fromHex(seed));
}

const OTHER_KIND = "the private key is not of type Ed25519";

/** Reads the seed from a file of `ssh-keygen` with one key (see PROTOCOL.key of OpenSSH). */
function fromOpenSsh(bytes: Uint8Array): Result<Uint8Array, string> {
  const outer = new SshReader(bytes);
  const magic = outer.take(OPENSSH_MAGIC.length);
  const cipher = outer.text();
  outer.string(); // key derivation function of the cipher
  outer.string(); // options of the key derivation function
  const count = outer.number();
  outer.string(); // public key
  const list = outer.string();
  if (magic === undefined || new TextDecoder().decode(magic) !== OPENSSH_MAGIC) return err(DAMAGED);
  if (list === undefined || count !== 1) return err(DAMAGED);
  if (cipher !== "none") return err(ENCRYPTED);
  const inner = new SshReader(list);
  const [check, again] = [inner.number(), inner.number()];
  if (check === undefined || check !== again) return err(DAMAGED);
  if (inner.text() !== ED25519) return err(OTHER_KIND);
  inner.string(); // public key
  const pair = inner.string();
  return pair?.length === 2 * KEY_BYTES ? ok(pair.slice(0, KEY_BYTES)) : err(DAMAGED);
}

const DAMAGED = "the OpenSSH private key in it is incomplete or damaged";
