/** Begins and ends the drain of this node, or forwards the request to the node that it names. */

import * as z from "zod";
import { err, ok, printableText } from "../../../base/mod.ts";
import type { RelayFailure } from "../../../node/mod.ts";
import type { DrainAnswer } from "../../../model/wire/mod.ts";
import { type Caller, OPERATOR_ROLE } from "../access.ts";
import type { AdminDependencies, AdminOptions } from "../admin_gate.ts";
import {
  type Answer,
  type ErrorCode,
  refusal,
  retryAfterSeconds,
  type ServiceError,
} from "../errors.ts";

export type DrainOptions = AdminOptions & {
  /** Whether to pass on a request for another node. By default, such a request is refused. */
  readonly forward?: boolean;
};

const ACTIONS = ["drain", "drain --undo"] as const;

type DrainRequest = DrainOptions & {
  readonly action: typeof ACTIONS[number];
  readonly subject: string;
};

/** The share of the remaining time that the other node gets, so that its answer arrives in time. */
const FORWARDED_SHARE = 0.9;

export class Drains {
  readonly #parts: AdminDependencies;

  constructor(parts: AdminDependencies) {
    this.#parts = parts;
  }

  run(caller: Caller, request: DrainRequest): Answer<DrainAnswer> {
    const { replica, gate, deadline } = this.#parts;
    const { subject: node, forward } = request;
    if (node === replica.id) return gate.changeNode(caller, request, () => this.#change(request));
    const isMember = replica.memberList().members.some(({ id }) => id === node);
    // The operator token of this node is valid on no other.
    if (forward && isMember && !caller.roles.includes(OPERATOR_ROLE)) {
      const deadlineAt = deadline(request);
      const send = (asOf: string) => this.#forward(caller, { ...request, asOf }, deadlineAt);
      return gate.changeOtherNode(caller, request, send);
    }
    const detail = `This is ${replica.id}, not ${printableText(node)}.`;
    return gate.run(caller, request, () => Promise.resolve(err(refusal("nodeElsewhere", detail))));
  }

  /** Checks, logs and runs a forwarded request like a direct one. Returns null if it is invalid. */
  async answerForwarded(message: unknown): Promise<object | null> {
    const parsed = requestSchema().safeParse(message);
    if (!parsed.success) return null;
    const { caller, ...request } = parsed.data;
    return await this.run(caller, request);
  }

  async #change(request: DrainRequest): Answer<DrainAnswer> {
    const { replica, deadline } = this.#parts;
    const complete = request.action === "drain"
      ? await replica.drain(deadline(request))
      : await replica.endDrain().then(() => ok([]));
    return complete.ok
      ? ok({ node: replica.id, complete: complete.value })
      : err(refusal("nodeNeeded", complete.error));
  }

  async #forward(caller: Caller, request: DrainRequest, deadlineAt: number): Answer<DrainAnswer> {
    const { replica, clock } = this.#parts;
    const { action, subject, asOf } = request;
    const timeoutMs = Math.max(1, Math.floor(FORWARDED_SHARE * (deadlineAt - clock.now())));
    const message = { caller, action, subject, asOf, timeoutMs };
    const answer = await replica.relay(subject, message, deadlineAt);
    if (!answer.ok) return err(relayError(answer.error, replica.id, subject));
    return answerSchema().safeParse(answer.value).data ??
      err(relayError("unanswered", replica.id, subject));
  }
}

function relayError(failure: RelayFailure, self: string, node: string): ServiceError {
  switch (failure) {
    case "unreachable":
      return refusal("nodeElsewhere", `This is ${self}, which cannot reach ${node}.`);
    case "unsupported":
      return refusal(
        "nodeElsewhere",
        `This is ${self}, and ${node} is still starting, or does not know this request.`,
      );
    case "unanswered":
      return {
        ...refusal(
          "timeout",
          `${self} has forwarded the request to ${node}, but has no answer.`,
        ),
        effect: "unknown",
      };
  }
}

function requestSchema(): z.ZodType<DrainRequest & { caller: Caller }> {
  const text = z.string().exactOptional();
  const roles = z.array(z.string());
  return z.object({
    caller: z.object({ name: z.string().nullable(), roles, token: text, fingerprint: text }),
    action: z.enum(ACTIONS),
    subject: z.string(),
    asOf: z.string(),
    timeoutMs: z.int().positive(),
  });
}

function answerSchema(): z.ZodType<Awaited<Answer<DrainAnswer>>> {
  const value = z.object({ node: z.string(), complete: z.array(z.string()) });
  const error = z.object({
    code: z.enum(Object.keys(retryAfterSeconds) as ErrorCode[]),
    effect: z.enum(["none", "unknown"]),
    detail: z.string(),
    asOf: z.string().exactOptional(),
  });
  return z.union([
    z.object({ ok: z.literal(true), value }),
    z.object({ ok: z.literal(false), error }),
  ]);
}
