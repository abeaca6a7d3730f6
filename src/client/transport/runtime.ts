/** What the client may assume of the runtime. */

export interface Globals {
  readonly navigator?: { readonly userAgent?: string };
  readonly setImmediate?: (act: () => void) => unknown;
  readonly Bun?: {
    readonly env: Readonly<Record<string, string | undefined>>;
    readonly isMainThread: boolean;
  };
}

/** Raises Bun's limit on the open requests of a process. */
export const BUN_REQUESTS_VARIABLE = "BUN_CONFIG_MAX_HTTP_REQUESTS";

/**
 * Looks for the newest built-ins that the client uses, so that it does not fail later in the middle of a call.
 * @throws Error
 */
export function checkRuntime(): void {
  if (!("fromBase64" in Uint8Array && "getOrInsertComputed" in Map.prototype))
    throw new Error(
      "Gyre's client needs Node.js 26 or newer, or a browser or runtime that has Uint8Array.fromBase64 and Map.prototype.getOrInsertComputed",
    );
}

/**
 * True where one caller may wait for the I/O of another. In a Worker it must not: a request's I/O is cancelled when
 * that request ends. Workers can have `setImmediate` and `process` too, so only the runtime's name tells, and an
 * unknown runtime counts as a Worker.
 */
export function isServerRuntime(globals: Globals): boolean {
  return /^(?:Node\.js|Bun|Deno)\//.test(globals.navigator?.userAgent ?? "");
}

/** Vitest, Jest and Bun give their fakes a `clock`. Those of node:test are bound methods, or nameless on Deno. */
export function isFakeTimer(timer: { readonly name: string } | undefined): boolean {
  if (timer === undefined) return false;
  const { name } = timer;
  return "clock" in timer || name.startsWith("bound #") || (!name && "Deno" in globalThis);
}
