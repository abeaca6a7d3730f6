/** `POST /v1/backups`: a consistent copy of this node's database, on this node's disk. */

import type { Env } from "../../env/env.ts";
import { jsonResponse } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import type { Api } from "../openapi/api.ts";
import { parseQuery } from "../request/target.ts";
import type { AdminRoute, HttpParts, Route } from "./route.ts";

const RETRY_AFTER_S = "10";

/** The node chooses the path: a client must not control which files are written. */
export function backupRoute({ deps: { backup, env } }: HttpParts): Route {
  let isRunning = false;
  const handler: AdminRoute["handler"] = async (req, _permit, { note }) => {
    parseQuery(req.query, []);
    if (backup === null) throw new HttpProblem("not_found", "This node keeps no files");
    if (isRunning) {
      const headers = { "retry-after": RETRY_AFTER_S };
      throw new HttpProblem("overloaded", "A backup is already running", { headers });
    }
    isRunning = true;
    try {
      const { path, manifest } = await backup().catch((error: unknown) => failed(env, error));
      note.target = path;
      env.logger.info("backup-made", { path });
      return jsonResponse(req, 201, { path, ...manifest } satisfies Api<"Backup">);
    } finally {
      isRunning = false;
    }
  };
  return { method: "POST", path: "/v1/backups", access: "admin", audit: "node.backup", handler };
}

/** Passes the disk's error on, since the caller is an administrator. */
function failed(env: Env, error: unknown): never {
  const reason = error instanceof Error ? error.message : String(error);
  env.logger.error("backup-failed", { reason });
  throw new HttpProblem("unavailable", reason);
}
