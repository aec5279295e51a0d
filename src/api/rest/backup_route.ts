/** GET /v1/backup: the state of the cluster as a snapshot file. */

import { BackupStream } from "../http/backup_stream.ts";
import { NO_PROXY_BUFFERING, problemResponse } from "../http/response.ts";
import { READ_ERRORS, type Route, success, textParameter } from "../http/route.ts";

export const backupRoute: Route = {
  method: "GET",
  path: "/v1/backup",
  id: "backup",
  summary: "All data as a snapshot file",
  description: "Items, tokens, policy and remembered requests as of one moment, after all writes " +
    "acknowledged before, as a snapshot file that keva restore reads.",
  permission: "admin",
  headers: {
    "Keva-Clear-Text": textParameter(
      "The file is not encrypted, so a cluster that encrypts its backups sends it only with true.",
      "true",
    ),
  },
  async handle(request, service, caller) {
    const { method } = request;
    const clearText = request.header("keva-clear-text") === "true";
    const backup = await service.admin.backup(caller, { clearText });
    if (!backup.ok) return problemResponse(backup.error);
    const { cluster, clusterId, origin, backupId, revision } = backup.value;
    const headers = {
      "Content-Type": "application/octet-stream",
      "Keva-Cluster": cluster,
      "Keva-Cluster-Id": clusterId,
      "Keva-Origin": origin,
      ...backupId !== undefined && { "Keva-Backup-Id": backupId },
      "Keva-Revision": String(revision),
      ...NO_PROXY_BUFFERING,
    };
    const stream = new BackupStream(backup.value);
    if (method === "HEAD") stream.end();
    return { status: 200, headers, body: null, ...method !== "HEAD" && { stream } };
  },
  responses: success("The file.", { "application/octet-stream": null }),
  errors: [...READ_ERRORS, "diskFull", "parameterInvalid"],
};
