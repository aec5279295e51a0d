/**
 * Makes the program end through `Deno.exit`, as `main.ts` does. Otherwise Deno 2.9.6 frees the
 * descriptions of its fast calls while V8's compiler may still read them, which is a segmentation fault.
 */
export function skipRuntimeTeardown(): void {
  addEventListener("unload", () => Deno.exit());
}
