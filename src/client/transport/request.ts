/** A request inside the client, the kinds of requests, and what each kind allows. */

import type { Batching } from "../contract/batching.ts";
import type { ClientWorld, HttpRequest, HttpResponse } from "../contract/http.ts";
import type { Scope } from "./scope.ts";
import { Upload } from "./upload.ts";

/** A write is *dated* if it has an id and an issue time, by which an atomic key recognizes a second copy. */
export type RequestKind =
  /** From `send`. Its meaning is unknown. */
  | "raw"
  /** A read without keys: a page of a list, or the settings of a namespace. */
  | "lookup"
  /** A get, or a batch of gets. */
  | "get"
  | "getTogether"
  /** A put or a delete, or a batch with one, that is not dated or whose namespace may be plain. */
  | "write"
  /** An add, touch or take, or a batch with one, that is not dated. */
  | "change"
  /** A commit that is not dated. */
  | "commit"
  /** A dated write to a namespace that is believed to be atomic. */
  | "atomicWrite"
  /** A dated change or commit, likewise. */
  | "atomicChange"
  /** A dated change or commit to a namespace of unknown kind, which may hold counters. */
  | "firstChange";

export interface Policy {
  /** A read changes nothing, so its outcome is never unknown. */
  readonly isRead: boolean;
  /** It may be hedged or repeated, once a node has confirmed that its namespace is atomic. */
  readonly isDated: boolean;
  /** It may wait for its keys on a healthy node, and a hedge would compete with it. */
  readonly mayWaitForKeys: boolean;
  /** A second copy could count twice, so the runtime must not resend it, and a probe does not let it move on. */
  readonly isSentOnce: boolean;
}

const POLICY: Readonly<Record<RequestKind, Policy>> = {
  raw: { isRead: false, isDated: false, mayWaitForKeys: false, isSentOnce: false },
  lookup: { isRead: true, isDated: false, mayWaitForKeys: false, isSentOnce: false },
  get: { isRead: true, isDated: false, mayWaitForKeys: false, isSentOnce: false },
  getTogether: { isRead: true, isDated: false, mayWaitForKeys: true, isSentOnce: false },
  write: { isRead: false, isDated: false, mayWaitForKeys: false, isSentOnce: false },
  change: { isRead: false, isDated: false, mayWaitForKeys: false, isSentOnce: true },
  commit: { isRead: false, isDated: false, mayWaitForKeys: true, isSentOnce: true },
  atomicWrite: { isRead: false, isDated: true, mayWaitForKeys: true, isSentOnce: false },
  atomicChange: { isRead: false, isDated: true, mayWaitForKeys: true, isSentOnce: true },
  firstChange: { isRead: false, isDated: true, mayWaitForKeys: true, isSentOnce: true },
};

export interface Outgoing extends Omit<HttpRequest, "body"> {
  /** Default: `raw`. */
  readonly kind?: RequestKind;
  /** Nobody changes its bytes until the call has ended. */
  readonly body?: NonNullable<HttpRequest["body"]> | Upload;
  /** What the request reads or writes. Lookups and raw requests have none. */
  readonly subject?: {
    readonly namespace: string;
    readonly keys: readonly string[];
    /** The read of an update, which needs the header Gyre-Default-Ttl if the value expires. */
    readonly forUpdate?: true | undefined;
  };
  /** The key or the prefix that a lookup reads, if any. Only the guard of `with` needs it. */
  readonly reads?: Outgoing["subject"];
  /** The same object for all requests of a `transact`, which share its timeout. The queue writes to it. */
  readonly partOf?: { hasWaited: boolean };
  /** The renewal of a lease. No queue or budget limits it, and no pause takes over a quarter of its remaining time. */
  readonly urgent?: true | undefined;
}

export function policyOf({ kind = "raw" }: Outgoing): Policy {
  return POLICY[kind];
}

/** Whether the request may be the trial of an endpoint that has failed, and so may well be lost. */
export function isSafeToRepeat({ repeatable, kind }: Outgoing): boolean {
  return repeatable && kind !== "firstChange";
}

/** False once too much of a stream has been read. */
export function canResend({ body }: Outgoing): boolean {
  return !(body instanceof Upload) || body.canReplay;
}

export function isWrite(request: Outgoing): boolean {
  return request.method !== "GET" && !policyOf(request).isRead;
}

/** Keeps a client to one cluster. */
export interface ClusterGuard {
  /** The value of the request header Gyre-Cluster. */
  expected(): string;
  /** Sees each response. Returns a 503 to use in its place, if it is from another cluster. */
  refusalFor(response: HttpResponse, request: Outgoing): HttpResponse | undefined;
}

/** What all requests of one client have in common. */
export interface Link {
  /** Each client has an object of its own. */
  readonly world: ClientWorld;
  readonly headers: Readonly<Record<string, string>>;
  readonly scope: Scope;
  /** The application has passed `world.fetch`, which must then see each request in the context of its own call. */
  readonly hasGivenFetch: boolean;
  readonly batching?: Batching | undefined;
  readonly cluster?: ClusterGuard | undefined;
  /** Sees the headers of each response. */
  readonly onHeaders: (headers: Headers) => void;
}

export interface Requester {
  /** @throws GyreError, GyreConnectionError or GyreHeaderError; an abort by `signal` rejects with its reason. */
  send(request: Outgoing): Promise<HttpResponse>;
}

/** Deadline and backoff for an operation that makes several requests. */
export interface Pacer {
  /** Starts the timeout. The result returns the remaining time in ms. */
  countdown(timeoutMs: number | undefined): () => number;
  /** Waits before the nth retry, with exponential backoff. */
  pause(attempt: number, signal: AbortSignal | undefined): Promise<void>;
}
