import assert from "node:assert/strict";
import { nativeDisk } from "../../../../src/server/platform/disk/disk.ts";
import { ROOT_USER, testWith } from "../../../support/needs.ts";

type Access = [uid: number, gid: number, mode: number];

const CASES: [
  name: string,
  directory: number,
  former: Access,
  expected: Access,
  isKept: boolean,
][] = [
  ["keeps its owner", 0o755, [7, 8, 0o600], [7, 8, 0o600], true],
  ["keeps a group that was chosen", 0o755, [0, 8, 0o640], [0, 8, 0o640], true],
  ["keeps the group of its directory", 0o2750, [0, 0, 0o640], [0, 0, 0o640], true],
  ["is never for everybody", 0o755, [0, 0, 0o644], [0, 0, 0o600], false],
  ["is not given to a stranger in /tmp", 0o1777, [7, 8, 0o640], [0, 0, 0o600], false],
];

for (const [name, directoryMode, former, expected, isKept] of CASES) {
  testWith(`admitReaders(): a replaced secret ${name}`, [ROOT_USER], () => {
    const [disk, directory] = [nativeDisk(), Deno.makeTempDirSync()];
    const [of, path] = [`${directory}/token`, `${directory}/token.new`];
    try {
      Deno.chmodSync(directory, directoryMode);
      for (const file of [of, path]) disk.open(file, "create").close();
      Deno.chownSync(of, former[0], former[1]);
      Deno.chmodSync(of, former[2]);
      assert.equal(disk.admitReaders?.(path, { of, isPublic: false }), isKept);
      const { uid, gid, mode } = Deno.statSync(path);
      assert.deepEqual([uid, gid, (mode ?? 0) & 0o777], expected);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  });
}
