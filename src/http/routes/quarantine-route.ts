/** `GET /v1/quarantine`: pages through the restored rows that this node neither serves nor drops. */
import type { QuarantinedSibling } from "../../replication/reaping/quarantine.ts";
import { plainHeaders, segmentsResponse } from "../message/http-request.ts";
import { badRequest } from "../message/problem.ts";
import { parseQuery } from "../request/target.ts";
import { base64Field, jsonSegments } from "../response/value-source.ts";
import { type HttpParts, machineFor, type Route } from "./route.ts";

export function quarantineRoute({ deps }: HttpParts): Route {
  return {
    method: "GET",
    path: "/v1/quarantine",
    access: "admin",
    audit: "quarantine.read",
    handler: (req, _permit, { note }) => {
      const cursor = parseQuery(req.query, ["cursor"]).get("cursor") ?? null;
      const { cores = 1, ownUrl } = deps.config;
      // The empty page of a random member would look like an empty quarantine.
      if (cores > 1 && machineFor(deps, req) !== undefined) {
        throw badRequest(
          `Each member of this machine has its own quarantine: ask each at its own port, such as ${ownUrl}/v1/quarantine. /v1/cluster lists them as ownUrl`,
        );
      }
      note.series = { name: "", isFirst: cursor === null };
      const page = deps.quarantine(cursor);
      if (page === undefined) throw badRequest("Invalid cursor: want that of the previous page");
      const headers = plainHeaders(req, "application/json");
      const rows = page.rows.map((row) => ({ ...row, siblings: row.siblings.map(shown) }));
      return segmentsResponse(req, 200, headers, jsonSegments({ rows, cursor: page.cursor }));
    },
  };
}

function shown({ valueBytes, ...sibling }: QuarantinedSibling) {
  return { ...sibling, value: base64Field(sibling.value, valueBytes) };
}
