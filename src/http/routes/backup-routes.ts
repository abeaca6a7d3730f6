/** `POST /v1/backups`: a consistent copy of this node's database, or of each member's, on this machine's disk. */

import type { Env } from "../../env/env.ts";
import type { MadeBackup } from "../message/deps.ts";
import { jsonResponse } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { type AdminHandler, type HttpParts, machineFor, type Route } from "./route.ts";

const RETRY_AFTER_S = "10";

export const BACKUP_ROUTE: Route = {
  kind: "admin",
  method: "POST",
  path: "/v1/backups",
  access: "admin",
  audit: "node.backup",
  createHandler: backupHandler,
  describe: () => ({
    id: "makeBackup",
    tag: "Operations",
    summary: "Back up this node on its own disk",
    responses: { 201: response("Its path and manifest.", json("Backup")) },
    problems: [400, 403, 404, 503],
  }),
};

/** The node chooses the path: a client must not control which files are written. */
function backupHandler({ deps }: HttpParts): AdminHandler {
  const { backup, env } = deps;
  let isRunning = false;
  const backupNode = async (): Promise<MadeBackup | "busy"> => {
    if (backup === null) throw new HttpProblem("not_found", "This node keeps no files");
    if (isRunning) return "busy";
    isRunning = true;
    try {
      return await backup().catch((error: unknown) => failed(env, error));
    } finally {
      isRunning = false;
    }
  };
  return async (req, _permit, { note }) => {
    const machine = machineFor(deps, req);
    const made = await (machine?.backup().catch((error: unknown) => failed(env, error)) ??
      backupNode());
    if (made === "busy") {
      const headers = { "retry-after": RETRY_AFTER_S };
      throw new HttpProblem("overloaded", "A backup is already running", { headers });
    }
    const { path, manifest } = made;
    note.target = path;
    env.logger.info("backup-made", { path });
    return jsonResponse(req, 201, { path, ...manifest } satisfies Api<"Backup">);
  };
}

/** Passes the disk's error on, since the caller is an administrator. */
function failed(env: Env, error: unknown): never {
  const reason = error instanceof Error ? error.message : String(error);
  env.logger.error("backup-failed", { reason });
  throw new HttpProblem("unavailable", reason);
}
