/** The public types of a test store. They need neither Node's types nor a recent compiler. */
import type { Disposes } from "../../src/client/contract/disposal.ts";
import type {
  ClientOptions,
  GyreClient,
  NamespaceOptions,
  PutOptions,
} from "../../src/client/contract/types.ts";

export interface TestStoreOptions {
  /** Created at the start and after each `reset`, with the options of `createNamespace`. `default` always exists. */
  readonly namespaces?: Readonly<Record<string, TestNamespace>> | undefined;
  /** The store's time at its start, as a Date or in ms since 1970. Default: `Date.now()`. */
  readonly now?: number | Date | undefined;
  /** Enforces access tokens as a cluster does. `client()` then has `adminToken`, unless its options have `token`. */
  readonly requireTokens?: boolean | undefined;
  /** Receives the node's log from the level `info` up, for example `console`. Without it the store is silent. */
  readonly log?: TestLog | undefined;
}

export type TestNamespace = Omit<NamespaceOptions, "timeoutMs" | "signal">;

/** `event` is a name such as `audit`, and `fields` has the details. */
export type TestLog = Record<"info" | "warn" | "error", (event: string, fields: object) => void>;

export type TestValue = Parameters<GyreClient["put"]>[1];

export type ConcurrentPutOptions = Pick<
  PutOptions,
  "namespace" | "ttl" | "metadata" | "contentType"
>;

/** A real node in memory, with a clock that a test can move (docs/reference/testing.md). */
export interface TestStore extends Disposes {
  /** The endpoint that goes with `fetch`. No network can reach it: see `listen`. */
  readonly url: string;
  /** Allows everything, for as long as the store is open. Only a store with `requireTokens` needs it. */
  readonly adminToken: string;
  /** Serves the HTTP API. A client or an adapter that gets it as its option `fetch` also follows the store's clock. */
  readonly fetch: (input: string | URL | Request, init?: RequestInit) => Promise<Response>;
  /** A client on the store's fetch and clock. */
  client(options?: Omit<ClientOptions, "endpoints" | "fetch">): GyreClient;
  /** Listens on a free loopback port, and resolves with its URL. Further calls give the same URL. */
  listen(): Promise<string>;
  /** The store's time in ms since 1970. It passes like real time, and fake timers do not affect it. */
  now(): number;
  /** Moves the time of the node and its clients forward, runs the timers that are due, and lets watches catch up. */
  advance(ms: number): Promise<void>;
  /**
   * Removes all data and tokens, ends all faults, and makes clients forget them. The namespaces of the options,
   * `adminToken`, clients, the listener and the time stay.
   */
  reset(): Promise<void>;
  /** Releases everything. A second call waits for the first. */
  close(): Promise<void>;
  /** Breaks open watches, and fails requests as if nothing listened, until the result is called. */
  outage(): () => void;
  /** The next successful write is stored, but its connection breaks before the response. Each call loses one. */
  loseNextResponse(): void;
  /** The node refuses operations on keys with 429 until the result is called. Default Retry-After: 60 s. */
  rateLimit(options?: { readonly retryAfterSeconds?: number | undefined }): () => void;
  /** Replaces a key of a plain namespace, as if several regions had written at once. The last value is the newest. */
  putConcurrently(
    key: string,
    values: readonly TestValue[],
    options?: ConcurrentPutOptions,
  ): Promise<void>;
}
