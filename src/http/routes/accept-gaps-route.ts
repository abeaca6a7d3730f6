/** `POST /v1/cluster/accept-gaps`: continues without the shards that no backup of a restored cluster held. */

import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { unavailable } from "../message/problem.ts";
import type { Api } from "../openapi/api.ts";
import { parseQuery } from "../request/target.ts";
import type { HttpParts } from "./http-parts.ts";
import type { Route } from "./route.ts";

export function acceptGapsRoute({ deps }: HttpParts): Route {
  const handler = async (req: HttpRequest): Promise<Response> => {
    parseQuery(req.query, []);
    const { gaps } = deps.nodeInfo().restore;
    const obstacle = await deps.acceptGaps();
    if (obstacle === null)
      return jsonResponse(req, 200, { accepted: gaps } satisfies Api<"AcceptedGaps">);
    throw unavailable(obstacle);
  };
  return { method: "POST", path: "/v1/cluster/accept-gaps", access: "admin", handler };
}
