/** What running a user's program needs of the app. */

import type { FindProgram, PrepareProgram } from "../../base/mod.ts";
import type { App } from "../common/mod.ts";

export type ProgramApp = App & {
  readonly pid: number;
  readonly hostname: string;
  readonly findProgram: FindProgram;
  readonly prepareProgram: PrepareProgram;
  /** The variables that every program gets. */
  readonly variables: Readonly<Record<string, string>>;
  /** Whether a person has started the app, and not a service manager. */
  readonly isInteractive: boolean;
  /** Whether the user wants SIGHUP to be ignored, as under `nohup`. */
  readonly ignoresHangUp: boolean;
  /** Like `notice`, but only if a person watches, because cron mails all output. */
  remark(text: string): void;
  exit(code: number): never;
};
