/**
 * The journal of an import from a store. A store's keys change and have no fixed order, so it records keys instead of
 * positions. The file holds JSON lines: the header
 * `{"gyre":"import journal","version":3,"cluster":ID,"namespace":NAME,"namespaceId":1,"source":NAME}`, then
 * `{"keys":["ca978112ca1bbdcafac231b3"]}` per acknowledged batch. That is the start of the SHA-256 of the key `a`: keys
 * may be secrets, as session ids are. It is trusted only when named with --resume, like the journal of a file.
 */
import * as z from "zod";
import { utf8Encode } from "../../core/base/bytes.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type BulkTarget, differenceOf } from "../../program/remote/bulk-target.ts";
import { terminalName } from "../../program/text/output.ts";
import { type ImportJournal, NO_JOURNAL } from "./import-journal.ts";
import { expectJournal, foreignJournal, JournalFile, unreadableJournal } from "./journal-file.ts";

const HEADER = z.object({
  version: z.literal([2, 3]),
  cluster: z.string(),
  namespace: z.string(),
  namespaceId: z.int(),
  source: z.string().default("a file"),
});
const BATCH = z.strictObject({ keys: z.array(z.string()) });
const DIGEST_DIGITS = 24;

export interface KeyJournal extends ImportJournal {
  /** True if the journal is trusted and has the key. */
  skips(key: string): boolean;
}

/** @throws CliError unless the file is the journal of an import from this source into this namespace. */
export async function openKeyJournal(
  platform: Platform,
  path: string,
  owner: BulkTarget & { readonly source: string },
  isTrusted: boolean,
): Promise<KeyJournal> {
  const known = new DigestSet();
  let keepBytes = 0;
  for await (const line of wholeLines(platform, path)) {
    try {
      if (keepBytes === 0) checkOwner(path, HEADER.parse(JSON.parse(line)), owner);
      else for (const digest of BATCH.parse(JSON.parse(line)).keys) known.add(digest);
    } catch (error) {
      throw unreadableJournal(path, error);
    }
    keepBytes += utf8Encode(line).length + 1;
  }
  const header = { version: 3, ...owner };
  const file = new JournalFile(platform, path, {
    header,
    keepBytes,
    isNamed: isTrusted,
    isKept: keepBytes > 0,
  });
  const digestOf = (key: Uint8Array): string => {
    const sum = platform.sha256();
    sum.update(key);
    return sum.hex().slice(0, DIGEST_DIGITS);
  };
  const { size } = known;
  return {
    ...NO_JOURNAL,
    acknowledgedBefore: isTrusted ? size : 0,
    reached: isTrusted ? 0 : size,
    get isKept() {
      return file.isKept;
    },
    skips: (key) =>
      isTrusted && size > 0 && key.isWellFormed() && known.has(digestOf(utf8Encode(key))),
    mayBeStored: ({ text }) => size > 0 && known.has(digestOf(text)),
    record: (items) => {
      const keys = items.map(({ text }) => digestOf(text)).filter((digest) => !known.has(digest));
      return file.append(keys.length === 0 ? [] : [{ keys }]);
    },
    close: () => file.close(),
    remove: () => file.remove(),
  };
}

function checkOwner(
  path: string,
  header: z.infer<typeof HEADER>,
  owner: BulkTarget & { readonly source: string },
): void {
  const difference = differenceOf(header, owner);
  if (difference !== null) throw foreignJournal(path, `into ${difference}`);
  if (header.source !== owner.source)
    throw foreignJournal(path, `from ${terminalName(header.source)}`);
}

/** Streams the file, which may be longer than a string can be. Leaves out a last line that a crash has torn. */
async function* wholeLines({ files }: Platform, path: string): AsyncGenerator<string, void, void> {
  if ((await files.sizeBytes(path)) === undefined) return;
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  let rest: string | undefined;
  for await (const chunk of (await files.openRead(path)).stream) {
    const text = decoder.decode(chunk, { stream: true });
    if (rest === undefined) expectJournal(path, text);
    const lines: string[] = `${rest ?? ""}${text}`.split("\n");
    rest = lines.pop();
    yield* lines;
  }
}

/** Split by the first two digits, because a Set of V8 holds at most 2^24 entries. */
class DigestSet {
  readonly #parts = new Map<string, Set<string>>();

  get size(): number {
    return [...this.#parts.values()].reduce((sum, part) => sum + part.size, 0);
  }

  add(digest: string): void {
    this.#parts.getOrInsertComputed(digest.slice(0, 2), () => new Set()).add(digest);
  }

  has(digest: string): boolean {
    return this.#parts.get(digest.slice(0, 2))?.has(digest) === true;
  }
}
