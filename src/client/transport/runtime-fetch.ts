/**
 * Finds out whether an application has put anything between the client and the network. A wrapper of `fetch`, or an
 * interceptor of Node's dispatcher, may add the credentials of whoever is calling. It must then see each call by
 * itself. Every doubt counts as a wrapper, which costs only speed (decision 126).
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

/** Node's `fetch` reads the first up to undici 7, and the second since undici 8. */
const DISPATCHER_1 = Symbol.for("undici.globalDispatcher.1");
const DISPATCHER_2 = Symbol.for("undici.globalDispatcher.2");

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

/** The dispatcher that Node's `fetch` would use now. Undefined on other runtimes, and unless `isRuntimeFetch()`. */
export function plainDispatcher(): Dispatcher | undefined {
  if (Number.isNaN(UNDICI_MAJOR) || !hasOwnFetch()) return undefined;
  const used = globals[UNDICI_MAJOR < 8 ? DISPATCHER_1 : DISPATCHER_2];
  // An application's own undici 8 gives an older Node its dispatcher in an adapter.
  const isAdapter = used?.constructor?.name === "Dispatcher1Wrapper";
  const judged = isAdapter ? globals[DISPATCHER_2] : used;
  if (!judged) return undefined;
  if (lastDispatcher?.of !== judged || lastDispatcher.dispatch !== judged.dispatch)
    lastDispatcher = { of: judged, dispatch: judged.dispatch, isPlain: isPlain(judged) };
  return lastDispatcher.isPlain ? used : undefined;
}

function hasOwnFetch(): boolean {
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
  if (!/^dispatch ?\(.*this\[k(Dispatch|InterceptedDispatch|Agent)\]/s.test(sourceOf(dispatch)))
    return false;
  return hasPlainOptions(dispatcher);
}

/** An Agent can be given a factory of dispatchers, and up to undici 6 also interceptors. */
function hasPlainOptions(dispatcher: object): boolean {
  return Object.getOwnPropertySymbols(dispatcher).every((symbol) => {
    const value = Reflect.get(dispatcher, symbol);
    if (symbol.description === "factory") return value?.name === "defaultFactory";
    if (symbol.description === "options") return !value?.interceptors;
    return true;
  });
}

/** A function's own `toString` may imitate that of the original. */
function sourceOf(code: unknown): string {
  return Function.prototype.toString.call(code);
}
