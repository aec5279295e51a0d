/**
 * The OpenAPI 3.1 document. It is made from the descriptions of the routes, the schemas that parse
 * requests, and the table of errors, so that it matches the code.
 */

import * as z from "zod";
import { dkvProblemSchema } from "../dkv/routes.ts";
import { describeError, type ErrorCode, errorCodes } from "../http/errors.ts";
import type { JsonSchema, ParameterDoc, ParameterDocs, Route } from "../http/route.ts";

type Json = Readonly<Record<string, unknown>>;

/** The version of the API, as in `/v1/`. It is not the version of the program. */
const VERSION = "1";
/** Errors that every route can report. */
const EVERYWHERE: readonly ErrorCode[] = [
  ...["malformedRequest", "parameterUnknown", "parameterInvalid", "hostUnknown"] as const,
  ...["tooManyConnections", "internal"] as const,
];
/** Errors that every route can report unless it is public. */
const GUARDED: readonly ErrorCode[] = ["unauthenticated", "forbidden", "policyLoading"];

const problemSchema = () =>
  z.strictObject({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string(),
    code: z.enum(errorCodes),
    effect: z.enum(["none", "unknown"]),
    retryable: z.boolean(),
    next: z.string(),
    leader: z.string().optional(),
    revision: z.int().min(0).optional(),
    permission: z.string().optional(),
  });

export function openApiDocument(routes: readonly Route[]): Json {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const route of routes) {
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operationOf(route) };
  }
  return {
    openapi: "3.1.0",
    info: {
      title: "Keva",
      version: VERSION,
      description: "A distributed key-value store. Every node answers every request. A route " +
        "with GET answers HEAD too.",
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    servers: [{ url: "/" }],
    security: [{}, { token: [] }],
    paths,
    components: {
      schemas: {
        Problem: schemaOf(problemSchema(), "output"),
        DkvProblem: schemaOf(dkvProblemSchema(), "output"),
      },
      securitySchemes: {
        token: {
          type: "http",
          scheme: "bearer",
          description: "A token of the cluster, where clients have to show one.",
        },
      },
    },
  };
}

function operationOf(route: Route): Json {
  const { id, summary, description, permission, key, query = {}, headers = {}, body } = route;
  const isPublic = permission === "public";
  return {
    operationId: id,
    summary,
    description: isPublic ? description : `${description} Permission: ${permission}.`,
    ...isPublic && { security: [] },
    parameters: [
      ...key ? [parameterOf("key", "path", { ...key, required: true })] : [],
      ...parametersOf(query, "query"),
      ...parametersOf(headers, "header"),
    ],
    ...body && { requestBody: bodyOf(body) },
    responses: {
      ...successes(route),
      ...problems(route, [...EVERYWHERE, ...isPublic ? [] : GUARDED, ...route.errors]),
    },
  };
}

function parametersOf(docs: ParameterDocs, place: "query" | "header"): Json[] {
  return Object.entries(docs).map(([name, doc]) => parameterOf(name, place, doc));
}

function parameterOf(name: string, place: string, doc: ParameterDoc): Json {
  const { required = false, description, schema, example } = doc;
  return { name, in: place, required, description, schema, example };
}

function bodyOf({ type, schema, example }: NonNullable<Route["body"]>): Json {
  return { required: true, content: { [type]: { schema: schemaOf(schema, "input"), example } } };
}

function successes({ responses }: Route): Json {
  return Object.fromEntries(
    Object.entries(responses).map(([status, { description, content }]) => {
      const types = Object.entries(content).map(([type, schema]) => {
        return [type, { schema: schemaOf(schema?.() ?? null, "output") }];
      });
      return [status, {
        description,
        ...types.length > 0 && { content: Object.fromEntries(types) },
      }];
    }),
  );
}

/** The error responses of a route by status, each with the titles of its errors. */
function problems({ problem, errors }: Route, codes: readonly ErrorCode[]): Json {
  const titles = new Map<number, Set<string>>();
  for (const code of codes) {
    const { status, title } = describeError({ code, effect: "none" });
    titles.set(status, (titles.get(status) ?? new Set()).add(title));
  }
  // Only a write can fail with an unknown effect.
  if (errors.includes("leaderChanged")) {
    titles.set(504, new Set(["The write may have happened, or not"]));
  }
  const [type, name] = problem === undefined
    ? ["application/problem+json", "Problem"]
    : ["application/json", "DkvProblem"];
  const content = { [type]: { schema: { $ref: `#/components/schemas/${name}` } } };
  const answer = (description: string) => ({ description, content });
  return {
    ...Object.fromEntries(
      [...titles].map(([status, all]) => [status, answer(`${[...all].join("; ")}.`)]),
    ),
    default: answer("Anything else that is wrong with the request."),
  };
}

function schemaOf(schema: z.ZodType | null, io: "input" | "output"): JsonSchema {
  if (schema === null) return {};
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io });
  return rest;
}
