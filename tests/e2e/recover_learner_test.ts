/** A learner, as in another region, is all that is left of a cluster. */

import assert from "node:assert/strict";
import { freePorts } from "../support/ports.ts";
import { Site } from "./support/site.ts";

Deno.test("recover takes the data of a learner, and warns that it may lack writes", async () => {
  await using site = await Site.make();
  const own = (name: string) => ["-i", name, "-w", name, "--listen", `127.0.0.1:${freePorts(2)}`];
  const voter = site.startKeva("init", ...own("voter"));
  const [, invitation = ""] = await voter.line(/^ {2}keva join (\S+)$/);
  await site.shell("keva put greeting hello -w voter");
  const learner = site.startKeva("join", invitation, "--learner", ...own("far"));
  await learner.line(/has all data/);
  await Promise.all([voter.kill(), learner.kill()]);
  const recover = site.startKeva("recover", "far", "--to", "far.snap", "--cluster-name", "keva");
  assert.equal((await recover.end()).code, 0);
  assert.match(recover.text, /data of no voter, so the newest writes may be missing/);
  await site.startKeva("backup", "print", "far.snap").line(/hello/);
});
