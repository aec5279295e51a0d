import { limits } from "../../src/base/mod.ts";

/** Runs `test` with other limits, and restores them, because test files share a process. */
export async function withLimits(
  changed: { readonly [name in keyof typeof limits]?: number },
  test: () => void | Promise<void>,
): Promise<void> {
  const usual = { ...limits };
  Object.assign(limits, changed);
  try {
    await test();
  } finally {
    Object.assign(limits, usual);
  }
}
