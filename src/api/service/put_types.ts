/** What the service adds to the state machine's rule for puts that name no content type. */

import { err, ok, type Result } from "../../base/mod.ts";
import { type StrictKind, typeMismatchText } from "../../model/mod.ts";
import {
  type Command,
  isWrite,
  type KvState,
  mapPuts,
  type Outcome,
  type Put,
  withKeptType,
  writingStepsOf,
} from "../../state/kv/mod.ts";
import { refusal, type ServiceError } from "./errors.ts";

export function typeMismatch(key: Uint8Array, kind: StrictKind): ServiceError {
  return refusal("typeMismatch", `The key ${typeMismatchText(key, kind)}.`);
}

/** For a format level at which the state machine keeps no types: those that this node knows now. */
export function withLocalTypes(command: Command, state: KvState): Result<Command, ServiceError> {
  let refused: ServiceError | undefined;
  const typed = mapPuts(command, (put) => {
    const former = state.find(put.key);
    // In a transaction, the put may never run, or follow a step that changes the type.
    const value = former && put.keepsType === "always" && isWrite(command) &&
      state.values.readNow(former);
    const kept = withKeptType(value ? put : lenient(put), former, () => value as Uint8Array);
    if (!kept.ok) refused ??= typeMismatch(put.key, kept.error);
    return plain(kept.ok ? kept.value : put);
  });
  return refused ? err(refused) : ok(typed);
}

/**
 * What to try in place of a command that has ended like this. An earlier attempt with its idempotency
 * key may have come before the upgrade, in another form. And a value that is lost can be replaced.
 */
export function otherForms(
  command: Command,
  { executed, state }: { executed: Result<Outcome, ServiceError>; state: KvState },
): readonly Command[] {
  const mayHelp = executed.ok
    ? executed.value.kind === "requestReused"
    : executed.error.isValueLost;
  if (!mayHelp || !writingStepsOf(command).some((step) => "keepsType" in step && step.keepsType)) {
    return [];
  }
  if (!executed.ok) return state.keepsTypes ? [mapPuts(command, lenient)] : [];
  const local = withLocalTypes(command, state);
  return [...local.ok ? [local.value] : [], mapPuts(command, plain)];
}

/** The put reads no stored value, and is never refused for its type. */
function lenient(put: Put): Put {
  return { ...put, keepsType: "ifFits" };
}

function plain(put: Put): Put {
  return { ...put, keepsType: undefined };
}
