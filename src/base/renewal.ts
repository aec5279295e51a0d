/**
 * Tells when to replace a Map or Set that lives long, but whose entries last only for a request.
 *
 * V8 copies the table of such a collection every few entries, and links the former table to the new
 * one. Once one table is in the old generation, all later ones and their entries count as alive until
 * the next full collection. A copy of the collection ends that chain.
 */

const ADDITIONS_MIN = 256;

export class Renewal {
  #additions = 0;

  /**
   * Call it before each addition, with the number of requests that the new entry holds. A larger
   * collection is copied less often, so the cost of an addition does not grow with the size.
   */
  isDue({ size }: { readonly size: number }, requests = 1): boolean {
    if ((this.#additions += requests) < ADDITIONS_MIN + 2 * size) return false;
    this.#additions = 0;
    return true;
  }
}
