/** The header `Accept`: media types with weights (RFC 9110, section 12.5.1). */

const RANGE = /^\s*([^\s;]+)/;
const WEIGHT = /;\s*q\s*=\s*([01](?:\.[0-9]*)?)\s*(?:;|$)/i;

export class Accept {
  readonly #weights = new Map<string, number>();

  constructor(field: string | null) {
    for (const part of (field ?? "").split(",")) {
      const name = RANGE.exec(part)?.[1]?.toLowerCase();
      if (name === undefined) continue;
      const weight = Math.min(Number(WEIGHT.exec(part)?.[1] ?? 1), 1);
      this.#weights.set(name, Math.max(weight, this.#weights.get(name) ?? 0));
    }
  }

  /**
   * Whether the client prefers a media type, known by the names `types`, to the type `other`. It
   * does if it lists one of the names with at least the weight of `other`, or if it accepts the
   * type and rules out `other`.
   */
  prefers(types: readonly [string, ...string[]], other: string): boolean {
    const weight = this.#named(types);
    if (weight > 0) return weight >= this.#weightOf(other);
    return this.#weights.get(other) === 0 && this.#weightOf(types[0]) > 0;
  }

  /** Whether the header lists `type` by name, and not only through a wildcard. */
  names(type: string): boolean {
    return this.#named([type]) > 0;
  }

  #named(types: readonly string[]): number {
    return Math.max(...types.map((type) => this.#weights.get(type) ?? 0));
  }

  /** The weight (`q`) of a media type: that of its own entry, or else of the closest wildcard. */
  #weightOf(type: string): number {
    const all = `${type.slice(0, type.indexOf("/"))}/*`;
    return this.#weights.get(type) ?? this.#weights.get(all) ?? this.#weights.get("*/*") ?? 0;
  }
}
