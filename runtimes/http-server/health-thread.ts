/**
 * The source of the health check thread. It is a string because a single executable has no second file to start a
 * thread from. `workerData` is a `HealthThreadData`. The thread sends `HealthQuestion`s and gets `HealthResponse`s.
 */
export const HEALTH_THREAD = `
"use strict";
const { parentPort, workerData } = require("node:worker_threads");
const { createServer } = require("node:http");
const { host, port, phases, silenceMaxMs, readyMaxMs, metricsMaxMs } = workerData;
const signs = new Int32Array(workerData.signsOfLife);
// An ordinary start that takes ten minutes hangs, perhaps on a dead disk.
const OPENING_FACTOR = 40;

let signsSeen = -1;
let signMs = 0;
/** Time since the node last ran a turn of its event loop or handled a client request. */
function silenceMs() {
  const nowMs = performance.now();
  const now = Atomics.load(signs, 0);
  if (now !== signsSeen) signMs = nowMs;
  signsSeen = now;
  return nowMs - signMs;
}
setInterval(silenceMs, 250);

let questions = 0;
const waiting = new Map();
parentPort.on("message", (reply) => waiting.get(reply.question)?.(reply));
/** The node's own response, or undefined on timeout. */
function ask(path, maxMs, authorization) {
  return new Promise((resolve) => {
    const question = questions++;
    const end = (reply) => {
      clearTimeout(late);
      waiting.delete(question);
      resolve(reply);
    };
    const late = setTimeout(end, maxMs);
    waiting.set(question, end);
    parentPort.postMessage({ question, path, authorization });
  });
}

const JSON_PROBLEM = "application/problem+json";
function problem(status, code, title, detail) {
  const text = JSON.stringify({ type: "/docs#" + code, title, status, code, detail });
  return { status, contentType: JSON_PROBLEM, text };
}
const notReady = (detail) => problem(503, "not_ready", "The node is not ready", detail);

/** A busy node keeps its last reported readiness: if all busy nodes counted as unready, none would be left. */
let lastReady = notReady("The node has not finished starting");
async function respondTo(method, path, authorization) {
  if (method !== "GET" && method !== "HEAD") {
    return problem(405, "method_not_allowed", "The method does not apply here", "Want GET");
  }
  if (path !== "/livez" && path !== "/readyz" && path !== "/metrics") {
    return problem(404, "not_found", "There is nothing here", "Want /livez, /readyz or /metrics");
  }
  // A check or repair blocks the event loop for as long as the database requires, and a restart would only repeat it.
  const phase = phases[Atomics.load(signs, 1)];
  if (phase !== "serving" && path !== "/livez") return notReady("The node is " + phase + " its database");
  const silent = silenceMs();
  const limitMs = { serving: silenceMaxMs, opening: OPENING_FACTOR * silenceMaxMs }[phase] ?? Infinity;
  if (path !== "/metrics" && silent > limitMs) {
    return notReady("The node has been unresponsive for " + Math.round(silent / 1000) + " s");
  }
  if (path === "/livez") return { status: 200, contentType: "text/plain; charset=utf-8", text: "ok\\n" };
  if (path === "/readyz") return (lastReady = (await ask(path, readyMaxMs)) ?? lastReady);
  return (await ask(path, metricsMaxMs, authorization)) ?? notReady("The node is too busy to report its metrics");
}

const server = createServer({ headersTimeout: 10000, requestTimeout: 10000 }, async (request, response) => {
  const { status, contentType, challenge, text } = await respondTo(
    request.method,
    request.url.split("?")[0],
    request.headers.authorization,
  );
  response.writeHead(status, {
    "content-type": contentType,
    ...(challenge ? { "www-authenticate": challenge } : {}),
    "cache-control": "no-store",
    "content-length": Buffer.byteLength(text),
  });
  response.end(request.method === "HEAD" ? undefined : text);
});
server.maxConnections = 1000;
server.on("error", (error) => parentPort.postMessage({ failure: error.message }));
server.listen({ host, port }, () => parentPort.postMessage({ port: server.address().port }));
// As in bind-server.ts.
if ("Deno" in globalThis) setInterval(() => server._handle?.listen?.(511), 1000);
`;

export interface HealthThreadData {
  readonly host: string;
  readonly port: number;
  /** A 32-bit counter that changes whenever the node makes progress, then an index into `phases`. */
  readonly signsOfLife: SharedArrayBuffer;
  readonly phases: readonly string[];
  readonly silenceMaxMs: number;
  readonly readyMaxMs: number;
  readonly metricsMaxMs: number;
}
/** The thread first sends its port or its failure to listen, then questions. */
export type HealthMessage =
  { readonly port: number } | { readonly failure: string } | HealthQuestion;
export interface HealthQuestion {
  readonly question: number;
  readonly path: string;
  /** The Authorization header, because /metrics may require an access token. */
  readonly authorization?: string;
}
export interface HealthResponse {
  readonly question: number;
  readonly status: number;
  readonly contentType: string;
  /** The WWW-Authenticate header. */
  readonly challenge: string | null;
  readonly text: string;
}
