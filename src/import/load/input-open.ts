/** Decides from the command line what an import reads, and loads only the code for that. */

import { orNull } from "../../core/base/or-null.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { LiveOptions, StoreSource } from "../sources/source.ts";
import { badAddress, readClientCertificate, readSecret } from "../sources/source-secret.ts";
import { type Input, type InputFormat, STORE_FORMATS } from "./input.ts";
import { openFileInput } from "./input-file.ts";
import { storeInput } from "./input-store.ts";
import { hasTableName } from "./input-table.ts";

export interface InputFlags {
  readonly file: string;
  readonly format: "auto" | InputFormat | undefined;
  readonly encoding: string | undefined;
  readonly "key-column": string | undefined;
  readonly "value-column": string | undefined;
  readonly "whole-row": boolean | undefined;
  readonly "source-secret-file": string | undefined;
  readonly "source-cert-file": string | undefined;
  readonly "source-key-file": string | undefined;
  readonly "allow-stale": boolean | undefined;
  readonly "source-url": string | undefined;
  readonly "bulk-get": boolean | undefined;
  readonly resume: string | undefined;
}

const FORMATS_OF_FLAG: readonly (readonly [keyof InputFlags, ...InputFormat[]])[] = [
  ["key-column", "csv"],
  ["value-column", "csv"],
  ["whole-row", "csv"],
  ["source-secret-file", "redis", "workers-kv"],
  ["source-cert-file", "redis"],
  ["source-key-file", "redis"],
  ["allow-stale", "redis"],
  ["source-url", "workers-kv"],
  ["bulk-get", "workers-kv"],
];

/** @throws CliError */
export async function openInput(
  platform: Platform,
  flags: InputFlags,
  patience: Omit<LiveOptions, "secret">,
): Promise<Input> {
  const format = await formatOf(platform, flags);
  const expected = format ?? (hasTableName(flags.file) ? "csv" : null);
  for (const [flag, ...formats] of FORMATS_OF_FLAG) {
    if (flags[flag] !== undefined && (expected === null || !formats.includes(expected)))
      throw usageError(`Cannot use --${flag} here: it is for --format ${formats.join(" or ")}`);
  }
  if (flags.encoding !== undefined && STORE_FORMATS.some((store) => store === format))
    throw usageError("Cannot use --encoding here: it is for files of JSON or CSV");
  if (format === "redis" || format === "workers-kv") {
    const options = {
      ...patience,
      secret: await readSecret(platform, flags["source-secret-file"]),
    };
    const open =
      format === "redis"
        ? (await import("../sources/redis.ts")).openRedis
        : (await import("../sources/workers-kv.ts")).openWorkersKv;
    const source = await open(platform, flags.file, {
      ...options,
      apiUrl: flags["source-url"],
      isBulk: flags["bulk-get"] === true,
      clientCertificate: await readClientCertificate(
        platform,
        flags["source-cert-file"],
        flags["source-key-file"],
      ),
      allowsStale: flags["allow-stale"] === true,
    });
    return storeInput(platform, format, source);
  }
  if (format === "deno-kv")
    return storeInput(platform, format, await openDatabase(platform, flags));
  if (format === "unstorage") {
    const { openFolder } = await import("./input-folder.ts");
    const options = { isNamed: flags.format === format, resume: flags.resume };
    return storeInput(platform, format, await openFolder(platform, flags.file, options));
  }
  if (flags["whole-row"] === true && flags["value-column"] !== undefined)
    throw usageError("Cannot use --whole-row with --value-column: give one of them");
  if (flags.file !== "-" && (await platform.sources.inspect(flags.file)).kind === "folder")
    throw new CliError(`Cannot read ${flags.file}: it is a directory. Import its files one by one`);
  return await openFileInput(platform, flags.file, format, encodingOf(flags), {
    keyColumn: flags["key-column"],
    valueColumn: flags["value-column"],
    isWholeRow: flags["whole-row"],
  });
}

/** The standard name of the encoding, which has many labels. @throws CliError (usage) */
function encodingOf({ encoding = "utf-8" }: InputFlags): string {
  const decoder = orNull(() => new TextDecoder(encoding));
  if (decoder !== null) return decoder.encoding;
  throw usageError(
    `Cannot use --encoding ${JSON.stringify(encoding)}, want a name such as utf-8, utf-16le, utf-16be or windows-1252`,
  );
}

/** Null for a text file whose name and start decide. */
async function formatOf(
  platform: Platform,
  { file, format = "auto" }: InputFlags,
): Promise<InputFormat | null> {
  // An address must never be tried as a path: the error would repeat it, with its password.
  const scheme = /^\W*([a-z][\w+-]+):\/\//i.exec(file)?.[1]?.toLowerCase();
  if (scheme !== undefined) {
    const found = /^(?:redis|valkey)s?$/.test(scheme) ? "redis" : scheme;
    if (found !== "redis" && found !== "workers-kv")
      throw badAddress("redis://, rediss://, workers-kv:// or a local path");
    if (format !== "auto" && format !== found)
      throw usageError(`Cannot use --format ${format} with a ${scheme}:// address`);
    return found;
  }
  if (format !== "auto") return format;
  if (file === "-") return null;
  const { kind } = await platform.sources.inspect(file);
  return ({ folder: "unstorage", sqlite: "deno-kv", other: null } as const)[kind];
}

async function openDatabase(platform: Platform, { file }: InputFlags): Promise<StoreSource> {
  const { kind, realPath } = await platform.sources.inspect(file);
  if (kind !== "sqlite")
    throw new CliError(`Cannot read ${file}: there is no readable SQLite file at that path`);
  return await (await import("../sources/deno-kv.ts")).openDenoKv(platform, realPath);
}
