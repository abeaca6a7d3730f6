/** The messages between the test process and the cases, which run inside the runtime under test. */

/** What the documentation says about a runtime. The cases check that it is true. */
export interface Traits {
  /** The methods of writes that its fetch sends again by itself when a kept-alive connection dies. */
  readonly resends: readonly ("PUT" | "DELETE" | "POST")[];
  /** Its fetch is Node's, at whose dispatcher the client sees that no connection was made. */
  readonly provesNotSent: boolean;
  /** Its errors do not distinguish a refused connection from a broken one. */
  readonly hidesRefusal: boolean;
  readonly hasHttpCache: boolean;
  readonly throwsOnCacheMode: boolean;
}

export interface Job {
  readonly name: string;
  readonly traits: Traits;
  readonly controlUrl: string;
  readonly nodeUrl: string;
  /** Unique to this job. Every key of the job begins with it. */
  readonly prefix: string;
  readonly seed: number;
}

export interface Outcome {
  readonly failure?: string;
  /** Counts that show what a randomized case exercised. */
  readonly figures?: string;
}

export type Fault =
  | "lose-request"
  | "lose-response"
  /** Loses the response, after another writer has appended RIVAL to the JSON array under the key. */
  | "lose-response-after-rival"
  /** Loses the response, and refuses connections from then on. */
  | "go-away"
  /** Loses the response, and refuses connections for a moment. */
  | "restart"
  /** Breaks the connection in the middle of the response body. */
  | "cut-body"
  /** Neither forwards the request nor responds. */
  | "hang";

/** How an endpoint fails every request. Wherever the outage allows it, a write still reaches the node. */
export const OUTAGES = [
  "a refused connection",
  "a reset",
  "a black hole",
  "502",
  "521",
  "522",
  "a proxy's HTML page",
] as const;
export type Outage = (typeof OUTAGES)[number];

/** Whether a relay accepts connections again after it has broken the open ones. */
export type Cut = "once" | "for-good";

export const RIVAL = "rival";

export interface RelayPlan {
  /** The index of the node behind the relay. Default: 0. */
  readonly node?: number;
  /** The faults of the first reads and of the first writes. */
  readonly reads?: readonly Fault[];
  readonly writes?: readonly Fault[];
  /** Any other request suffers one of `faults` with this probability. */
  readonly random?: {
    readonly seed: number;
    readonly probability: number;
    readonly faults: readonly Fault[];
  };
  readonly outage?: Outage;
}

/** Identifies a call of fetch, so that the runtime's resends differ from the client's retries. Needs no CORS approval. */
export const FETCH_ID_HEADER = "accept-language";

/** One request that reached a relay. CORS preflights are left out. */
export interface Exchange {
  readonly isProbe: boolean;
  readonly method: string;
  readonly fetchId: string | undefined;
  readonly idempotencyKey: string | undefined;
  readonly lastEventId: string | undefined;
  readonly fault: Fault | undefined;
  /** The start of the request body. */
  body: string;
  /** Of the node's response, even if the relay then lost it. */
  status?: number | undefined;
  etag?: string | undefined;
  /** When the request arrived and when the node responded, in ms on the clock of the test process. */
  readonly arrivedMs: number;
  respondedMs?: number;
}

/** The state of a key on all replicas, read without the client and without a relay. */
export interface Stored {
  readonly status: number;
  /** The start of the value. */
  readonly text: string;
  readonly size: number;
  readonly checksum: number;
  readonly siblings: number;
  readonly contentType: string | null;
  readonly metadata: unknown;
  readonly expires: number | null;
}

/** What the test process does for a case. */
export interface Control {
  /** Returns the relay's URL. */
  openRelay(plan: RelayPlan): Promise<string>;
  exchanges(relayUrl: string): Promise<readonly Exchange[]>;
  cut(relayUrl: string, how: Cut): Promise<void>;
  /** Resolves once the relay has no open response. */
  untilIdle(relayUrl: string): Promise<void>;
  read(key: string, namespace?: string): Promise<Stored>;
  /** A blind put by another program. */
  write(key: string, text: string, namespace?: string): Promise<void>;
}

export const DEFAULT_TTL_SECONDS = 600;
export const NAMESPACES = {
  sliding: { defaultTtlSeconds: DEFAULT_TTL_SECONDS },
  atomic: { kind: "atomic" },
  transactions: { kind: "atomic", transactions: true },
  counters: { kind: "counters", windowSeconds: 86_400 },
  cached: { maxAgeSeconds: 600 },
  single: { policy: { n: 1 } },
  large: { valueBytesMax: 16 * 1024 * 1024 },
} as const;

/** FNV-1a. */
export function checksumOf(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < bytes.length; i++) hash = Math.imul(hash ^ (bytes[i] ?? 0), 0x01000193);
  return hash >>> 0;
}
