/** The thread of `threads_test.ts`. */

import { threadStarted } from "../../src/platform/threads.ts";

threadStarted((channel, task: "echo" | "fail") =>
  channel.receive((message) => {
    if (task === "fail") throw new Error("fails as the test wants");
    channel.send([message]);
  })
);
