/** The flags of single-key writes, and the idempotent write shared by `put` and `delete`. */

import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import type { WriteOptions, WriteResult } from "../../client/contract/types.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { parseCount } from "../../program/remote/connection.ts";
import { type FlagsOf, valueFlag } from "../kit/arguments.ts";
import { CONNECTION_ARGS, CONSISTENCY_ARG, JSON_ARG } from "../kit/flags.ts";
import { SESSION_ARG, withSession } from "../kit/session.ts";

export const WRITE_ARGS = {
  ...CONNECTION_ARGS,
  ...CONSISTENCY_ARG,
  w: {
    ...valueFlag("N", "Replicas that must acknowledge, instead of --consistency"),
    excludes: ["consistency"],
  },
  context: valueFlag("TOKEN", "Causal context from get --json: replace the values that it covers"),
  "if-match": {
    ...valueFlag("ETAG", "Only if the value has this ETag"),
    ifEmpty: "For a key that must not exist, use --if-none-match '*'",
  },
  "if-none-match": valueFlag(
    "ETAG",
    "Only if the value does not have this ETag; * if there is no value",
  ),
  "idempotency-key": valueFlag("TEXT", "Makes a retry safe (default: a new key each time)"),
  ...SESSION_ARG,
  ...JSON_ARG,
} as const;

export type WriteFlags = FlagsOf<typeof WRITE_ARGS>;

export function writeOptionsOf(flags: WriteFlags): WriteOptions {
  const { context, "if-match": ifMatch, "if-none-match": ifNoneMatch } = flags;
  return {
    consistency: flags.consistency,
    w: parseCount("--w", flags.w, 1, 1000),
    ...(context && { context }),
    ...(ifMatch && { ifMatch }),
    ...(ifNoneMatch && { ifNoneMatch }),
    idempotencyKey: flags["idempotency-key"],
  };
}

/** Sends an Idempotency-Key, so that the client can retry after a connection failure. */
export async function write(
  platform: Platform,
  client: GyreClient,
  flags: WriteFlags,
  act: (client: GyreClient, options: WriteOptions) => Promise<WriteResult>,
): Promise<WriteResult> {
  const given = flags["idempotency-key"];
  const idempotencyKey = given ?? bytesToHex(platform.random.bytes(16));
  const options = writeOptionsOf(flags);
  let isKeyOurs = given === undefined;
  const send = (session: GyreClient): Promise<WriteResult> =>
    act(session, { ...options, idempotencyKey }).catch((error: unknown) => {
      // Counters take no idempotency key. Asking for the namespace's kind first would slow every other write.
      if (!(isKeyOurs && error instanceof GyreError && error.problem["kind"] === "counters"))
        throw error;
      isKeyOurs = false;
      return act(session, options);
    });
  try {
    return await withSession(platform, client, flags.session, send);
  } catch (error) {
    const explained = isIndeterminate(error) && isKeyOurs ? explainClientError(error) : undefined;
    if (explained === undefined) throw error;
    const { message, exitCode } = explained;
    const hint = `To retry it as the same write, add --idempotency-key ${idempotencyKey}`;
    throw new CliError(`${message}\n${hint}`, { exitCode, cause: error });
  }
}

/** True if the write may have taken effect, or still may. */
export function isIndeterminate(error: unknown): boolean {
  if (error instanceof GyreConnectionError) return error.maybeSent;
  return error instanceof GyreError && error.indeterminate;
}

export function siblingsNote(siblings: number): string {
  return `The key now has ${counted(siblings, "concurrent value")}; to replace them, put with the --context from get --json\n`;
}
