/** The thread that listen-health.ts starts. */
import { Buffer } from "node:buffer";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { parentPort, workerData } from "node:worker_threads";
import { observeProgress } from "../system/blocking-calls.ts";
import { bindServer } from "./bind-server.ts";
import {
  type HealthMessage,
  type HealthResponse,
  type HealthThreadData,
  PHASES,
  type Phase,
} from "./health-protocol.ts";

/** An ordinary start that takes ten minutes hangs, perhaps on a dead disk. */
const OPENING_FACTOR = 40;
const CHECK_EVERY_MS = 250;
const REQUEST_TIMEOUT_MS = 10_000;
const CONNECTIONS_MAX = 1_000;

type Reply = Omit<HealthResponse, "question">;

const ALIVE: Reply = {
  status: 200,
  contentType: "text/plain; charset=utf-8",
  challenge: null,
  text: "ok\n",
};

const data = workerData as HealthThreadData;
const signs = new Int32Array(data.signsOfLife);
let signsSeen = -1;
let signMs = 0;
const hasProgressed = observeProgress(data.calls);
/** When a call that blocks the event loop last made progress. */
let progressMs = 0;
let questions = 0;
const waiting = new Map<number, (reply: Reply) => void>();
/** A busy node keeps its last reported readiness: if all busy nodes counted as unready, none would be left. */
let lastReady = notReady("The node has not finished starting");

function send(message: HealthMessage): void {
  parentPort?.postMessage(message);
}

/** Time since the node last ran a turn of its event loop or handled a client request. */
function silenceMs(): number {
  const nowMs = performance.now();
  const now = Atomics.load(signs, 0);
  if (now !== signsSeen) signMs = nowMs;
  signsSeen = now;
  return nowMs - signMs;
}

function check(): void {
  // A node that runs its event loop needs no closer look.
  if (silenceMs() > 0 && hasProgressed()) progressMs = performance.now();
}

/** A check or repair blocks the event loop for as long as the database requires, and a restart would only repeat it. */
function silenceMaxMsIn(phase: Phase | undefined): number {
  if (phase === "serving") return data.silenceMaxMs;
  return phase === "opening" ? OPENING_FACTOR * data.silenceMaxMs : Number.POSITIVE_INFINITY;
}

/** The node's own response, or null on timeout. */
function ask(path: string, maxMs: number, authorization?: string): Promise<Reply | null> {
  return new Promise((resolve) => {
    const question = questions++;
    const end = (reply: Reply | null): void => {
      clearTimeout(late);
      waiting.delete(question);
      resolve(reply);
    };
    const late = setTimeout(() => end(null), maxMs);
    waiting.set(question, end);
    send({ question, path, authorization });
  });
}

function problem(status: number, code: string, title: string, detail: string): Reply {
  const text = JSON.stringify({ type: `/docs#${code}`, title, status, code, detail });
  return { status, contentType: "application/problem+json", challenge: null, text };
}

function notReady(detail: string): Reply {
  return problem(503, "not_ready", "The node is not ready", detail);
}

async function replyTo({ method, url = "", headers }: IncomingMessage): Promise<Reply> {
  const [path] = url.split("?");
  if (method !== "GET" && method !== "HEAD") {
    return problem(405, "method_not_allowed", "The method does not apply here", "Want GET");
  }
  if (path !== "/livez" && path !== "/readyz" && path !== "/metrics") {
    return problem(404, "not_found", "There is nothing here", "Want /livez, /readyz or /metrics");
  }
  const phase = PHASES[Atomics.load(signs, 1)];
  if (phase !== "serving" && path !== "/livez")
    return notReady(`The node is ${phase} its database`);
  // Long work makes a node unready, but a restart would only repeat it.
  const stalledMs = path === "/livez" ? performance.now() - progressMs : Number.POSITIVE_INFINITY;
  const silentMs = Math.min(silenceMs(), stalledMs);
  if (path !== "/metrics" && silentMs > silenceMaxMsIn(phase)) {
    return notReady(`The node has been unresponsive for ${Math.round(silentMs / 1000)} s`);
  }
  if (path === "/livez") return ALIVE;
  if (path === "/readyz") {
    lastReady = (await ask(path, data.readyMaxMs)) ?? lastReady;
    return lastReady;
  }
  const metrics = await ask(path, data.metricsMaxMs, headers.authorization);
  return metrics ?? notReady("The node is too busy to report its metrics");
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { status, contentType, challenge, text } = await replyTo(request);
  response.writeHead(status, {
    "content-type": contentType,
    ...(challenge ? { "www-authenticate": challenge } : {}),
    "cache-control": "no-store",
    "content-length": Buffer.byteLength(text),
  });
  response.end(request.method === "HEAD" ? undefined : text);
}

function sendFailure(error: unknown): void {
  send({ failure: (error as Error).message });
}

setInterval(check, CHECK_EVERY_MS);
parentPort?.on("message", (reply: HealthResponse) => waiting.get(reply.question)?.(reply));
const server = createServer(
  { headersTimeout: REQUEST_TIMEOUT_MS, requestTimeout: REQUEST_TIMEOUT_MS },
  (request, response) => void serve(request, response),
);
server.maxConnections = CONNECTIONS_MAX;
bindServer(server, data, sendFailure).then((url) => send({ url }), sendFailure);
