/** The callers, the stored items and the form of a row in the table of permissions. */

/** The rules of each caller, as `PREFIX, ACTION`. `all` shows that the request of a row is valid. */
export const CALLERS = {
  nothing: [],
  reader: ["*, read"],
  writer: ["*, write"],
  part: ["app/open/, consume", "app/open/, write"],
  all: ["*, consume", "*, write"],
} as const;

export type CallerName = keyof typeof CALLERS;

/** The values. `part` may see the key of the first, but not that of the second. */
export const [OPEN, SHUT] = ["value-open", "value-shut"];
export const [OPEN_KEY, SHUT_KEY] = ["app/open/a", "app/shut/b"];

/** What is stored before each request. */
export type Stored = {
  /** At this revision, both keys had other values. */
  readonly before: number;
  /** A lease with the items `app/open/leased` and `app/shut/vote/LEASE`, which leads an election. */
  readonly lease: string;
  readonly leaderKey: string;
  readonly leaderRevision: number;
};

export type Outcomes = {
  /** Who gets the whole answer. Who is in neither list must be refused. */
  readonly complete: readonly CallerName[];
  /** Who gets what it may see, and is told so where the protocol has a way. */
  readonly partial?: readonly CallerName[];
  /** What a whole answer contains. Of two texts, a partial answer contains only the first. */
  readonly shows?: readonly string[];
};

export const NOBODY: Outcomes = { complete: [] };
export const ANYBODY: Outcomes = { complete: ["nothing", "reader", "writer", "part", "all"] };
export const READS_KEY: Outcomes = { complete: ["reader", "all"], shows: [SHUT] };
export const READS_RANGE: Outcomes = { ...READS_KEY, partial: ["part"], shows: [OPEN, SHUT] };
export const WATCHES_KEY: Outcomes = { complete: ["all"], shows: [SHUT] };
export const WATCHES_RANGE: Outcomes = { ...READS_RANGE, complete: ["all"] };
export const WRITES: Outcomes = { complete: ["writer", "all"] };
export const WRITES_ANY_KEY: Outcomes = { complete: ["writer", "part", "all"] };
export const READS_AND_WRITES: Outcomes = { complete: ["all"] };
export const READS_LEASE: Outcomes = {
  ...READS_RANGE,
  shows: ["app/open/leased", "app/shut/vote"],
};

export type Answer = {
  /** `failed` is any error that does not say that a permission is missing. */
  readonly kind: "done" | "refused" | "failed";
  readonly text: string;
  /** Undefined if the protocol cannot say. */
  readonly isPartial?: boolean;
};

export type Attempt = {
  readonly caller: CallerName;
  readonly stored: Stored;
  /** Whether an answer that would never end has all that it should. */
  readonly isEnough: (text: string) => boolean;
};

export type Row = Outcomes & {
  readonly name: string;
  readonly send: (attempt: Attempt) => Promise<Answer>;
  /** Whether an error other than a refusal is in order, because the request is only an example. */
  readonly mayFail?: boolean;
};
