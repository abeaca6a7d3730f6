/** Reads a chain of restore points as one backup: newest first, and each key only from the newest point that has it. */
import { utf8Decode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { isDeletion } from "../../core/records/backup-entry.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { concatChunks } from "../../program/platform/read-at-most.ts";
import { startProgress } from "../../program/text/progress.ts";
import {
  BACKUP_VERSION,
  type Manifest,
  RecordsReader,
  type StoredEntry,
  storedEntries,
  type Totals,
} from "../cluster/backup-files.ts";
import type { Backup } from "../cluster/verify-backup.ts";
import type { Identities } from "../repository/part-codec.ts";
import type { Part, Point } from "../repository/point.ts";
import { DamagedObjectError, type Repository } from "../repository/repository.ts";
import { POINT_CATALOG, type PointCatalog } from "./point-writer.ts";
import { SeenKeys } from "./seen-keys.ts";

/** What opens the parts of a repository. */
export interface Opener {
  readonly repository: Repository;
  readonly identities: Identities | null;
}

export function readCatalog(
  { repository, identities }: Opener,
  point: Point,
): Promise<PointCatalog> {
  return repository.readPart(point, point.catalog, identities, (content) =>
    POINT_CATALOG.parse(JSON.parse(utf8Decode(content))),
  );
}

export function readEntries(opener: Opener, point: Point, part: Part): Promise<StoredEntry[]> {
  return opener.repository.readPart(point, part, opener.identities, storedEntries);
}

export class ChainBackup implements Backup {
  readonly manifest: Manifest;
  readonly tokens: Backup["tokens"];
  readonly subject: string;
  readonly #platform: Platform;
  readonly #opener: Opener;
  readonly #chain: readonly Point[];
  readonly #journal: string;
  #seen: SeenKeys | null = null;
  /** Of the merged records. Known after `check`. */
  #sizeBytes = 0;

  /** `chain` is newest first. `journal` is on this machine. @throws CliError, also without a matching identity. */
  static async open(
    platform: Platform,
    opener: Opener,
    chain: readonly Point[],
    journal: string,
  ): Promise<ChainBackup> {
    const newest = chain[0] as Point;
    const catalog = await readCatalog(opener, newest).catch((cause: unknown) =>
      explainDamage(opener, newest, cause),
    );
    return new ChainBackup(platform, opener, chain, catalog, journal);
  }

  constructor(
    platform: Platform,
    opener: Opener,
    chain: readonly Point[],
    { namespaces, tokens, gaps }: PointCatalog,
    journal: string,
  ) {
    const { id, cluster, startedAtMs, finishedAtMs } = chain[0] as Point;
    this.manifest = {
      gyre: "cluster backup",
      version: BACKUP_VERSION,
      cluster,
      startedAtMs,
      finishedAtMs,
      tokens: tokens.length,
      gaps: [...gaps],
      namespaces: namespaces.map((namespace) => ({ namespace, keys: 0, bytes: 0 })),
    };
    this.tokens = tokens;
    this.subject = id;
    this.#platform = platform;
    this.#opener = opener;
    this.#chain = chain;
    this.#journal = journal;
  }

  journalPath(): string {
    return this.#journal;
  }

  async check(...[{ isQuiet, isStopped }, visit]: Parameters<Backup["check"]>): Promise<Manifest> {
    const platform = this.#platform;
    if (this.#chain.length > 1) this.#seen = await SeenKeys.open(platform, `${this.#journal}.keys`);
    const parts = this.#chain.reduce((sum, point) => sum + point.parts.length, 0);
    const progress = startProgress(platform, "verify", parts, isQuiet);
    const totals = new Map<number, Totals>();
    let done = 0;
    let keys = 0;
    try {
      for await (const entries of this.#parts()) {
        if (isStopped())
          throw new CliError("Stopped while checking the backup. Nothing was changed");
        for (const { entry, valueBytes, bytes } of entries) {
          visit?.(entry);
          const { namespace } = entry;
          const sum = totals.get(namespace) ?? { keys: 0, bytes: 0 };
          totals.set(namespace, { keys: sum.keys + 1, bytes: sum.bytes + valueBytes });
          this.#sizeBytes += bytes.length;
        }
        keys += entries.length;
        progress.update(++done, counted(keys, "key"));
      }
    } finally {
      await progress.end(counted(keys, "key"));
    }
    const namespaces = this.manifest.namespaces.map((one) => ({
      ...one,
      ...totals.get(one.namespace.id),
    }));
    return { ...this.manifest, namespaces };
  }

  /** The same bytes each time, so that the offsets of a journal stay valid. REQUIRES: `check` has ended. */
  openRecords(): Promise<RecordsReader> {
    const parts = this.#parts();
    const read = async (): Promise<{ readonly value: Uint8Array | undefined }> => {
      const { value: entries } = await parts.next();
      return { value: entries && concatChunks(entries.map(({ bytes }) => bytes)) };
    };
    const cancel = async (): Promise<void> => void (await parts.return(undefined));
    return Promise.resolve(new RecordsReader(this.#sizeBytes, { read, cancel }));
  }

  async close(): Promise<void> {
    await this.#seen?.remove();
  }

  async *#parts(): AsyncGenerator<readonly StoredEntry[], undefined> {
    for (const [age, point] of this.#chain.entries()) {
      for (const part of point.parts) {
        const entries = await readEntries(this.#opener, point, part).catch((cause: unknown) =>
          explainDamage(this.#opener, point, cause),
        );
        if (point.parent !== null) this.#seen?.add(entries, age);
        yield entries.filter(
          ({ entry }) => !isDeletion(entry) && (this.#seen?.ageOf(entry) ?? age) === age,
        );
      }
    }
  }
}

async function explainDamage({ repository }: Opener, point: Point, cause: unknown): Promise<never> {
  if (!(cause instanceof DamagedObjectError)) throw cause;
  if (await repository.isDeleted(point)) {
    throw new CliError(
      `The restore point ${point.id} was deleted while it was read, as \`gyre prune\` and --keep do. Pause them, and choose another point`,
      { cause },
    );
  }
  throw new CliError(
    `The restore point is damaged: ${cause.message}. \`gyre verify\` names the points that this affects`,
    { cause },
  );
}
