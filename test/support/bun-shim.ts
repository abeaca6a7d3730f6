/**
 * `bun:test` for Node and Deno. vitest.config.ts aliases that module to this file, so that the same tests run under
 * `bun test` and vitest. It exports only what behaves the same in both runners.
 */
import { Buffer } from "node:buffer";
import { expect, vi } from "vitest";

// biome-ignore lint/performance/noBarrelFile: a shim has to re-export the module's API.
export {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  test,
} from "vitest";

// Fast path for equal byte arrays: vitest compares element by element, which takes seconds per megabyte.
expect.addEqualityTesters([
  (a: unknown, b: unknown) => {
    const areBytes = a instanceof Uint8Array && b instanceof Uint8Array;
    return areBytes && a.constructor === b.constructor && Buffer.compare(a, b) === 0
      ? true
      : undefined;
  },
]);

export const mock: typeof vi.fn = vi.fn;
export const spyOn: typeof vi.spyOn = vi.spyOn;

/** Sets the timeout of every test in the calling file that has none of its own. */
export function setDefaultTimeout(timeoutMs: number): void {
  vi.setConfig({ testTimeout: timeoutMs, hookTimeout: timeoutMs });
}

/** Freezes `Date` and leaves timers alone. Call it without a time afterwards: workers are shared between files. */
export function setSystemTime(now?: Date | number): void {
  if (now === undefined) vi.useRealTimers();
  else vi.setSystemTime(now);
}
