/** Reads the value for `put` from the command line, a file or stdin. */
import { usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { readAtMost } from "../../program/platform/read-at-most.ts";

/** The server's limit is 25 MiB. Input far above that is not read to its end. */
const VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** Larger files are streamed. */
const FILE_BYTES_WHOLE = 1024 * 1024;

/** Print a notice if stdin stays silent for this long. */
const SILENCE_MS = 3_000;

/** @throws CliError (usage) unless exactly one source is given. */
export async function readValue(
  platform: Platform,
  value: string | undefined,
  file: string | undefined,
): Promise<Uint8Array | Blob> {
  if (value !== undefined && file !== undefined) {
    const place = value === "-" ? "stdin" : "the command line";
    throw usageError(`Cannot take the value from ${place} and from --file at once`);
  }
  if (value !== undefined && value !== "-") return new TextEncoder().encode(value);
  if (file !== undefined && file !== "-") {
    await checkPath(platform, "--file", file);
    return await readFile(platform, file);
  }
  const isAskedFor = value === "-" || file === "-";
  if (!isAskedFor && platform.stdin.isTerminal) {
    throw usageError(
      "Missing VALUE: give a value, --file FILE, or - to type it and finish with Ctrl-D",
    );
  }
  // A pipe that stays open and silent, such as a script's stdin over ssh, would look like a hang.
  const waiting = platform.clock.after(SILENCE_MS, () => {
    if (platform.stdin.isTerminal) return;
    void platform.stderr.write("gyre put: waiting for the value on stdin\n").catch(() => undefined);
  });
  const bytes = await readAll(platform.stdin.stream(), () => waiting.cancel());
  waiting.cancel();
  // In a script, `gyre put KEY $UNSET` reads the script's stdin. An empty `< FILE`, however, is deliberate.
  if (bytes.length === 0 && !isAskedFor && platform.stdin.fileBytes() !== 0) {
    throw usageError(
      "Missing VALUE: none was given and stdin is empty, so nothing was stored. " +
        'To store an empty value give "", or - to accept empty stdin',
    );
  }
  return bytes;
}

async function readFile(platform: Platform, path: string): Promise<Uint8Array | Blob> {
  const { sizeBytes, stream } = await platform.files.openRead(path);
  // A pipe has no size, so read it to its end.
  if (sizeBytes <= FILE_BYTES_WHOLE || sizeBytes > VALUE_BYTES_MAX) return await readAll(stream);
  await stream.cancel();
  return await platform.files.openBlob(path);
}

async function readAll(
  stream: ReadableStream<Uint8Array>,
  onBytes?: () => void,
): Promise<Uint8Array> {
  const value = await readAtMost(stream, VALUE_BYTES_MAX, onBytes);
  if (value === null) throw usageError(`Cannot put a value of more than ${VALUE_BYTES_MAX} bytes`);
  return value;
}

/** Returns a hint if the value is `@FILE`, as in curl, and that file exists. */
export async function fileHint(
  platform: Platform,
  value: string | undefined,
): Promise<string | undefined> {
  if (value === undefined || !/^@./.test(value)) return undefined;
  const path = value.slice(1);
  // A value too long to be a path is not a file either.
  const bytes = await platform.files.sizeBytes(path).catch(() => undefined);
  if (bytes === undefined) return undefined;
  return `Stored the text ${JSON.stringify(value)}. To store the file's contents, use --file ${path}\n`;
}
