/** How export, backup and restore survive interruptions: retries within a run, and a state file between runs. */
import type { z } from "zod";
import { CliError } from "../platform/errors.ts";
import type { FileWriter, Platform, Sha256 } from "../platform/platform.ts";
import type { Backoff } from "./backoff.ts";
import { isRetryable } from "./bulk-target.ts";
import { ValueChangedError } from "./value-parts.ts";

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
      if (!mayTryAgain || isStopped() || !(await backoff.pause(error))) throw error;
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

/** Appends to a file, and keeps the length and the checksum that its state file records. */
export class SummedWriter {
  readonly #writer: FileWriter;
  readonly #sum: Sha256;
  #bytes: number;

  /** `sum` covers the `bytes` that the file already holds. */
  constructor(writer: FileWriter, bytes: number, sum: Sha256) {
    this.#writer = writer;
    this.#bytes = bytes;
    this.#sum = sum;
  }

  async write(bytes: Uint8Array): Promise<void> {
    await this.#writer.write(bytes);
    this.#sum.update(bytes);
    this.#bytes += bytes.length;
  }

  written(): { readonly bytes: number; readonly sum: string } {
    return { bytes: this.#bytes, sum: this.#sum.hex() };
  }

  sync(): Promise<void> {
    return this.#writer.sync();
  }

  close(): Promise<void> {
    return this.#writer.close();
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
