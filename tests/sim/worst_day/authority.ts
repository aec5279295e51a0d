/**
 * The operator issues and revokes client certificates and rotates the authority, while copies of the
 * commands arrive late. All nodes must end with what the operator has meant, also after a restore.
 */

import assert from "node:assert/strict";
import {
  storedAuthority,
  storedCertificates,
} from "../../../src/api/service/auth/authority_records.ts";
import { createAuthority, nobody } from "../../../src/api/service/mod.ts";
import { fakeSigner } from "../../support/fake_signer.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import type { Commands } from "./commands.ts";
import type { Site } from "./site.ts";

const STEPS = 5;
const TIMEOUT_MS = 5_000;

export async function changeAuthority(
  site: Site,
  commands: Commands,
  restore: () => Promise<void>,
): Promise<void> {
  const { cluster, random } = site;
  const certificateSigner = fakeSigner(random);
  await site.until("an authority", async () => {
    const created = site.awake.map((id) => {
      const [replica, { clock }] = [cluster.node(id), cluster.host(id)];
      const parts = { replica, clock, random, certificateSigner, log: new MemoryLog() };
      return createAuthority(parts, clock.now() + TIMEOUT_MS);
    });
    return (await cluster.wait(Promise.all(created))).every(({ ok }) => ok);
  });
  await site.settle();
  const first = storedAuthority(cluster.node(site.pick(site.members)));
  const meant = {
    authority: first?.id,
    former: undefined as string | undefined,
    ids: [] as string[],
  };
  let ofFormer: string[] = [];

  const issue = async () => {
    const { publicKey } = await certificateSigner.newKey();
    const issued = await commands.run({
      text: "ca issue web",
      send: ({ authority }, options) =>
        authority.issue(nobody, { name: "web", publicKey, ttlMs: 1e9 }, options),
    });
    meant.ids.push(issued?.id as string);
  };
  const revoke = async () => {
    await commands.run({
      text: "ca revoke web",
      send: ({ authority }, options) => authority.revoke(nobody, "web", options),
      done: ["certificateMissing"],
    });
    meant.ids = [];
  };
  const rotate = async () => {
    const isFinish = meant.former !== undefined;
    const rotation = await commands.run({
      text: isFinish ? "ca rotate --finish" : "ca rotate",
      send: ({ authority }, options) =>
        isFinish
          ? authority.finishRotation(nobody, { ...options, force: true })
          : authority.rotate(nobody, options),
    });
    if (isFinish) meant.ids = meant.ids.filter((id) => !ofFormer.includes(id));
    else ofFormer = [...meant.ids];
    meant.former = isFinish ? undefined : meant.authority;
    if (!isFinish) meant.authority = rotation?.authority;
  };

  commands.freeze(site.pick(site.members));
  for (let step = 0; step < STEPS; step++) {
    await site.pick([issue, issue, revoke, rotate, rotate])();
  }
  await commands.thaw();
  if (random.chance(1, 3)) {
    await restore();
    await site.settle();
  }
  await commands.deliverCopies();
  await site.settle();
  for (const id of site.members) {
    await site.until(`a read at ${id}`, async () => await cluster.get(id, "none") === undefined);
    const node = cluster.node(id);
    const { id: authority, former } = storedAuthority(node) ?? {};
    const ids = storedCertificates(node).map((one) => one.id);
    assert.deepEqual({ authority, former: former?.id, ids }, meant, `the authority of ${id}`);
  }
}
