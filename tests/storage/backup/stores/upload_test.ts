/** After an upload has failed, the store has nothing of it, or the error names what it has. */

import assert from "node:assert/strict";
import { BACKUP_CLEANUP_TIMEOUT_MS } from "../../../../src/storage/backup/mod.ts";
import { failure, ObjectStore } from "../../../support/object_store.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { bucket, content, MIB, timed } from "../places.ts";

type Fault = (request: Request, objects: ObjectStore) => ReturnType<ObjectStore["fault"]>;

/** `begin`, `part 1`, `finish`, `abort`, `put`, `delete` or `get`. */
function step({ method, url }: Request): string {
  const query = new URL(url).searchParams;
  if (query.has("partNumber")) return `part ${query.get("partNumber")}`;
  if (query.has("uploadId")) return method === "POST" ? "finish" : "abort";
  return method === "POST" ? "begin" : method.toLowerCase();
}

const refused: Fault = () => failure(403, "AccessDenied");
const odd: Fault = () => failure(400, "Odd");
const answerLost: Fault = async (request, objects) => {
  await objects.serve(request);
  throw new TypeError("connection reset");
};
const unreachable: Fault = () => Promise.reject(new TypeError("client error (Connect): refused"));
const silent: Fault = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));

type Outcome = {
  readonly error: string | undefined;
  readonly has: string;
  /** The longest time after which a request to abort was given up. */
  readonly abortMs: number;
};

/** The first request of the step `interruptAt` interrupts the store. */
async function upload(
  sizeBytes: number,
  faults: Record<string, Fault>,
  interruptAt?: string,
): Promise<Outcome> {
  const objects = new ObjectStore("shop");
  const clock = new VirtualClock();
  const store = bucket(objects, { where: "s3://shop", clock });
  let abortMs = 0;
  objects.fault = (request) => {
    const sentAt = clock.now();
    if (step(request) === "abort") {
      request.signal.onabort = () => abortMs = Math.max(abortMs, clock.now() - sentAt);
    }
    const answer = faults[step(request)]?.(request, objects);
    if (step(request) === interruptAt) store.interrupt?.();
    return answer;
  };
  const writing = store.write("f", content(sizeBytes));
  // Without `timed` the clock stands still, so an upload that waits for a timeout never ends.
  const isTimed = interruptAt === undefined || faults["abort"] === silent;
  const error = isTimed
    ? (await timed(clock, writing)).error
    : await writing.then(() => undefined, ({ message }) => message);
  const files = objects.buckets.get("shop")?.size;
  return { error, has: `${files} files, ${objects.uploads.size} uploads`, abortMs };
}

const NOTHING = "0 files, 0 uploads";
const LARGE = 6 * MIB;

const CASES: [string, number, Record<string, Fault>, RegExp, string][] = [
  ["a part is refused", LARGE, { "part 2": odd }, /400 Odd: said Odd$/, NOTHING],
  ["the file is refused", 9, { put: odd, delete: refused }, /said Odd$/, NOTHING],
  ["no connection is made", 9, { put: unreachable, delete: unreachable }, /refused$/, NOTHING],
  [
    "the abort is refused",
    LARGE,
    { "part 2": odd, abort: refused },
    /said Odd; the unfinished upload of s3:\/\/shop\/f is left \(.*AccessDenied\): abort it/,
    "0 files, 1 uploads",
  ],
  [
    "the answers with the id are lost",
    LARGE,
    { begin: answerLost },
    /reset; an empty upload of s3:\/\/shop\/f may be left$/,
    "0 files, 6 uploads",
  ],
  ["the answers are lost", 9, { put: answerLost }, /reset; s3:\/\/shop\/f may still app/, NOTHING],
  ["the last answers are lost", LARGE, { finish: answerLost }, /f may still appear/, NOTHING],
  [
    "a proxy gives up, and deleting is forbidden",
    9,
    {
      put: (request, objects) =>
        objects.serve(request).then(() => new Response("", { status: 504 })),
      delete: refused,
    },
    /; s3:\/\/shop\/f may be left \(.*AccessDenied\): do not use it, and delete it$/,
    "1 files, 0 uploads",
  ],
];

for (const [name, sizeBytes, faults, says, has] of CASES) {
  Deno.test(`an upload says what is left if ${name}`, async () => {
    const outcome = await upload(sizeBytes, faults);
    assert.match(outcome.error ?? "", says);
    assert.equal(outcome.has, has);
  });
}

Deno.test("an upload succeeds if one answer is lost, or one part is damaged on its way", async () => {
  const once = (fault: Fault): Fault => {
    const faults = [fault];
    return (request, objects) => faults.pop()?.(request, objects);
  };
  const faults = { "part 1": once(() => failure(400, "BadDigest")), finish: once(answerLost) };
  const { error, has } = await upload(LARGE, faults);
  assert.deepEqual([error, has], [undefined, "1 files, 0 uploads"]);
});

Deno.test("an interrupted upload is aborted without waiting for its request", async () => {
  const cases: [Record<string, Fault>, string][] = [
    [{ "part 2": silent }, "part 2"],
    [{ "part 1": () => failure(503, "SlowDown") }, "part 1"],
    [{}, "begin"],
  ];
  for (const [faults, at] of cases) {
    const { error, has } = await upload(LARGE, faults, at);
    assert.deepEqual([error, has], ["the work in s3://shop was interrupted", NOTHING]);
  }
});

Deno.test("after an interruption, a store that hangs gets only seconds for the abort", async () => {
  const { error, has, abortMs } = await upload(
    LARGE,
    { "part 2": silent, abort: silent },
    "part 2",
  );
  assert.match(
    error ?? "",
    /interrupted; the unfinished upload of s3:\/\/shop\/f .* not answer in time/,
  );
  assert.equal(has, "0 files, 1 uploads");
  assert.ok(abortMs <= BACKUP_CLEANUP_TIMEOUT_MS, `${abortMs}`);
});
