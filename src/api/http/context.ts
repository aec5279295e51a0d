/** What all connections of a server share. */

import type { Account, Clock, Log, Pool } from "../../base/mod.ts";
import type { Caller, Scheduler } from "../service/mod.ts";
import type { ReadPacer } from "./read_pacer.ts";
import type { UnsentAnswers } from "./unsent_answers.ts";
import type { BodyMemoryBudget } from "./body_memory.ts";
import type { AnswerCounter, HttpCounters } from "./counters.ts";
import type { HttpError } from "./errors.ts";
import type { HttpLimits, RequestLimits } from "./limits.ts";
import type { Request } from "./request.ts";
import type { Response } from "./response.ts";
import type { DateHeader } from "./date_header.ts";

/** Who has sent a request, as far as its head tells. */
export type RequestSender = {
  readonly caller: Caller;
  readonly account: Account;
  /** The route needs no credentials, or the request will be refused for lack of them. */
  readonly isPublic: boolean;
  /** How long the request may wait for its turn. */
  readonly waitMsMax: number;
  /** The node is drained, but this client would only come back, so its streams are not ended. */
  readonly mayStay?: boolean;
  /** The node is out of service, but serves this gRPC call. Its client should then connect anew. */
  readonly reconnectsLater?: boolean;
};

/** Answers requests. A running node, a node that is loading, and `keva ui` each have their own. */
export interface RequestRouter {
  /** Called once for each request, when its head has arrived. */
  route(request: Request): RoutedRequest;
}

/** A request whose route is known, with the steps that its connection takes it through. */
export interface RoutedRequest {
  readonly request: Request;
  /** Where the answer is counted. Read it after `checkHead`, `problem` or `handle`. */
  readonly counter: AnswerCounter;
  /** Absent if the router knows no callers. */
  identify?(): RequestSender;
  /** Returns the response to a request that is refused before its body is read, or null. */
  checkHead(): Response | null;
  /** Returns a promise that the request must await before it is handled, or null. */
  delay?(): Promise<void> | null;
  /** Builds an error response in the format that the route uses. */
  problem(error: HttpError): Response;
  handle(): Response | Promise<Response>;
}

/** Returns a promise that requests must await while the access policy reloads, or else null. */
export type WaitForPolicyReload = () => Promise<void> | null;

export type ServerContext = {
  readonly clock: Clock;
  readonly date: DateHeader | undefined;
  readonly log: Log;
  readonly limits: HttpLimits;
  readonly requests: RequestLimits;
  readonly memory: BodyMemoryBudget;
  readonly answers: UnsentAnswers;
  readonly reads: ReadPacer;
  /** The HTTP/2 streams beyond those that each connection may always have. */
  readonly streams: Pool;
  /** The number of HTTP/2 streams whose flow-control window was opened for a long body. */
  longBodies: number;
  /** Only a running node has one. */
  readonly scheduler?: Scheduler | undefined;
  /** The memory that connections may use beyond their share. */
  readonly spareBytes?: (() => number) | undefined;
  readonly router: RequestRouter;
  readonly hold?: WaitForPolicyReload | undefined;
  readonly counters: HttpCounters;
  /**
   * True during a shutdown or while the node is out of service: responses close their connection.
   */
  draining: boolean;
  /** The node has stopped, and only its connections are left. */
  hasStopped?: boolean;
};
