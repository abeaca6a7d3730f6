/** Decides whether a folder is one of unstorage. Any other would be imported with one key per file. */
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { terminalName } from "../../program/text/output.ts";
import { parseItem } from "../formats/bulk-item.ts";
import { readItems } from "../formats/bulk-read.ts";
import { readUtf8 } from "../formats/bulk-source.ts";
import { foreignStoreIn } from "../sources/foreign-folders.ts";
import type { StoreSource } from "../sources/source.ts";
import { findFiles, openUnstorage } from "../sources/unstorage.ts";

/** Marks of a project, a home folder, Deno KV, and Gyre's data and backups, whose files are hardly meant as keys. */
const NOT_UNSTORAGE =
  /^(?:\.git|\.env|\.ssh|node_modules|kv\.sqlite3|(?:package|identity|dev|manifest|cluster)\.json)$/;
const JSON_NAME = /\.(?:ndjson|jsonl|json)(?:\.gz)?$/i;
const RECORDS_NAME = /\.(?:ndjson|jsonl|csv|tsv)(?:\.(?:gz|zst|xz|bz2|zip))?$/i;
/** How many files are opened to look for items: this many with a name of JSON, and as many others. */
const SAMPLE_FILES = 20;
const AS_KEYS = "To import every file in it as a key, add --format unstorage";

/** `isNamed`: the user gave --format unstorage. @throws CliError */
export async function openFolder(
  platform: Platform,
  folder: string,
  { isNamed, resume }: { readonly isNamed: boolean; readonly resume: string | undefined },
): Promise<StoreSource> {
  const { sources } = platform;
  const mark = (await sources.listFolder(folder)).find(({ name }) => NOT_UNSTORAGE.test(name));
  if (mark !== undefined && !isNamed) {
    throw new CliError(
      `Cannot read ${folder}: it is a directory with ${mark.name}, unlike one of unstorage. ${AS_KEYS}`,
    );
  }
  const { realPath } = await sources.inspect(folder);
  const journal = resume === undefined ? "" : (await sources.inspect(resume)).realPath;
  if (["/", "\\"].some((separator) => journal.startsWith(realPath + separator)))
    throw usageError(
      `Cannot use --resume ${resume}: the journal must be outside the folder that is imported`,
    );
  const files = await findFiles(platform, realPath);
  const paths = files.filter(({ kind }) => kind === "file").map(({ path }) => path);
  const foreign = isNamed ? null : foreignStoreIn(realPath, paths);
  if (foreign !== null)
    throw new CliError(`Cannot read ${folder}: ${terminalName(foreign)}.\n${AS_KEYS}`);
  const part = isNamed ? undefined : await findExport(platform, realPath, paths);
  if (part !== undefined) {
    const example = `gyre import ${shellWord(`${folder.replace(/\/+$/, "")}/${part}`)}`;
    throw new CliError(
      `Cannot read ${folder}: it is a directory of files with many items each, unlike one of unstorage. ` +
        `Import them one by one, as in: ${terminalName(example)}\n${AS_KEYS}`,
    );
  }
  return openUnstorage(platform, realPath, files);
}

/** One of the files, if the folder looks like an export in several parts. */
async function findExport(
  platform: Platform,
  root: string,
  paths: readonly string[],
): Promise<string | undefined> {
  const named = paths.filter((path) => RECORDS_NAME.test(path));
  if (2 * named.length > paths.length) return named[0];
  for (const isJson of [true, false]) {
    const sample = paths.filter((path) => JSON_NAME.test(path) === isJson).slice(0, SAMPLE_FILES);
    for (const path of sample) {
      if (await holdsItems(platform, `${root}/${path}`, isJson)) return path;
    }
  }
  return undefined;
}

/** A value of unstorage may happen to be one item or an array of them. Without a name of JSON, it takes two lines. */
async function holdsItems({ files }: Platform, path: string, isJson: boolean): Promise<boolean> {
  const opened = await files.openRead(path).catch(() => null);
  // The import reports a file that cannot be read, with its key.
  if (opened === null) return false;
  const chunks = opened.stream[Symbol.asyncIterator]();
  try {
    for await (const raw of readItems(readUtf8(chunks), null, () => undefined)) {
      if (parseItem(raw).status !== "item") return false;
      if (isJson || (raw.isLine && raw.index > 0)) return true;
    }
    return false;
  } catch {
    return false;
  } finally {
    // The reader leaves the file open if it refuses its first bytes.
    await chunks.return?.().catch(() => undefined);
  }
}
