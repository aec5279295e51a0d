/**
 * Makes a route from a declaration of its parameters, body and answer. The same declaration parses
 * the requests and describes them in the OpenAPI document, so the two cannot differ.
 *
 * Key, query and body are parsed in this order. The first error is the response, and `run` is only
 * called with valid input.
 */

import type { output, ZodType } from "zod";
import { err, limits, ok, type Result } from "../../base/mod.ts";
import type { Caller, Pauser, RequestOptions, Service } from "../service/mod.ts";
import { type HttpError, refusal } from "./errors.ts";
import { parseJsonBody, yieldIfBodyIsLarge } from "./json_body.ts";
import type { Request } from "./request.ts";
import { jsonResponse, problemResponse, type Response } from "./response.ts";
import { json, type ParameterDoc, type Route, success } from "./route.ts";
import type { Parameters, Target } from "./target.ts";

export type Parsed<T> = Result<T, HttpError>;

/** A query parameter with its parser. `parse` sees all parameters, as some exclude each other. */
export type QueryParameter<T> = ParameterDoc & {
  readonly parse: (parameters: Parameters, name: string, service: Service) => Parsed<T>;
};

/** The declared query parameters of a route, one for each field of `Query`. */
type QueryParameters<Query> = { readonly [Name in keyof Query]: QueryParameter<Query[Name]> };

/** The declared request headers, by name. `read` converts a header to options of the call. */
export type HeaderParameters = Readonly<
  Record<string, ParameterDoc & { readonly read?: (request: Request) => CallOptions }>
>;

/** The options for the service that come from `?timeout=` and from the declared headers. */
type CallOptions = RequestOptions & {
  readonly idempotencyKey?: string;
  readonly asJob?: string;
  readonly asOf?: string | undefined;
  readonly keepAdmin?: boolean;
};

export type JsonBody<T> = {
  readonly schema: ZodType;
  readonly example: unknown;
  /** The size limit, by default the server's. For a longer body, `parse` gets an error. */
  readonly bytesMax?: number;
  /** The most JSON values, by default `limits.jsonValuesMax`. */
  readonly valuesMax?: number;
  /** Validates the body. It receives the decoded JSON, or the reason why decoding failed. */
  readonly parse: (json: Result<unknown, string>, turns: Pauser) => Parsed<T> | Promise<Parsed<T>>;
};

export type RouteCallContext<Key = Uint8Array, Query = unknown, Body = unknown> = {
  /** The raw request. Its headers are gone after an `await`, so also if the route has a body. */
  readonly request: Request;
  readonly service: Service;
  readonly caller: Caller;
  readonly key: Key;
  readonly query: Query;
  readonly body: Body;
  readonly options: CallOptions;
};

type Declaration<Key, Query, Body, Answer> =
  & Omit<Route, "handle" | "key" | "query" | "headers" | "body" | "responses">
  & {
    /** Runs before anything is parsed. Returns an error to refuse the request, or null. */
    readonly check?: (request: Request) => HttpError | null;
    /** Describes the `{key}` in the path. Without `parse`, `run` gets the key as bytes. */
    readonly key?: ParameterDoc & { readonly parse?: (key: Uint8Array) => Parsed<Key> };
    readonly query?: QueryParameters<Query>;
    readonly headers?: HeaderParameters;
    readonly body?: JsonBody<Body>;
    readonly run: (
      call: RouteCallContext<Key, Query, Body>,
    ) => Parsed<Answer> | Promise<Parsed<Answer>>;
  };

/** Makes a schema's type read-only at every depth, so that the answer types of `wire/` match it. */
type DeepReadonly<T> = T extends object ? { readonly [Name in keyof T]: DeepReadonly<T[Name]> } : T;

