/** How export, backup and restore survive interruptions: retries within a run, and a state file between runs. */
import type { z } from "zod";
import type { Backoff } from "../kit/backoff.ts";
import { CliError } from "../kit/errors.ts";
import type { Platform, Sha256 } from "../kit/platform.ts";
import { ValueChangedError } from "../kit/value-parts.ts";
import { isRetryable } from "./bulk-target.ts";

/** A node restart outlasts the client's own retries. */
export async function withRetries<T>(
  backoff: Backoff,
  { isStopped }: { readonly isStopped: () => boolean },
  request: () => Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      const mayTryAgain = isRetryable(error) || error instanceof ValueChangedError;
      if (!mayTryAgain || isStopped() || !(await backoff.pause())) throw error;
    }
  }
}

/** Undefined when there is no such file. @throws CliError, which ends with `advice`, if it is not such a state. */
export async function readState<T>(
  platform: Platform,
  path: string,
  schema: z.ZodType<T>,
  advice: string,
): Promise<T | undefined> {
  const text = await platform.files.readText(path);
  if (text === undefined) return undefined;
  try {
    return schema.parse(JSON.parse(text));
  } catch (error) {
    throw new CliError(`Cannot parse ${path}; ${advice}`, { cause: error });
  }
}

/**
 * Whether the file still begins with what an interrupted run wrote. Adds those bytes to `sum`, so that the checksum
 * will cover the whole file.
 */
export async function beginsAsWritten(
  platform: Platform,
  file: string,
  written: { readonly bytes: number; readonly sum?: string | undefined },
  sum: Sha256,
): Promise<boolean> {
  const { stream } = await platform.files.openRead(file);
  let left = written.bytes;
  const reader = stream.getReader();
  while (left > 0) {
    const { done, value } = await reader.read();
    if (done) return false;
    const part = value.subarray(0, left);
    sum.update(part);
    left -= part.length;
  }
  await reader.cancel();
  return written.sum === undefined || written.sum === sum.hex();
}
