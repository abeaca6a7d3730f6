/**
 * Finds out whether an application has put anything between the client and the network. A wrapper of `fetch`, or an
 * interceptor of Node's dispatcher, may add the credentials of whoever is calling. It must then see each call by
 * itself. Every doubt counts as a wrapper, which costs only speed (docs/internals/client.md#beneath-fetch).
 */
import { isInNextJs } from "../contract/next-js.ts";
import type { Dispatcher } from "../undici/interface.ts";

interface Globals {
  readonly process?: { readonly versions?: { readonly undici?: string } };
  readonly [name: symbol]: Dispatcher | undefined;
}

const globals = globalThis as unknown as Globals;
const IS_BUN = "Bun" in globalThis;
const IS_DENO = "Deno" in globalThis;

/** The major version of the undici in Node. NaN on any other runtime. */
export const UNDICI_MAJOR: number =
  IS_BUN || IS_DENO ? Number.NaN : Number.parseInt(globals.process?.versions?.undici ?? "", 10);

/** Where Node's `fetch` finds its dispatcher. It ignores the symbol that ends in 1, which undici before 7.27 sets. */
const DISPATCHER = Symbol.for("undici.globalDispatcher.2");

/** The dispatchers of undici that only choose and open connections. */
const PLAIN_CLASSES = ["Agent", "EnvHttpProxyAgent", "ProxyAgent"];

/** The last verdicts. An application can replace either at any time, so each use compares their identity. */
let lastFetch: { readonly fetch: unknown; readonly isOwn: boolean } | undefined;
let lastDispatcher:
  | (Dispatcher & { readonly of: Dispatcher; readonly isPlain: boolean })
  | undefined;

/** True only on Node, Bun and Deno, and only while nothing is seen to replace, wrap or intercept their `fetch`. */
export function isRuntimeFetch(): boolean {
  return IS_BUN || IS_DENO ? hasOwnFetch() : plainDispatcher() !== undefined;
}

/** The dispatcher that Node's `fetch` would use now. Undefined on other runtimes, and until Node has loaded undici. */
export function globalDispatcher(): Dispatcher | undefined {
  return Number.isNaN(UNDICI_MAJOR) ? undefined : globals[DISPATCHER];
}

/** Node's `fetch` uses `dispatcher` if `act` calls it before returning, and gives it no other. */
export function withGlobalDispatcher<T>(dispatcher: Dispatcher, act: () => T): T {
  const before = globals[DISPATCHER];
  Reflect.set(globals, DISPATCHER, dispatcher);
  try {
    return act();
  } finally {
    // `act` may have set one for good.
    if (globals[DISPATCHER] === dispatcher) Reflect.set(globals, DISPATCHER, before);
  }
}

/** The global dispatcher, but only if `isRuntimeFetch()`. */
export function plainDispatcher(): Dispatcher | undefined {
  if (Number.isNaN(UNDICI_MAJOR) || !hasOwnFetch()) return undefined;
  const used = globals[DISPATCHER];
  if (!used) return undefined;
  if (lastDispatcher?.of !== used || lastDispatcher.dispatch !== used.dispatch)
    lastDispatcher = { of: used, dispatch: used.dispatch, isPlain: isPlain(used) };
  return lastDispatcher.isPlain ? used : undefined;
}

/** Whether the global `fetch` is that of Node, Bun or Deno, whatever the dispatcher. */
export function hasOwnFetch(): boolean {
  if (isInNextJs()) return false;
  const { fetch } = globalThis;
  if (!lastFetch || lastFetch.fetch !== fetch) {
    lastFetch = { fetch, isOwn: isOwnFetch(fetch) };
    // Node loads undici, and so creates the dispatcher, when this global is first read.
    if (lastFetch.isOwn) Reflect.get(globalThis, "Headers");
  }
  return lastFetch.isOwn;
}

/** Judges by the source text, because a wrapper may have been installed before this module was loaded. */
function isOwnFetch(fetch: unknown): boolean {
  // A function of another realm, as in Jest, uses a dispatcher that cannot be seen from here.
  if (!(fetch instanceof Function) || fetch.name !== "fetch" || "mock" in fetch) return false;
  const source = sourceOf(fetch);
  if (!source.startsWith("function fetch(")) return false;
  if (IS_BUN) return /^function fetch\(\) \{\s*\[native code\]\s*\}$/.test(source);
  if (IS_DENO) return /\blazyFetch\(\)|\bopPromise\b/.test(source);
  return source.includes("'internal/deps/undici/undici'");
}

function isPlain(dispatcher: Dispatcher): boolean {
  const { constructor: type, dispatch } = dispatcher;
  if (!PLAIN_CLASSES.includes(type?.name)) return false;
  if (Object.getPrototypeOf(type).name !== "DispatcherBase") return false;
  // `compose` and spies replace the method, on the object or on its class.
  if (dispatch !== type.prototype.dispatch) return false;
  if (!/^dispatch ?\(.*this\[k(Dispatch|Agent)\]/s.test(sourceOf(dispatch))) return false;
  return hasDefaultFactory(dispatcher);
}

/** An Agent can be given a factory of dispatchers, which may intercept. */
function hasDefaultFactory(dispatcher: object): boolean {
  return Object.getOwnPropertySymbols(dispatcher)
    .filter(({ description }) => description === "factory")
    .every((symbol) => Reflect.get(dispatcher, symbol)?.name === "defaultFactory");
}

/** A function's own `toString` may imitate that of the original. */
function sourceOf(code: unknown): string {
  return Function.prototype.toString.call(code);
}
