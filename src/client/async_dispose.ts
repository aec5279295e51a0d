/**
 * Defines `Symbol.asyncDispose` in browsers that lack it, because the code that TypeScript makes of
 * `await using` needs it. This must run before our classes.
 */

if (Symbol.asyncDispose === undefined) {
  Reflect.set(Symbol, "asyncDispose", Symbol.for("nodejs.asyncDispose"));
}
