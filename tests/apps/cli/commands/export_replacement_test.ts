/** An export that replaces a file keeps who may read it, and the links that lead to it. */

import assert from "node:assert/strict";
import { lchownSync } from "node:fs";
import { ROOT_USER, testWith } from "../../../support/needs.ts";
import { withSetting } from "./settings_site.ts";

const [SERVICE, GROUP, STRANGER] = [4001, 4002, 4003];

testWith(
  "an export keeps the owner, group, mode and link of a file",
  [ROOT_USER],
  () =>
    withSetting(async ({ client, folder, keva }) => {
      await client.put("a/PORT", "2");
      Deno.writeTextFileSync(`${folder}/real`, "PORT=1\n", { mode: 0o644 });
      Deno.chownSync(`${folder}/real`, SERVICE, GROUP);
      Deno.symlinkSync("real", `${folder}/.env`);
      lchownSync(`${folder}/.env`, SERVICE, GROUP);
      assert.equal((await keva("export a/ --file @/.env")).exit, 0);
      const { uid, gid, mode } = Deno.statSync(`${folder}/real`);
      assert.deepEqual([uid, gid, (mode ?? 0) & 0o777], [SERVICE, GROUP, 0o644]);
      assert.deepEqual(
        [Deno.readLinkSync(`${folder}/.env`), Deno.readTextFileSync(`${folder}/real`)],
        ["real", "PORT=2\n"],
      );
    }),
);

testWith(
  "an export follows no stranger's link, and fills no stranger's file in a shared directory",
  [ROOT_USER],
  () =>
    withSetting(async ({ client, folder, keva }) => {
      await client.put("a/PORT", "2");
      Deno.chmodSync(folder, 0o1777);
      for (const name of ["own", "theirs.env"]) Deno.writeTextFileSync(`${folder}/${name}`, "kept");
      Deno.symlinkSync("own", `${folder}/link.env`);
      for (const name of ["link.env", "theirs.env"]) {
        lchownSync(`${folder}/${name}`, STRANGER, GROUP);
        assert.match((await keva(`export a/ --file @/${name}`)).stderr, /it is another user's/);
        assert.equal(Deno.readTextFileSync(`${folder}/${name}`), "kept");
      }
      assert.equal([...Deno.readDirSync(folder)].length, 3);
    }),
);
