/** Chooses the failure to report when no endpoint has served a request. */

import { type Endpoint, endpointText } from "./endpoint.ts";
import type { KevaError } from "../error.ts";
import { isHandshakeCut } from "./tls_failure.ts";

export class RoundFailures {
  readonly #refusers = new Set<string>();
  #refusal: KevaError | null = null;
  #other: KevaError | null = null;
  #timeout: KevaError | null = null;

  /** `isRefusal` says that one side does not accept the credentials of the other. */
  add(endpoint: Endpoint, failure: KevaError, isRefusal: boolean): void {
    if (failure.code === "timeout") this.#timeout ??= failure;
    if (isRefusal) {
      this.#refusers.add(endpointText(endpoint));
      this.#refusal = moreSpecific(this.#refusal, failure);
    } else this.#other = moreSpecific(this.#other, failure);
  }

  /**
   * A refusal may come from a node that is still joining, or from a stranger. So refusals count only
   * if they outnumber the other `nodes`, which may accept the credentials once they are back.
   */
  verdict(nodes: readonly Endpoint[]): KevaError {
    const refusal = this.#refusal;
    // A drained node is meant to refuse, so the call has failed because of the one that was slow.
    const other = this.#other?.code === "stopping" ? this.#timeout ?? this.#other : this.#other;
    if (refusal === null || other === null) return refusal ?? other as KevaError;
    const undecided = nodes.filter((one) => !this.#refusers.has(endpointText(one)));
    return this.#refusers.size > undecided.length ? moreSpecific(other, refusal) : other;
  }
}

export function moreSpecific(former: KevaError | null, latter: KevaError): KevaError {
  return former !== null && specificity(former) > specificity(latter) ? former : latter;
}

/** Ranks errors by how much they explain: a node's answer most, and a refused connection least. */
function specificity({ status, code, isTemporary, cause }: KevaError): number {
  // A node that has accepted the token outweighs one that has not, which may lag.
  if (status !== undefined) return status !== 401 ? 6 : isTemporary ? 4 : 5;
  if (code === "unreachable") return isHandshakeCut(cause) ? 1 : 0;
  return code === "tlsFailed" ? 3 : 2;
}
