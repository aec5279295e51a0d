/** A mistake in the memory of one node, which makes its state differ from that of the others. */

import { decodeCommand, type Outcome } from "../../src/state/kv/mod.ts";
import type { Node } from "../../src/node/mod.ts";

/** The next command that changes a record is not applied on `node`. */
export function loseRecord(node: Node): void {
  const { state } = node;
  const apply = state.apply;
  state.apply = (index: number, payload: Uint8Array, values): Outcome | null => {
    const command = decodeCommand(payload);
    const isRecord = command.ok && "mutations" in command.value &&
      command.value.mutations.some(({ kind }) => kind === "setRecord");
    if (!isRecord) return apply.call(state, index, payload, values);
    state.apply = apply;
    state.applyOther(index);
    return { kind: "writeApplied", revision: index, existed: [false] };
  };
}
