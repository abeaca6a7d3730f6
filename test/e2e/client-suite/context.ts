/** The tools of a case. Like the cases, this runs inside the runtime under test and may use only web APIs. */
import { type ClientOptions, createClient, type GyreClient } from "../../../src/client/client.ts";
import {
  type Control,
  type Cut,
  type Exchange,
  FETCH_ID_HEADER,
  type Job,
  type RelayPlan,
  type Traits,
} from "./protocol.ts";

export interface Context {
  readonly traits: Traits;
  readonly seed: number;
  /** A key of this case alone. Further keys begin with it. */
  readonly key: string;
  /** Connects to a node directly. */
  readonly gyre: GyreClient;
  readonly nodeUrl: string;
  readonly store: Pick<Control, "read" | "write">;
  relay(plan?: RelayPlan, options?: Partial<ClientOptions>): Promise<Relayed>;
}

export interface Relayed {
  readonly url: string;
  /** Connects through the relay. */
  readonly gyre: GyreClient;
  exchanges(): Promise<readonly Exchange[]>;
  cut(how: Cut): Promise<void>;
  untilIdle(): Promise<void>;
}

/** A case throws if it fails. It may return figures for the log. */
export type Cases = Readonly<Record<string, (context: Context) => Promise<unknown>>>;

export function contextOf({ traits, seed, prefix, nodeUrl, controlUrl }: Job): Context {
  const call = async <T>(method: keyof Control, ...args: unknown[]): Promise<T> => {
    const body = JSON.stringify([method, ...args]);
    const response = await fetch(controlUrl, { method: "POST", body });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as T;
  };
  return {
    traits,
    seed,
    nodeUrl,
    key: prefix,
    gyre: createClient({ endpoints: nodeUrl }),
    store: {
      read: (...args) => call("read", ...args),
      write: (...args) => call("write", ...args),
    },
    relay: async (plan = {}, options = {}) => {
      const url = await call<string>("openRelay", plan);
      const gyre = taggedClient({ ...options, endpoints: url });
      return {
        url,
        gyre,
        exchanges: () => call("exchanges", url),
        cut: (how) => call("cut", url, how),
        untilIdle: () => call("untilIdle", url),
      };
    },
  };
}

let fetches = 0;

/** A client that numbers its calls of the runtime's fetch. */
export function taggedClient(options: ClientOptions): GyreClient {
  const tagged = (url: string, init: RequestInit): Promise<Response> => {
    const headers = new Headers(init.headers);
    headers.set(FETCH_ID_HEADER, `f${++fetches}`);
    return fetch(url, { ...init, headers });
  };
  return createClient({ ...options, world: { fetch: tagged } });
}

/** `evidence` is shown on failure. */
export function check(isTrue: unknown, claim: string, evidence?: unknown): asserts isTrue {
  if (!isTrue) throw new Error(`Not true: ${claim}\n${show(evidence)}`);
}

/** Compares the JSON forms. */
export function same(actual: unknown, expected: unknown): void {
  if (show(actual) !== show(expected))
    throw new Error(`Expected ${show(expected)}, got ${show(actual)}`);
}

function show(value: unknown): string {
  return JSON.stringify(value ?? null, (_, each) =>
    each instanceof Error ? { ...each, message: each.message } : each,
  );
}

/** The error of a call, or undefined if it succeeds. */
export function errorOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => undefined,
    (error: unknown) => error,
  );
}
