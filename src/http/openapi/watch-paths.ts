import { type Json, operation, ref, response } from "./operation.ts";

/** OpenAPI 3.1 cannot describe the items of a stream, so an extension names the schema of each event's data. */
const STREAM: Json = {
  schema: { type: "string" },
  "x-events": {
    put: ref("schemas", "WatchPut"),
    delete: ref("schemas", "WatchDelete"),
    sync: ref("schemas", "WatchSync"),
    reset: { type: "object", properties: {} },
    end: ref("schemas", "Problem"),
  },
};

export function watchPaths(): Json {
  return {
    "/v1/watch/{ns}": {
      get: operation({
        id: "watch",
        tag: "Keys",
        summary: "Watch a key or a prefix",
        description:
          "Server-sent events, each with JSON as its data. `put` and `delete` carry the latest state of a changed key, " +
          "at least once. `sync` says that the reader has every write from before its `atMs`, and has the id to resume " +
          "from at any node. `reset` voids that id. `end` carries a problem document, and closes the stream.",
        parameters: [
          "ns",
          "prefix",
          "watchKey",
          "state",
          "values",
          "beat",
          "expiries",
          "lastEventId",
        ],
        responses: {
          200: response("The stream.", { "text/event-stream": STREAM }, ["X-Accel-Buffering"]),
        },
        problems: [400, 403, 404, 414, 500, 503],
      }),
    },
  };
}
