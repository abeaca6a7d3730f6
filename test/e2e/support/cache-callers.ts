/** Callers of one cache key, for a process or an isolate. Each has a client of its own, as in a Worker. */
import { createClient } from "../../../src/client/client.ts";

export const PROCESSES = 5;
export const CALLERS_EACH = 10;
/** Each caller sends a get, so none has sent more than five requests if the process stays within this. */
export const REQUESTS_EACH_MAX = CALLERS_EACH + 4;

const LOAD_MS = 300;

export interface Job {
  readonly endpoint: string;
  readonly namespace: string;
  readonly key: string;
}

export interface Counts {
  loads: number;
  requests: number;
}

let counts: Counts = { loads: 0, requests: 0 };

function countingFetch(url: string, init: RequestInit): Promise<Response> {
  counts.requests++;
  return fetch(url, init);
}

export function call({ endpoint, namespace, key }: Job): Promise<string> {
  const client = createClient({ endpoints: endpoint, namespace, fetch: countingFetch });
  const load = async (): Promise<string> => {
    counts.loads++;
    await new Promise((resolve) => setTimeout(resolve, LOAD_MS));
    return `value of ${key}`;
  };
  // A busy machine must not look like an outage.
  return client.getOrSet(key, load, { ttl: 60, timeoutMs: 60_000 });
}

/** Since the last call. */
export function takeCounts(): Counts {
  const taken = counts;
  counts = { loads: 0, requests: 0 };
  return taken;
}
