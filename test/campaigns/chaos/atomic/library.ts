/** The client of today's program or of a release. Each has error classes of its own, so errors are told by name. */
import { createRequire } from "node:module";
import {
  createClient,
  type GyreConnectionError,
  type GyreError,
} from "../../../../src/client/client.ts";
import { acquireLock, type LockTimeoutError } from "../../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../../src/client/coordination/rate-limit.ts";

export const TODAYS_LIBRARY = { createClient, acquireLock, createRateLimiter };
export type Library = typeof TODAYS_LIBRARY;

/** REQUIRES: the release in `root` has atomic keys. */
export function releasedLibrary(root: string): Library {
  // Not import(), which the test runner would transform.
  const load = (path: string) => createRequire(import.meta.url)(`${root}src/client/${path}.ts`);
  return {
    createClient: load("client").createClient,
    acquireLock: load("coordination/lock").acquireLock,
    createRateLimiter: load("coordination/rate-limit").createRateLimiter,
  };
}

type ClientError = GyreError | GyreConnectionError | LockTimeoutError;

export function isError<Name extends ClientError["name"]>(
  error: unknown,
  name: Name,
): error is Extract<ClientError, { readonly name: Name }> {
  return error instanceof Error && error.name === name;
}
