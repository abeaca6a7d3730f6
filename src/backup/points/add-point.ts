/** Adds one restore point to a repository. */

import { counted } from "../../core/base/counted.ts";
import type { BackupPositions, MemberPositions } from "../../core/records/backup-entry.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import { isoTime } from "../../program/text/output.ts";
import { type Progress, startProgress } from "../../program/text/progress.ts";
import { type Namespace, withGaps } from "../cluster/backup-files.ts";
import type { Catalog, Session } from "../cluster/backup-session.ts";
import { CompleteReads, readPositions } from "../cluster/complete-reads.ts";
import { describeBeingRestored, wasBeingRestored } from "../cluster/whole-namespaces.ts";
import { findParent, type Past, refuseOtherCluster } from "../repository/find-parent.ts";
import {
  newPointId,
  PARTS_FOLDER,
  POINTS_FOLDER,
  type Point,
  REPOSITORY_FILE,
} from "../repository/point.ts";
import { type Repository, VANISHED_ADVICE } from "../repository/repository.ts";
import { isS3 } from "../repository/s3-address.ts";
import { type PointSource, takePoint } from "../repository/take-point.ts";
import { PointWriter } from "./point-writer.ts";

export interface PointOptions {
  readonly recipients: readonly string[];
  readonly allowsGaps: boolean;
  readonly isFull: boolean;
  /** `--new-repository`: this point is the first there, although the cluster may have been backed up before. */
  readonly beginsRepository: boolean;
}

export interface AddedPoint {
  readonly point: Point;
  /** Null for an increment. */
  readonly whyFull: string | null;
  readonly gaps: readonly string[];
  readonly isNewRepository: boolean;
}

/** @throws CliError. For a wrong repository or missing rights, before anything is written. */
export async function addPoint(
  session: Session,
  repository: Repository,
  options: PointOptions,
): Promise<AddedPoint> {
  const reads = new CompleteReads(session, options.allowsGaps, "run the command again");
  const { value: catalog } = await reads.catalog();
  await reads.tokens(catalog);
  const owner = await repository.cluster();
  refuseOtherCluster(repository, owner ?? catalog.clusterId, catalog.clusterId);
  const wanted = { ...options, cluster: catalog.clusterId };
  const past = await findParent(session.platform, repository, wanted);
  const isEmpty = past.idAfterMs === 0;
  const isNewRepository = isEmpty && owner === undefined;
  if (isNewRepository) repository.refuseIfVanished();
  if (options.beginsRepository) {
    if (!isEmpty) throw alreadyBegun(repository);
  } else if (isEmpty) refuseIfBackedUpBefore(repository, catalog);
  if (owner === undefined) await repository.mark(catalog.clusterId);
  const { name: place } = repository.store;
  if (!isS3(place))
    session.platform.ignoreInGit(place, [REPOSITORY_FILE, POINTS_FOLDER, PARTS_FOLDER]);
  const source = new ClusterSource(session, reads, repository, past, options);
  try {
    const { start, whyFull, positions, chainEntries } = await takePoint(source, past.parent);
    const last = await reads.catalog();
    const tokens = await reads.tokens(last.value);
    const { writer, namespaces, startedAtMs, ...begun } = source.begun;
    const gaps = withGaps(begun.gaps, [...last.gaps, ...tokens.gaps]);
    // One that was created meanwhile is left to the next point.
    const seen = last.value.namespaces.filter(isAmong(namespaces));
    // The point keeps their entries, because the next one builds on it, and holds only later changes.
    const partial = seen.filter((one) => wasBeingRestored(one, begun, last.value));
    await session.platform.stderr.write(partial.map(describeBeingRestored).join(""));
    const point = await writer.finish(
      { namespaces: seen.filter((one) => !partial.includes(one)), tokens: tokens.value, gaps },
      {
        startedAtMs,
        fullAtMs: begun.parent?.fullAtMs ?? startedAtMs,
        forced: start.forced,
        starts: start.starts,
        positions,
        chainEntries,
      },
      () => source.nowMs(),
    );
    return { point, whyFull, gaps, isNewRepository };
  } catch (error) {
    await source.discard();
    throw error;
  } finally {
    await source.progress.end("read");
  }
}

function isAmong(namespaces: readonly Namespace[]): (one: Pick<Namespace, "id">) => boolean {
  const ids = new Set(namespaces.map(({ id }) => id));
  return ({ id }) => ids.has(id);
}

