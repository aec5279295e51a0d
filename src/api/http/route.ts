/**
 * How a route is described. The file of a handler describes its routes too; the router, the list at
 * `/` and the OpenAPI document are made from these descriptions. A route with parameters or a JSON
 * body is usually made by `define_route.ts`.
 */

import type { ZodType } from "zod";
import type { Action, Caller, Service } from "../../service/mod.ts";
import type { HttpCounters } from "./counters.ts";
import type { ErrorCode, HttpError } from "./errors.ts";
import type { Request } from "./request.ts";
import type { Response } from "./response.ts";
import type { Target } from "./target.ts";

export type Handler = (
  request: Request,
  service: Service,
  caller: Caller,
  target: Target,
  counters: HttpCounters,
) => Response | Promise<Response>;

export type Route = {
  /** A GET route serves HEAD too. */
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** If it ends in `{key}`, the rest of the path is a key. */
  readonly path: string;
  /** The name of the operation in the OpenAPI document, where it must be unique. */
  readonly id: string;
  readonly summary: string;
  readonly description: string;
  /**
   * What the caller must be allowed to do. The service checks it. `public`: nothing, and the caller
   * need not be known; the route reveals nothing about keys, values or members. `own`: every known
   * caller, as for the results of its own requests.
   */
  readonly permission: Action | "public" | "own";
  /** It changes something, although its permission does not say so. */
  readonly isChange?: true;
  readonly handle: Handler;
  /** The `{key}` in the path. */
  readonly key?: ParameterDoc;
  /** Any other query parameter is refused. */
  readonly query?: ParameterDocs;
  /** Request headers that have a meaning for this route. */
  readonly headers?: ParameterDocs;
  readonly body?: {
    readonly type: string;
    readonly schema: ZodType | null;
    readonly example: unknown;
  };
  /** Successful responses by status. */
  readonly responses: Responses;
  /** The errors that it can report besides those of every route. */
  readonly errors: readonly ErrorCode[];
  /** How it reports an error. Absent: as a problem document (RFC 9457). */
  readonly problem?: (error: HttpError, request: Request) => Response;
};

/** What the router needs of a route. Protocols with a description of their own have only this. */
export type Endpoint =
  & Pick<Route, "method" | "path" | "permission" | "isChange" | "handle" | "query" | "problem">
  & {
    /** Returns what counts as the header `Authorization`, if a protocol sends tokens in its own way. */
    readonly authorization?: ((request: Request) => string | null) | undefined;
    /** Tells the metrics whether a request reads or writes, if a path has several operations. */
    readonly countsAs?: (request: Request) => Route["permission"];
    /** It gets `Request.input` in place of a body. */
    readonly isDuplex?: boolean;
    /** Its body is a message that contains values, so it may be longer than the longest value. */
    readonly wrapsValues?: boolean | undefined;
  };

/** A JSON Schema 2020-12, which OpenAPI 3.1 uses unchanged. */
export type JsonSchema = Readonly<Record<string, unknown>>;

export type ParameterDoc = {
  readonly description: string;
  readonly schema: JsonSchema;
  readonly example: string | number | boolean;
  readonly required?: true;
};

/** The keys are the names of the parameters or headers. */
export type ParameterDocs = Readonly<Record<string, ParameterDoc>>;

export type Responses = Readonly<
  Record<number, { readonly description: string; readonly content: Content }>
>;

/**
 * The schema of each media type; null allows any bytes or text. Building all schemas would take a
 * seventh of a node's start, so these are functions, and those of requests use `z.lazy`.
 */
type Content = Readonly<Record<string, (() => ZodType) | null>>;

export const TEXT = { "text/plain; charset=utf-8": null };

export function json(schema: () => ZodType): Content {
  return { "application/json": schema };
}

export function success(description: string, content: Content): Responses {
  return { 200: { description, content } };
}

export function textParameter(description: string, example: string): ParameterDoc {
  return { description, schema: { type: "string" }, example };
}

/** Errors that several routes have in common. */
export const READ_ERRORS: readonly ErrorCode[] = [
  ...["noLeader", "overloaded", "timeout", "joining", "stopping", "dataWrong"] as const,
];
export const WRITE_ERRORS: readonly ErrorCode[] = [
  ...READ_ERRORS,
  "leaderChanged",
  "diskFull",
  "memoryLimit",
];
export const KEY_ERRORS: readonly ErrorCode[] = ["keyEmpty", "keyTooLong", "badTarget"];
export const IDEMPOTENCY_ERRORS: readonly ErrorCode[] = [
  "idempotencyKeyInvalid",
  "idempotencyKeyReused",
];
/** Changes of records, such as tokens and rules, can report these. */
export const RECORD_ERRORS: readonly ErrorCode[] = [...WRITE_ERRORS, "recordsFull", "outdated"];
