/** GET /v1/backup: the state of the cluster as a snapshot file. */

import { NetworkError } from "../../base/mod.ts";
import type { Backup } from "../../service/mod.ts";
import { NO_PROXY_BUFFERING, problemResponse, type ResponseStream } from "../http/response.ts";
import { READ_ERRORS, type Route, success } from "../http/route.ts";

export const backupRoute: Route = {
  method: "GET",
  path: "/v1/backup",
  id: "backup",
  summary: "All data as a snapshot file",
  description: "Items, tokens, policy and remembered requests as of one moment, after all writes " +
    "acknowledged before, as a snapshot file that keva restore reads.",
  permission: "admin",
  async handle({ method }, service, caller) {
    const backup = await service.admin.backup(caller);
    if (!backup.ok) return problemResponse(backup.error);
    const { cluster, clusterId, origin, revision } = backup.value;
    const headers = {
      "Content-Type": "application/octet-stream",
      "Keva-Cluster": cluster,
      "Keva-Cluster-Id": clusterId,
      "Keva-Origin": origin,
      "Keva-Revision": String(revision),
      ...NO_PROXY_BUFFERING,
    };
    const stream = new BackupStream(backup.value);
    if (method === "HEAD") stream.end();
    return { status: 200, headers, body: null, ...method !== "HEAD" && { stream } };
  },
  responses: success("The file.", { "application/octet-stream": null }),
  errors: [...READ_ERRORS, "diskFull"],
};

/** Streams a backup. The state being backed up stays in memory until the client is done or gone. */
class BackupStream implements ResponseStream {
  readonly #backup: Backup;
  #state: "open" | "complete" | "ended" = "open";

  constructor(backup: Backup) {
    this.#backup = backup;
  }

  async next(): Promise<Uint8Array | null> {
    await this.#backup.pause();
    // Throwing breaks the connection, so that the client cannot mistake the file for complete.
    if (this.#state === "ended") throw new NetworkError("reset", "the backup was given up");
    const frame = this.#backup.frames.next();
    if (frame.done !== true) return frame.value;
    this.#state = "complete";
    this.#backup.close();
    return null;
  }

  end(): void {
    if (this.#state !== "open") return;
    this.#state = "ended";
    this.#backup.close();
  }
}
