/** Assertions that are fast enough for a million inputs. */

import { bytesEqual } from "../../../src/base/mod.ts";

export function expect(holds: boolean, message: () => string): void {
  if (!holds) throw new Error(message());
}

export function expectSame(actual: Uint8Array, expected: Uint8Array, what: string): void {
  expect(bytesEqual(actual, expected), () => `${what}: ${actual.toHex()}, not ${expected.toHex()}`);
}

/** For text that is written to logs, responses or terminals. */
export function expectPrintable(text: string, what: string): void {
  expect(!CONTROL.test(text), () => `${what} is not printable: ${JSON.stringify(text)}`);
}

const CONTROL = /\p{Cc}/u;
