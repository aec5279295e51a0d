/**
 * Defines `Symbol.asyncDispose` as Node does, where it is missing: in some browsers.
 * What TypeScript makes of `await using` needs it. This must run before our classes.
 */

if (Symbol.asyncDispose === undefined) {
  Reflect.set(Symbol, "asyncDispose", Symbol.for("nodejs.asyncDispose"));
}
