/** The reader of SQLite's pages. It may find anything in a damaged file, but only with bounded work. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { columnsOf } from "../../../../src/storage/read-ahead/b-tree-page.ts";
import { PageReader } from "../../../../src/storage/read-ahead/page-reader.ts";
import { PAGE_BYTES } from "../../../../src/storage/tables/schema.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";
import { pagedDatabase, pagesIn } from "../../../support/paged-database.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import type { Bytes, Target } from "../target.ts";

const directory = temporaryDirectory();
const path = join(directory.path, "gyre.db");
const { bytes, names, roots } = pagedDatabase(await systemDriver(), path, new SeededRandom(1), 60);
directory.remove();
const PAGES = bytes.length / PAGE_BYTES;
const TREES = [roots.record, roots.record_place, roots.large_body];
const ENOUGH_VISITS = 300;

/** Makes torn and misplaced pages, cycles, and wrong headers and cells. */
function damage(input: Bytes, random: SeededRandom): void {
  const anyPage = (): number =>
    random.chance(0.3) ? random.pick(TREES) : random.integer(1, PAGES);
  const at = (anyPage() - 1) * PAGE_BYTES;
  const cell = input.readUInt16BE(at + 12 + 2 * random.below(3)) % (PAGE_BYTES - 16);
  const kind = random.below(3);
  if (kind === 0) {
    const from = (anyPage() - 1) * PAGE_BYTES;
    bytes.copy(input, at, from, from + random.pick([512, PAGE_BYTES]));
  } else if (kind === 1) input.writeUInt32BE(anyPage(), at + random.pick([0, 8, cell]));
  else
    input.set(random.bytes(random.integer(1, 3)), at + random.pick([0, cell]) + random.below(12));
}

async function isReadable(input: Bytes, random: SeededRandom, visitsMax: number): Promise<boolean> {
  let pages = 0;
  const source = pagesIn(input, (count) => {
    pages += count;
    assert(pages <= visitsMax, "it read too many pages");
  });
  const reader = new PageReader(source, visitsMax);
  const { position, namespace, keyBytes } = random.pick(names);
  const limit = random.pick([1, 10, 100]);
  try {
    const row = await reader.find(roots.record, [namespace, keyBytes]);
    if (row.entry !== null)
      await reader.find(roots.large_body, columnsOf(row.entry, 6).slice(3, 4));
    await reader.siblings(row, random.chance(0.5));
    await reader.find(roots.record_place, [position, namespace, keyBytes]);
    const range = {
      start: [namespace, keyBytes],
      end: random.pick([null, [namespace + 1]]),
      reverse: random.chance(0.5),
    };
    assert((await reader.scan(roots.record, range, limit)).length <= limit);
    return true;
  } catch (error) {
    if (error instanceof FormatError) return false;
    throw error;
  }
}

export const sqlitePages: Target = {
  samples: [bytes],
  words: ["\x02", "\x05", "\x0a", "\x0d", "\0\0\0\x03", "\xff".repeat(9)],
  mutateStructure: (random) => {
    const input = Buffer.from(bytes);
    for (let left = random.pick([1, 3, 20]); left > 0; left--) damage(input, random);
    return input;
  },
  check: async (input, random) => {
    await isReadable(input, random, random.below(30));
    return await isReadable(input, random, ENOUGH_VISITS);
  },
};
