/** Encrypts and decrypts in the age format. The package is loaded at its first use. */

import type { Decrypter } from "age-encryption";
import { DecodeError } from "../../base/mod.ts";
import { nodeCrypto } from "./built_ins.ts";

type Chunks = AsyncIterable<Uint8Array>;

/** Each piece is processed in one turn of the event loop. */
const PIECE_BYTES = 256 * 1024;

export const age = {
  async keyProblem(key: string): Promise<string | null> {
    const { Decrypter, Encrypter } = await import("age-encryption");
    try {
      if (key.startsWith("age1")) {
        // Some keys are well-formed, and fail only when they are used.
        const encrypter = new Encrypter();
        encrypter.addRecipient(key);
        await encrypter.encrypt("");
      } else new Decrypter().addIdentity(key);
      return null;
    } catch {
      // The package's message may contain the key.
      return "it has a mistyped or missing character";
    }
  },

  async *encrypt(chunks: Chunks, recipients: readonly string[]): AsyncGenerator<Uint8Array> {
    const encrypter = new (await import("age-encryption")).Encrypter();
    for (const recipient of recipients) encrypter.addRecipient(recipient);
    yield* await encrypter.encrypt(ReadableStream.from(copies(chunks)));
  },

  async decrypt(chunks: Chunks, identities: readonly string[]): Promise<Chunks | null> {
    const decrypter = await decrypterFor(identities);
    const ofSource = new Set<unknown>();
    const source = copies(chunks, (error) => ofSource.add(error));
    const translated = (error: unknown) =>
      ofSource.has(error) ? error : new DecodeError((error as Error).message);
    try {
      const plain = await decrypter.decrypt(ReadableStream.from(source));
      return (async function* () {
        try {
          yield* plain;
        } catch (error) {
          throw translated(error);
        } finally {
          close(source);
        }
      })();
    } catch (error) {
      close(source);
      if ((error as Error).message.startsWith("no identity matched")) return null;
      throw translated(error);
    }
  },

  sha256(): { update(bytes: Uint8Array): void; hex(): string } {
    const hash = nodeCrypto().createHash("sha256");
    return { update: (bytes) => void hash.update(bytes), hex: () => hash.digest("hex") };
  },
};

/** Preparing a key takes about as long as decrypting a change file, so it is done once. */
const decrypters = new WeakMap<readonly string[], Decrypter>();

async function decrypterFor(identities: readonly string[]): Promise<Decrypter> {
  const known = decrypters.get(identities);
  if (known !== undefined) return known;
  const decrypter = new (await import("age-encryption")).Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  decrypters.set(identities, decrypter);
  return decrypter;
}

/** Copies each chunk, because streams read ahead and the source may reuse its buffer. */
async function* copies(
  chunks: Chunks,
  onError?: (error: unknown) => void,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
        yield new Uint8Array(chunk.subarray(at, at + PIECE_BYTES));
      }
    }
  } catch (error) {
    onError?.(error);
    throw error;
  }
}

/** This is not awaited, because the next chunk of a pipe may never come. */
function close(source: AsyncGenerator<Uint8Array, void, void>): void {
  source.return().catch(() => {});
}
