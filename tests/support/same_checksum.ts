/** Different values that a checksum cannot tell apart. */

import { crc32 } from "node:zlib";
import { ByteWriter, utf8 } from "../../src/base/mod.ts";

/** A record that ends in its own CRC-32. All of one length have the same CRC-32. */
export function checkedRecord(text: string): Uint8Array {
  const body = utf8(text.padEnd(32));
  return new ByteWriter().raw(body).u32(crc32(body)).view();
}
