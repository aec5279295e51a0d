/**
 * What the command line and the libraries beside it share.
 *
 * Duty: the interface between them, errors, signals and lines of JSON.
 * Invariants: it is small, because every command loads it.
 */

export { type App, itemCountText, type Progress } from "./app.ts";
export { describeError, printableLines, QuietExit } from "./error.ts";
export { keyValueJsonLine, terminalSafeJson } from "./json_line.ts";
export { namesText } from "./names_text.ts";
export { allKeysText, failIfPartial, failUnlessAccepted, forbidden } from "./partial.ts";
export { exitCodeAfter, IncompleteCleanupError, onSignals, untilAnyAborted } from "./signals.ts";
