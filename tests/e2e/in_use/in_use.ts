/** A cluster in use: an old store with applications that keep working on it. */

import assert from "node:assert/strict";
import { PATIENCE_MS } from "../../support/wait.ts";
import { Application, type Program } from "./application.ts";
import { Site } from "./site.ts";
import type { Store } from "./store.ts";

export type InUse<S extends Store = Store> = {
  readonly site: Site;
  readonly store: S;
  readonly applications: readonly Application[];
};

export type InUseOptions<S extends Store> = {
  readonly store: (site: Site) => S;
  readonly programs: readonly Program[];
  /** The folder for the logs of nodes, applications and commands. */
  readonly logs: string;
};

export async function withClusterInUse<S extends Store>(
  options: InUseOptions<S>,
  use: (cluster: InUse<S>) => Promise<void>,
): Promise<void> {
  await using site = new Site(options.logs);
  await site.boot();
  await site.install("node");
  const store = options.store(site);
  await store.setUp();
  const applications = options.programs.map((program) => new Application(program, store));
  try {
    for (const application of applications) await application.install();
    for (const application of applications) application.start();
    for (const application of applications) {
      const undone = await application.undoneWithin(PATIENCE_MS);
      assert.equal(
        undone.join(),
        "",
        `${application.program.name} does not begin its work: ${undone}`,
      );
    }
    for (const { witness } of applications) witness.take();
    await use({ site, store, applications });
  } finally {
    await Promise.all(applications.map((application) => application.kill()));
  }
}
