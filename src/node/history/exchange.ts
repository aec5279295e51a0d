/** Asks peers for parts of their history, and answers such requests. */

import { ByteReader, ByteWriter, DecodeError, limits } from "../../base/mod.ts";
import {
  ChangeBlock,
  type Cursor,
  type HistorySource,
  historySource,
  readPlace,
  writePlace,
} from "../../state/kv/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { Questions } from "../core/questions.ts";

/**
 * Each message begins with its kind u8 and the id u64 of the request. Then follow:
 *
 * ```
 * wantsBlock   cursor
 * wantsValues  the sender's boot u64 from its last block, then places
 * has          for a block: boot u64, cursor and time u64 of its start, bytes; or else the values
 * lacks        nothing
 * cursor       revision u64, position u32 plus 1, or 0 at the end of the entry
 * ```
 */
const KINDS = { wantsBlock: 1, wantsValues: 2, has: 3, lacks: 4 } as const;
/** The timeout for values is long enough for the largest one on a slow link. */
const ANSWER_MS = { wantsBlock: 5_000, wantsValues: 60_000 };

export class HistoryExchange {
  readonly #context: NodeContext;
  readonly #questions: Questions<ByteReader>;

  constructor(context: NodeContext) {
    this.#context = context;
    this.#questions = new Questions(context);
  }

  /** The history of `peer`. Calls of all sources must not overlap. */
  sourceAt(peer: NodeId): HistorySource {
    // A place may have another value after a restart of the peer.
    let boot = 0;
    return {
      blockBefore: async (end) => {
        const answer = await this.#ask(peer, "wantsBlock", (writer) => writeCursor(writer, end));
        return answer && unlessMalformed(() => {
          const own = answer.u64();
          const [start, startMs] = [readCursor(answer), answer.u64()];
          const block = ChangeBlock.checked(answer.bytes());
          return (boot ||= own) === own ? { start, startMs, block } : null;
        });
      },
      values: async (places) => {
        const answer = await this.#ask(peer, "wantsValues", (writer) => {
          writer.u64(boot);
          for (const place of places) writePlace(writer, place);
        });
        return answer && unlessMalformed(() => places.map(({ length }) => answer.raw(length)));
      },
    };
  }

  received(from: NodeId, bytes: Uint8Array): void {
    const reader = new ByteReader(bytes.slice());
    unlessMalformed(() => {
      const [kind, id] = [reader.u8(), reader.u64()];
      if (kind === KINDS.wantsBlock) void this.#answer(from, id, this.#block(readCursor(reader)));
      else if (kind === KINDS.wantsValues) void this.#answer(from, id, this.#values(reader));
      else this.#questions.answered(from, id, kind === KINDS.has ? reader : undefined);
    });
  }

  disconnected(peer: NodeId): void {
    this.#questions.giveUp(peer);
  }

  close(): void {
    this.#questions.giveUp();
  }

  async #block(end: Cursor): Promise<readonly Uint8Array[] | null> {
    const { directory, state } = this.#context;
    const found = await historySource(state()).blockBefore(end);
    return found && writeCursor(new ByteWriter().u64(directory.identity.boot), found.start)
      .u64(Math.floor(found.startMs)).bytes(found.block.bytes).pieces();
  }

  #values(request: ByteReader): Promise<readonly Uint8Array[] | null> | null {
    const { directory, state } = this.#context;
    if (request.u64() !== directory.identity.boot) return null;
    const places = [];
    while (request.remaining > 0) places.push(readPlace(request));
    const bytes = places.reduce((sum, { length }) => sum + length, 0);
    if (bytes > limits.snapshotChunkBytes + limits.valueBytesCeiling) return null;
    return historySource(state()).values(places);
  }

  async #answer(
    to: NodeId,
    id: number,
    reading: Promise<readonly Uint8Array[] | null> | null,
  ): Promise<void> {
    const { links, replica, isStopped } = this.#context;
    const pieces = replica.needsRepair ? null : await reading;
    const writer = new ByteWriter().u8(pieces ? KINDS.has : KINDS.lacks).u64(id);
    for (const piece of pieces ?? []) writer.raw(piece);
    if (!isStopped()) links.send(to, { kind: "historyPart", bytes: writer.view() });
  }

  async #ask(
    to: NodeId,
    kind: keyof typeof ANSWER_MS,
    write: (writer: ByteWriter) => void,
  ): Promise<ByteReader | null> {
    return await this.#questions.ask(to, (id) => {
      const writer = new ByteWriter().u8(KINDS[kind]).u64(id);
      write(writer);
      return { kind: "historyPart", bytes: writer.view() };
    }, ANSWER_MS[kind]) ?? null;
  }
}

function writeCursor(writer: ByteWriter, { revision, position }: Cursor): ByteWriter {
  return writer.u64(revision).u32(position === Infinity ? 0 : position + 1);
}

function readCursor(reader: ByteReader): Cursor {
  return { revision: reader.u64(), position: (reader.u32() || Infinity) - 1 };
}

function unlessMalformed<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return null;
    throw error;
  }
}
