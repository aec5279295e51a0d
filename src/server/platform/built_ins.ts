/**
 * The larger `node:` modules, each loaded at its first use. Deno compiles a module when it is
 * imported, and these would make up a quarter of the time of a command such as `keva get`.
 */

function lazily<T>(load: () => T): () => T {
  let loaded: T | undefined;
  return () => loaded ??= load();
}

export const nodeProcess = () => globalThis.process;
export const nodeCrypto = lazily(() => nodeProcess().getBuiltinModule("node:crypto"));
export const nodeFs = lazily(() => nodeProcess().getBuiltinModule("node:fs"));
export const nodeNet = lazily(() => nodeProcess().getBuiltinModule("node:net"));
export const nodeStream = lazily(() => nodeProcess().getBuiltinModule("node:stream"));
export const nodeTls = lazily(() => nodeProcess().getBuiltinModule("node:tls"));
export const nodeWorkers = lazily(() => nodeProcess().getBuiltinModule("node:worker_threads"));
export const nodeZlib = lazily(() => nodeProcess().getBuiltinModule("node:zlib"));