/** A route whose answer is sent as JSON. The type checker compares it with the schema. */
export function jsonRoute<Schema extends ZodType, Query, Body, Key = Uint8Array>(
  declaration: Declaration<Key, Query, Body, DeepReadonly<output<NoInfer<Schema>>>> & {
    readonly answer: { readonly description: string; readonly schema: () => Schema };
  },
): Route {
  const { answer, run, ...rest } = declaration;
  return defineRoute<Query, Body, Key>({
    ...rest,
    responses: success(answer.description, json(answer.schema)),
    run: async (call) => mapOk(await run(call), jsonResponse),
  });
}

/**
 * Defines a route that builds its own response, to set headers, stream, or send other than JSON.
 */
export function defineRoute<Query, Body, Key = Uint8Array>(
  declaration: Declaration<Key, Query, Body, Response> & Pick<Route, "responses">,
): Route {
  const { body, ...rest } = declaration;
  return {
    ...rest,
    ...body && { body: { type: "application/json", schema: body.schema, example: body.example } },
    async handle(request, service, caller, target) {
      const response = await parseAndRun(declaration, { request, service, caller }, target);
      if (response.ok) return response.value;
      return declaration.problem?.(response.error, request) ?? problemResponse(response.error);
    },
  };
}

async function parseAndRun<Key, Query, Body>(
  declared: Declaration<Key, Query, Body, Response>,
  { request, service, caller }: Pick<RouteCallContext, "request" | "service" | "caller">,
  target: Target,
): Promise<Parsed<Response>> {
  const refused = declared.check?.(request) ?? null;
  if (refused !== null) return err(refused);
  const key = declared.key?.parse?.(target.key) ?? ok(target.key as Key);
  if (!key.ok) return key;
  const query = parseParameters(declared.query, target.parameters, service);
  if (!query.ok) return query;
  const options = { ...(query.value as { timeout?: RequestOptions }).timeout };
  for (const { read } of Object.values(declared.headers ?? {})) {
    Object.assign(options, read?.(request));
  }
  const body = declared.body
    ? await parseBody(declared.body, request, service.turnsOf(caller))
    : ok(undefined as Body);
  if (!body.ok) return body;
  const input = { key: key.value, query: query.value, body: body.value, options };
  return await declared.run({ request, service, caller, ...input });
}

export function parseParameters<Query>(
  declared: QueryParameters<Query> | undefined,
  parameters: Parameters,
  service: Service,
): Parsed<Query> {
  const query: Record<string, unknown> = {};
  for (const [name, { parse }] of Object.entries<QueryParameter<unknown>>(declared ?? {})) {
    const parsed = parse(parameters, name, service);
    if (!parsed.ok) return parsed;
    query[name] = parsed.value;
  }
  return ok(query as Query);
}

async function parseBody<T>(
  { bytesMax = Infinity, valuesMax = limits.jsonValuesMax, parse }: JsonBody<T>,
  request: Request,
  turns: Pauser,
): Promise<Parsed<T>> {
  const bytes = request.body;
  const json = bytes.length > bytesMax
    ? ok(err("It is too long."))
    : await parseJsonBody(request, turns, { valuesMax });
  if (!json.ok) return json;
  const body = await parse(json.value, turns);
  await yieldIfBodyIsLarge(bytes, turns);
  return body;
}

/** Declares a JSON body that `schema` validates. Its error is "It must be JSON " + `form`. */
export function schemaValidatedBody<T>(
  { schema, example, form, bytesMax = 4096 }: Omit<JsonBody<T>, "parse"> & {
    readonly schema: ZodType<T>;
    readonly form: string;
  },
): JsonBody<T> {
  const parse = (json: Result<unknown, string>) => {
    const parsed = json.ok ? schema.safeParse(json.value) : null;
    return parsed?.success
      ? ok(parsed.data)
      : err(refusal("bodyInvalid", `It must be JSON ${form}.`));
  };
  return { schema, example, bytesMax, parse };
}

/** Converts the value of a result, and passes an error on. */
export function mapOk<T, U>(result: Parsed<T>, convert: (value: T) => U): Parsed<U> {
  return result.ok ? ok(convert(result.value)) : result;
}
