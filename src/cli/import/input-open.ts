/** Decides from the command line what an import reads, and loads only the code for that. */
import { CliError, usageError } from "../kit/errors.ts";
import type { Platform } from "../kit/platform.ts";
import type { LiveOptions, StoreSource } from "../sources/source.ts";
import { badAddress, readSecret } from "../sources/source-secret.ts";
import { FILE_FORMATS, type Input, type InputFormat, STORE_FORMATS } from "./input.ts";
import { openFileInput } from "./input-file.ts";
import { storeInput } from "./input-store.ts";

export const INPUT_ARGS = {
  file: {
    type: "positional",
    required: true,
    description: "a file, a folder, a redis:// or workers-kv:// address, or - for stdin",
  },
  format: {
    type: "enum",
    options: ["auto", ...FILE_FORMATS, ...STORE_FORMATS] as ("auto" | InputFormat)[],
    description: "auto detects all but json-map and csv (default: auto)",
  },
  "key-column": {
    type: "string",
    valueHint: "NAME",
    description: "CSV: the column of the keys (default: key)",
  },
  "value-column": {
    type: "string",
    valueHint: "NAME",
    description: "CSV: the column of the values (default: value)",
  },
  "source-secret-file": {
    type: "string",
    valueHint: "FILE",
    description:
      "File with the source's password or API token (GYRE_SOURCE_SECRET holds it itself)",
  },
  "source-url": {
    type: "string",
    valueHint: "URL",
    description: "Workers KV: the API's base URL (default: Cloudflare's)",
  },
  "bulk-get": {
    type: "boolean",
    description: "Workers KV: read 100 text values per request; may drop a leading byte order mark",
  },
} as const;

export interface InputFlags {
  readonly file: string;
  readonly format?: "auto" | InputFormat | undefined;
  readonly resume?: string | undefined;
  readonly "key-column"?: string | undefined;
  readonly "value-column"?: string | undefined;
  readonly "source-secret-file"?: string | undefined;
  readonly "source-url"?: string | undefined;
  readonly "bulk-get"?: boolean | undefined;
}

const FORMATS_OF_FLAG: readonly (readonly [keyof InputFlags, ...InputFormat[]])[] = [
  ["key-column", "csv"],
  ["value-column", "csv"],
  ["source-secret-file", "redis", "workers-kv"],
  ["source-url", "workers-kv"],
  ["bulk-get", "workers-kv"],
];
/** Marks of a project, a home folder, Deno KV, and Gyre's data and backups, whose files are hardly meant as keys. */
const NOT_UNSTORAGE =
  /^(?:\.git|\.env|\.ssh|node_modules|kv\.sqlite3|(?:package|identity|dev|manifest|cluster)\.json)$/;

/** @throws CliError */
export async function openInput(
  platform: Platform,
  flags: InputFlags,
  patience: Omit<LiveOptions, "secret">,
): Promise<Input> {
  const format = await formatOf(platform, flags);
  for (const [flag, ...formats] of FORMATS_OF_FLAG) {
    if (flags[flag] !== undefined && (format === null || !formats.includes(format)))
      throw usageError(`Cannot use --${flag} here: it is for --format ${formats.join(" or ")}`);
  }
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
    });
    return storeInput(platform, format, source);
  }
  if (format === "deno-kv")
    return storeInput(platform, format, await openDatabase(platform, flags));
  if (format === "unstorage")
    return storeInput(platform, format, await openFolder(platform, flags));
  return await openFileInput(platform, flags.file, format, {
    keyColumn: flags["key-column"],
    valueColumn: flags["value-column"],
  });
}

/** Null for a text file whose start decides. */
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

async function openFolder(
  platform: Platform,
  { file, format, resume }: InputFlags,
): Promise<StoreSource> {
  const { sources } = platform;
  const mark = (await sources.listFolder(file)).find(({ name }) => NOT_UNSTORAGE.test(name));
  if (mark !== undefined && format !== "unstorage") {
    throw new CliError(
      `Cannot read ${file}: it is a directory with ${mark.name}, unlike one of unstorage. To import every file in it as a key, add --format unstorage`,
    );
  }
  const { realPath } = await sources.inspect(file);
  const journal = resume === undefined ? "" : (await sources.inspect(resume)).realPath;
  if (["/", "\\"].some((separator) => journal.startsWith(realPath + separator)))
    throw usageError(
      `Cannot use --resume ${resume}: the journal must be outside the folder that is imported`,
    );
  return await (await import("../sources/unstorage.ts")).openUnstorage(platform, realPath);
}
