/**
 * The health check listener. It has its own thread, because a healthy node that is flooded with new clients would miss
 * the checks: Node accepts one connection per event loop turn, and Bun does nothing else while any are pending.
 */
import { ownBlockingCalls } from "../system/blocking-calls.ts";
import { clearInterval, setInterval } from "../system/real-timers.ts";
import { startThread } from "../system/start-thread.ts";
import {
  type HealthMessage,
  type HealthQuestion,
  type HealthResponse,
  type HealthThreadData,
  PHASES,
  type Phase,
} from "./health-protocol.ts";
import { HEALTH_SCRIPT } from "./health-script.generated.ts";
import type { ClientFetch, Listener } from "./listener.ts";

/** A node that makes no progress for this long is stuck. Machine and disk stalls are shorter. */
const SILENCE_MAX_MS = 15_000;
const SIGN_MS = 250;
/** Most health checks time out after a second. */
const READY_MAX_MS = 500;
/** Prometheus times out after ten seconds. */
const METRICS_MAX_MS = 9_000;
/** The thread needs almost no memory, but V8 would give it as much as the node. */
const MEMORY = { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 64 } as const;

/** A heartbeat that shows the thread that the node is making progress. */
export class SignsOfLife {
  readonly shared = new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT);
  readonly #signs = new Int32Array(this.shared);

  give(): void {
    this.#signs[0] = ((this.#signs[0] ?? 0) + 1) | 0;
  }

  /** Only a serving node is ready. One that checks or repairs is alive without heartbeats. */
  enter(phase: Phase): void {
    this.give();
    Atomics.store(this.#signs, 1, PHASES.indexOf(phase));
  }

  /** Wraps `fetch` to count each request as a heartbeat. */
  of(fetch: ClientFetch): ClientFetch {
    return (request, info) => {
      this.give();
      return fetch(request, info);
    };
  }
}

interface HealthListenOptions {
  readonly host: string;
  /** 0 for any free one. */
  readonly port: number;
  /** The node's handler, used for /readyz and /metrics. */
  readonly fetch: ClientFetch;
  readonly signs: SignsOfLife;
  /** How long a node may make no progress and still count as alive. */
  readonly silenceMaxMs?: number;
}

/** @throws Error if the address is unavailable. */
export async function listenHealth(options: HealthListenOptions): Promise<Listener> {
  const { host, port, fetch, signs, silenceMaxMs = SILENCE_MAX_MS } = options;
  const workerData: HealthThreadData = {
    host,
    port,
    signsOfLife: signs.shared,
    calls: ownBlockingCalls(),
    silenceMaxMs,
    readyMaxMs: READY_MAX_MS,
    metricsMaxMs: METRICS_MAX_MS,
  };
  const thread = startThread(HEALTH_SCRIPT, workerData, MEMORY);
  const url = await new Promise<string>((resolve, reject) => {
    // If the thread dies after it has started listening, the failing checks reveal it.
    thread.on("error", reject);
    thread.on("message", (message: HealthMessage) => {
      if ("question" in message) void respond(message);
      else if ("url" in message) resolve(message.url);
      else reject(new Error(message.failure));
    });
  }).catch(async (error: unknown) => {
    await thread.terminate();
    throw error;
  });
  thread.unref();
  const beat = setInterval(() => signs.give(), SIGN_MS);
  return {
    url,
    close: async () => {
      clearInterval(beat);
      await thread.terminate();
    },
  };

  async function respond({ question, path, authorization }: HealthQuestion): Promise<void> {
    const headersGiven = authorization === undefined ? {} : { headers: { authorization } };
    const response = await fetch(new Request(`http://localhost${path}`, headersGiven), {});
    const { status, headers } = response;
    const contentType = headers.get("content-type") ?? "text/plain";
    const challenge = headers.get("www-authenticate");
    const text = await response.text();
    thread.postMessage({ question, status, contentType, challenge, text } satisfies HealthResponse);
  }
}