/**
 * A single run cannot tell a vanished repository from a new one, but the cluster knows of earlier backups. The refusal
 * writes nothing, so every later run fails too. It is no usage error, because a schedule must outlast a missing disk.
 */
function refuseIfBackedUpBefore({ store }: Repository, { lastBackupMs }: Catalog): void {
  if (!lastBackupMs) return;
  throw new CliError(
    `No restore point was added, because ${store.name} holds none, although the cluster was backed up at ${isoTime(lastBackupMs)}. ` +
      `If that backup went here, the repository has vanished. ${VANISHED_ADVICE}`,
  );
}

/** A job that kept the flag would again succeed without its disk. */
function alreadyBegun({ store }: Repository): CliError {
  return usageError(
    `${store.name} already holds restore points. Nothing was changed. Leave out --new-repository, which is only for the first`,
  );
}

interface Begun {
  readonly writer: PointWriter;
  readonly parent: Point | null;
  readonly namespaces: Catalog["namespaces"];
  readonly restores: Catalog["restores"];
  readonly startedAtMs: number;
  gaps: readonly string[];
}

class ClusterSource implements PointSource {
  /** Set by `begin`. */
  begun!: Begun;
  readonly progress: Progress;
  readonly #session: Session;
  readonly #reads: CompleteReads;
  readonly #repository: Repository;
  readonly #past: Past;
  readonly #recipients: readonly string[];
  /** When the last positions were asked for, by the cluster's clock and by the monotonic one. */
  #asked = { wallMs: 0, monotonicMs: 0 };

  constructor(
    session: Session,
    reads: CompleteReads,
    repository: Repository,
    past: Past,
    { recipients }: PointOptions,
  ) {
    this.#session = session;
    this.#reads = reads;
    this.#repository = repository;
    this.#past = past;
    this.#recipients = recipients;
    this.progress = startProgress(session.platform, "backup", null, session.isQuiet);
  }

  /** Never early, so that no point holds a write from after its end. */
  nowMs(): number {
    const { wallMs, monotonicMs } = this.#asked;
    return Math.ceil(wallMs + this.#session.platform.clock.monotonicMs() - monotonicMs);
  }

  async positions(): Promise<BackupPositions> {
    const session = this.#session;
    const { clock } = session.platform;
    let own = { wallMs: 0, monotonicMs: 0 };
    const positions = await readPositions(session, () => {
      own = { wallMs: Math.floor(clock.wallMs()), monotonicMs: clock.monotonicMs() };
    });
    this.#asked = { ...own, wallMs: positions.fromMs };
    return positions;
  }

  /** Deletes the parts of the point that was begun, if any. */
  async discard(): Promise<void> {
    await (this.begun as Begun | undefined)?.writer.discard();
  }

  async begin(whyFull: string | null): Promise<void> {
    await this.discard();
    const { parent: newest, idAfterMs, inventory } = this.#past;
    const { value: catalog, gaps } = await this.#reads.catalog();
    const parent = whyFull === null && typeof newest !== "string" ? newest : null;
    const startedAtMs = this.#asked.wallMs;
    const id = newPointId(this.#session.platform, Math.max(startedAtMs, idAfterMs + 1));
    const writer = new PointWriter(this.#repository, {
      cluster: catalog.clusterId,
      id,
      generation: parent?.generation ?? id,
      parent: parent?.id ?? null,
      recipients: this.#recipients,
      ...(parent !== null && inventory !== undefined && { inventory }),
    });
    const { namespaces, restores } = catalog;
    this.begun = { writer, parent, namespaces, restores, startedAtMs, gaps };
  }

  async page(
    since: MemberPositions | null,
    cursor: string | null,
  ): ReturnType<PointSource["page"]> {
    const { begun } = this;
    if (this.#session.isStopped()) throw new CliError("Stopped. No restore point was added");
    const { value: page, gaps } = await this.#reads.page(begun.namespaces, cursor, since);
    const isKept = isAmong(begun.namespaces);
    const entries = page.entries.filter(({ entry }) => isKept({ id: entry.namespace }));
    await begun.writer.add(entries.map(({ bytes }) => bytes));
    begun.gaps = withGaps(begun.gaps, gaps);
    const share = since === null ? `${Math.floor(100 * page.progress)} %, ` : "";
    this.progress.update(0, share + counted(begun.writer.entries, "key"));
    return { ...page, entries: entries.length };
  }
}
