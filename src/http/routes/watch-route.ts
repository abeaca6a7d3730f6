/** `GET /v1/watch/{ns}`: the changes of a key or a prefix, as server-sent events. */
import type { Permit } from "../../core/access/permit.ts";
import { WATCH_STALL_MS } from "../../core/base/limits.ts";
import type { LiveBody, LiveBodySink } from "../../env/live-body.ts";
import { sleep } from "../../env/worker.ts";
import type { WatchHandle } from "../../replication/watch/events.ts";
import type { WatchInput } from "../../service/inputs.ts";
import { Refusal } from "../../service/refusal.ts";
import type { Watch } from "../../service/watch.ts";
import type { Auth } from "../auth/auth.ts";
import {
  type HttpRequest,
  isGone,
  liveResponse,
  plainHeaders,
  problemDocument,
  problemOfThrown,
  problemResponse,
} from "../message/http-request.ts";
import { WATCH_PREFIX } from "../message/paths.ts";
import { type Json, ref, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { parseBoolean, parseInteger } from "../request/options.ts";
import { parseQuery } from "../request/target.ts";
import { bytesOfEvents, COMMENT, endEvent } from "../response/watch-events.ts";
import type { KeyHandler, KeyParts, Route } from "./route.ts";

export const WATCH_OPTIONS = ["prefix", "key", "state", "values", "beat", "expiries"] as const;

/** A connection that has taken nothing for this long would not take `end` either, and would delay a stop. */
const STUCK_MS = 1_000;
/** The pause before a stream checks its token again, at a node that could not decide. */
const AUTH_RETRY_MS = 100;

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

export const WATCH_ROUTE: Route = {
  kind: "keys",
  method: "GET",
  path: "/v1/watch/{ns}",
  access: "any-token",
  createHandler: watchHandler,
  describe: () => ({
    id: "watch",
    tag: "Keys",
    summary: "Watch a key or a prefix",
    description:
      "Server-sent events, each with JSON as its data. `put` and `delete` carry the latest state of a changed key, " +
      "at least once. `sync` says that the reader has every write from before its `atMs`, and has the id to resume " +
      "from at any node. `reset` voids that id. `end` carries a problem document, and closes the stream.",
    parameters: ["ns", "prefix", "watchKey", "state", "values", "beat", "expiries", "lastEventId"],
    responses: {
      200: response("The stream.", { "text/event-stream": STREAM }, ["X-Accel-Buffering"]),
    },
    problems: [400, 403, 404, 414, 423, 429, 500, 503],
  }),
};

function watchHandler({ deps, auth }: KeyParts): KeyHandler {
  return async (req, permit) => {
    const watch = await deps.service.watch(permit, watchInput(req));
    if (watch.kind === "refused") return problemResponse(req, watch);
    const headers = plainHeaders(req, "text/event-stream");
    // Tells nginx and its relatives to pass each event on at once.
    headers["x-accel-buffering"] = "no";
    if (req.method === "HEAD") return req.respond(200, headers, null);
    return liveResponse(req, headers, new WatchStream(req, auth, watch));
  };
}

function watchInput(req: HttpRequest): WatchInput {
  const query = parseQuery(req.query, WATCH_OPTIONS);
  return {
    namespace: pathTail(req, WATCH_PREFIX),
    prefix: query.get("prefix") ?? null,
    key: query.get("key") ?? null,
    state: parseBoolean(query, "state"),
    omitDeleted: /;\s*deleted=("?)omit\1\s*(?:[;,]|$)/i.test(req.headers.get("accept") ?? ""),
    values: parseBoolean(query, "values"),
    expiries: parseBoolean(query, "expiries"),
    beatSeconds: parseInteger("beat", query.get("beat")),
    lastEventId: req.headers.get("last-event-id"),
    startedMs: req.startedMs,
    isGone: () => isGone(req),
  };
}

/** The underlying source of one response's stream. */
class WatchStream implements LiveBody {
  readonly #req: HttpRequest;
  readonly #auth: Auth;
  readonly #watch: Watch;
  readonly #handle: WatchHandle;
  /** Null once the stream is over. */
  #controller: LiveBodySink | null = null;
  /** When the last write began; null once the connection has asked for more. */
  #writingSinceMs: number | null = null;

  /** @throws Refusal */
  constructor(req: HttpRequest, auth: Auth, watch: Watch) {
    this.#req = req;
    this.#auth = auth;
    this.#watch = watch;
    this.#handle = watch.open(this.#end);
  }

  start(controller: LiveBodySink): void {
    this.#controller = controller;
    // Some servers and proxies hold the headers back until the body begins.
    controller.enqueue(COMMENT);
    // Without a network, nothing else connects the caller's signal with the body.
    if (!this.#req.isHost) return;
    const { signal } = this.#req.raw;
    const abort = (): void => this.#release()?.error(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener("abort", abort, { once: true });
  }

  pull(): void {
    this.#writingSinceMs = null;
    this.#handle.whenReady(this.#authenticate);
  }

  cancel(): void {
    this.#release();
  }

  /** Before every write: the token may have expired or been revoked, or the cluster may have got its first one. */
  readonly #authenticate = (): void => {
    try {
      const permit = this.#enter();
      if (permit instanceof Promise) this.#writeWhenDecided(permit).catch(this.#end);
      else this.#write(permit);
    } catch (error) {
      this.#end(error);
    }
  };

  #enter(): Permit | Promise<Permit> {
    return this.#auth.enter(this.#req, "any-token");
  }

  /**
   * After a pause of its process, a node must first learn which tokens were revoked. If that is slow it refuses a
   * request, which can go elsewhere at no cost. A stream would lose all that it has sent since its last mark, so it
   * holds its events back and asks again, for as long as a watch may make no progress.
   */
  async #writeWhenDecided(first: Promise<Permit>): Promise<void> {
    const { clock } = this.#req.env;
    const untilMs = clock.monotonicMs() + WATCH_STALL_MS;
    let permit: Permit | Promise<Permit> = first;
    for (;;) {
      try {
        this.#write(permit instanceof Promise ? await permit : permit);
        return;
      } catch (error) {
        const isUndecided = error instanceof Refusal && error.code === "not_ready";
        if (!isUndecided || clock.monotonicMs() >= untilMs) throw error;
      }
      await sleep(clock, AUTH_RETRY_MS);
      if (this.#controller === null) return;
      permit = this.#enter();
    }
  }

  #write(permit: Permit): void {
    this.#watch.authorize(permit);
    this.#writingSinceMs = this.#req.env.clock.monotonicMs();
    this.#controller?.enqueue(bytesOfEvents(this.#handle.take()));
  }

  readonly #end = (cause: unknown): void => {
    const controller = this.#release();
    if (controller === null) return;
    const req = this.#req;
    const nowMs = req.env.clock.monotonicMs();
    if (req.breakOff !== null && nowMs - (this.#writingSinceMs ?? nowMs) >= STUCK_MS) {
      req.breakOff();
      return;
    }
    if (cause !== null)
      controller.enqueue(endEvent(problemDocument(req, problemOfThrown(req, cause))));
    controller.close();
  };

  #release(): LiveBodySink | null {
    const controller = this.#controller;
    this.#controller = null;
    this.#handle.close();
    return controller;
  }
}
