/**
 * How a route is described. The file of a handler describes its routes too; the router, the list at
 * `/` and the OpenAPI document are made from these descriptions. A route with parameters or a JSON
 * body is usually made by `define_route.ts`.
 */

import type { ZodType } from "zod";
import type { Action, Caller, Service } from "../service/mod.ts";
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
  /** The body may have `limits.transactionBodyBytesMax`, even if values must be shorter. */
  readonly hasManyValues?: boolean;
  /** A GET route serves HEAD too. */
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The path. If it ends in `{key}`, the rest of a request's path is passed as the key. */
  readonly path: string;
  /** The name of the operation in the OpenAPI document, where it must be unique. */
  readonly id: string;
  readonly summary: string;
  readonly description: string;
  /**
   * The permission that the caller needs, which the service checks. `public` routes need no
   * credentials, and reveal nothing about keys or values. `own` routes are open to every
   * authenticated caller.
   */
  readonly permission: Action | "public" | "own";
  /** Marks a route that changes data although its permission is neither `write` nor `admin`. */
  readonly isChange?: true;
  readonly handle: Handler;
  /** The documentation of the `{key}` in the path. */
  readonly key?: ParameterDoc;
  /** The allowed query parameters. A request with any other parameter is refused. */
  readonly query?: ParameterDocs;
  /** Request headers that have a meaning for this route. */
  readonly headers?: ParameterDocs;
  readonly body?: {
    readonly type: string;
    readonly schema: ZodType | null;
    readonly example: unknown;
  };
  /** Successful responses by status. */
  readonly responses: ResponseDocs;
  /** The errors that this route can report, besides those that all routes have. */
  readonly errors: readonly ErrorCode[];
  /** Formats the errors of this route. The default is a problem document (RFC 9457). */
  readonly problem?: (error: HttpError, request: Request) => Response;
};

/** The part of a route that the router needs. Protocols outside of OpenAPI declare only this. */
export type Endpoint =
  & Pick<
    Route,
    "method" | "path" | "permission" | "isChange" | "handle" | "query" | "problem" | "hasManyValues"
  >
  & {
    /** Replaces the `Authorization` header, for protocols that send their token elsewhere. */
    readonly authorization?: ((request: Request) => string | null) | undefined;
    /** Tells the metrics whether a request reads or writes, if a path has several operations. */
    readonly countsAs?: (request: Request) => Route["permission"];
    /**
     * Marks a bidirectional stream: the handler reads `Request.input`, not `body`, as it responds.
     */
    readonly isDuplex?: boolean;
    /** What makes its clients use another node, if an error does not. */
    readonly movesOn?: "hangUp" | "never";
    /**
     * Accepts any `Host` in a request without `Origin`. Browsers send that with every POST, so this
     * suits POST routes, and others that reveal nothing.
     */
    readonly isForAnyHost?: boolean;
    /** The kind of a gRPC method, as metrics name it. */
    readonly grpcType?: "unary" | "server_stream" | "bidi_stream";
    /** The body is a message that wraps values, so it may exceed the size limit of a value. */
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

/** The documentation of query parameters or headers, by their names. */
export type ParameterDocs = Readonly<Record<string, ParameterDoc>>;

export type ResponseDocs = Readonly<
  Record<number, { readonly description: string; readonly content: Content }>
>;

/**
 * The schema of each media type of a response; null allows any content. Schemas are built on
 * demand, because building all of them would take a seventh of a node's start time.
 */
type Content = Readonly<Record<string, (() => ZodType) | null>>;

export const TEXT_CONTENT = { "text/plain; charset=utf-8": null };

export function json(schema: () => ZodType): Content {
  return { "application/json": schema };
}

export function success(description: string, content: Content): ResponseDocs {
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
  "resultErased",
];
/** The errors of administrative changes, such as creating a token or adding a policy rule. */
export const ADMIN_CHANGE_ERRORS: readonly ErrorCode[] = [
  ...WRITE_ERRORS,
  "recordsFull",
  "outdated",
];
