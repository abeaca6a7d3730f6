/** The client listener over Bun.serve. */
import { BODY_TIMES } from "../../src/config/node-config.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { asLast, BunDrain } from "./drain-bun.ts";
import { CLOSE_GRACE_MS, type ClientListenOptions, type Listener, urlOf } from "./listener.ts";
import { respondLive } from "./live-body-bun.ts";
import { respondToLong } from "./long-body-bun.ts";
import { toNative } from "./native-response.ts";
import { FAILED, problemResponse, UNMET } from "./refusals.ts";
import { createResponder } from "./respond-bun.ts";
import { type Routing, refusingRewrittenPaths } from "./rewritten-paths-bun.ts";
import { deferExcess } from "./short-turns-bun.ts";

/** The parts of Bun used here, declared so that this file compiles without Bun's types. */
interface BunServer {
  readonly port: number;
  requestIP(request: Request): { readonly address: string } | null;
  timeout(request: Request, idleSeconds: number): void;
  stop(closeActiveConnections?: boolean): Promise<void>;
}
interface BunApi {
  serve(options: {
    readonly hostname: string;
    readonly port: number;
    readonly development: false;
    readonly reusePort: boolean;
    readonly idleTimeout: number;
    readonly maxRequestBodySize: number;
    readonly fetch: Routing["fetch"];
    readonly routes: Routing["routes"];
    readonly error: (error: unknown) => Response;
  }): BunServer;
}

/** Bun closes a connection that is idle for this long, even in the middle of a slow response. At most 255. */
const IDLE_SECONDS = 120;
/** Its response comes only when the backup is complete, which may take hours. */
const BACKUP_PATH = "/v1/backups";

/** Bun hides the raw request target, and sends `100 Continue` before we see the request. */
export function listenClient(
  options: ClientListenOptions,
  idleSeconds = IDLE_SECONDS,
): Promise<Listener> {
  const addressOf = (request: Request): string | undefined => server.requestIP(request)?.address;
  const info = { respond: createResponder(), respondLive, addressOf, isBodyOurs: true } as const;
  const drain = new BunDrain();
  const finish = (response: Response): Promise<Response> | Response =>
    drain.isDraining ? drain.hold(toNative(response)) : toNative(response);
  const handle = (request: Request): Promise<Response> | Response => {
    const refusal = drain.isDraining ? drain.refusal() : null;
    if (refusal !== null) return refusal;
    const response = options.fetch(request, info);
    return "then" in response ? response.then(finish) : finish(response);
  };
  const untimed = async (request: Request, respond: typeof handle): Promise<Response> => {
    server.timeout(request, 0);
    try {
      return await respond(request);
    } finally {
      server.timeout(request, idleSeconds);
    }
  };
  const server: BunServer = serve(options, idleSeconds, (request) => {
    const { method, headers } = request;
    if (method === "GET" || method === "HEAD") return handle(request);
    const expected = headers.get("expect");
    if (expected !== null && expected.toLowerCase() !== "100-continue")
      return asLast(problemResponse(UNMET));
    const length = headers.get("content-length");
    const isShort = length !== null && Number(length) <= BODY_TIMES.untimedBytes;
    // An upload is idle while it queues. The application times a client that stalls.
    if (!isShort) return untimed(request, () => respondToLong(request, handle));
    const isBackup = method === "POST" && request.url.includes(BACKUP_PATH);
    return isBackup ? untimed(request, handle) : handle(request);
  });
  return listenerOf(options.host, server, (graceMs) =>
    drain.run(graceMs, () => server.stop(false), options.whenPortIsClosed),
  );
}

function serve(
  { host, port, reusePort = false }: ClientListenOptions,
  idleSeconds: number,
  fetch: (request: Request) => Promise<Response> | Response,
): BunServer {
  const { Bun } = globalThis as unknown as { readonly Bun: BunApi };
  return Bun.serve({
    hostname: host,
    port,
    development: false,
    // Unless it is false, `development: false` lets another process share the port, and the two respond alternately.
    reusePort,
    idleTimeout: idleSeconds,
    // The application rejects oversized bodies. Bun would close the connection before the client read the response.
    maxRequestBodySize: Number.MAX_SAFE_INTEGER,
    ...refusingRewrittenPaths(deferExcess(fetch)),
    error: () => problemResponse(FAILED),
  });
}

/** `stop` ends the server in order. It is cut short when the grace period is over. */
function listenerOf(
  host: string,
  server: BunServer,
  stop: (graceMs: number) => Promise<void>,
): Promise<Listener> {
  const close = async (graceMs = CLOSE_GRACE_MS): Promise<void> => {
    const grace = setTimeout(() => void server.stop(true), graceMs);
    await stop(graceMs);
    clearTimeout(grace);
  };
  return Promise.resolve({ url: urlOf(host, server.port), close });
}
