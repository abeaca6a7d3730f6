/** Adds one restore point to a repository. */
import type { BackupPositions, MemberPositions } from "../../core/records/backup-entry.ts";
import { jsonOf } from "../kit/connection.ts";
import { CliError, usageError } from "../kit/errors.ts";
import { counted } from "../kit/output.ts";
import { type Progress, startProgress } from "../kit/progress.ts";
import { newPointId, type Point, timeOfId } from "../repository/point.ts";
import { type PointSource, readPoint } from "../repository/read-point.ts";
import { chainOf, type Repository } from "../repository/repository.ts";
import { type Namespace, withGaps } from "./backup-files.ts";
import { BACKUP_PATH, type Catalog, type Session } from "./backup-session.ts";
import { CompleteReads, lacksRoute } from "./complete-reads.ts";
import { PointWriter } from "./point-writer.ts";

export interface PointOptions {
  readonly recipients: readonly string[];
  readonly allowsGaps: boolean;
}

export interface AddedPoint {
  readonly point: Point;
  /** Null for an increment. */
  readonly whyFull: string | null;
  readonly gaps: readonly string[];
}

/** What the repository holds before the point. */
interface Past {
  /** The newest complete point, or why there is none to build on. */
  readonly parent: Point | string;
  /** Ids stay in order even if a clock has gone back. */
  readonly idAfterMs: number;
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
  const past = await findParent(repository, catalog.clusterId, options);
  if (owner === undefined) await repository.mark(catalog.clusterId);
  const source = new ClusterSource(session, reads, repository, past, options);
  try {
    const { start, whyFull, positions } = await readPoint(source, past.parent);
    const last = await reads.catalog();
    const tokens = await reads.tokens(last.value);
    const { writer, namespaces, startedAtMs, ...begun } = source.begun;
    const gaps = withGaps(begun.gaps, [...last.gaps, ...tokens.gaps]);
    const point = await writer.finish(
      // One that was created meanwhile is left to the next point.
      { namespaces: last.value.namespaces.filter(isAmong(namespaces)), tokens: tokens.value, gaps },
      {
        startedAtMs,
        fullAtMs: begun.parent?.fullAtMs ?? startedAtMs,
        forced: start?.forced ?? 0,
        starts: start?.starts ?? [],
        positions,
      },
      () => source.nowMs(),
    );
    return { point, whyFull, gaps };
  } finally {
    await source.progress.end("read");
  }
}

function isAmong(namespaces: readonly Namespace[]): (one: Pick<Namespace, "id">) => boolean {
  const ids = new Set(namespaces.map(({ id }) => id));
  return ({ id }) => ids.has(id);
}

function refuseOtherCluster({ store }: Repository, owner: string, cluster: string): void {
  if (owner === cluster) return;
  throw usageError(
    `${store.name} holds the restore points of the cluster ${owner}, and this is the cluster ${cluster}. ` +
      "Nothing was changed. Check --url, or give this cluster a place of its own",
  );
}

async function findParent(
  repository: Repository,
  cluster: string,
  { recipients }: PointOptions,
): Promise<Past> {
  let idAfterMs = 0;
  let fault: string | null = null;
  for (const generation of await repository.generations()) {
    for (const listed of await repository.pointsOf(generation)) {
      const { id, point } = listed;
      idAfterMs = Math.max(idAfterMs, timeOfId(id));
      fault ??= listed.fault;
      if (point === null) continue;
      refuseOtherCluster(repository, point.cluster, cluster);
      if (point.recipients.length > 0 && recipients.length === 0) {
        throw usageError(
          `${repository.store.name} is encrypted: give --encrypt-to ${point.recipients.join(",")}, or back up to another place`,
        );
      }
      if (fault !== null) return { parent: fault, idAfterMs };
      if (point.gaps > 0) continue;
      // One identity must open the whole chain.
      if (point.recipients.join() !== recipients.join()) {
        return { parent: "--encrypt-to has changed", idAfterMs };
      }
      const missing = await repository.missingPart(chainOf(listed));
      return { parent: missing === undefined ? point : `${missing} is missing`, idAfterMs };
    }
  }
  return { parent: fault ?? "there is no complete point yet", idAfterMs };
}

interface Begun {
  readonly writer: PointWriter;
  readonly parent: Point | null;
  readonly namespaces: Catalog["namespaces"];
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

  async positions(): Promise<BackupPositions | null> {
    const session = this.#session;
    const { clock } = session.platform;
    let own = { wallMs: 0, monotonicMs: 0 };
    const client = async () => {
      own = { wallMs: Math.floor(clock.wallMs()), monotonicMs: clock.monotonicMs() };
      return session.client;
    };
    const positions = await session
      .read(client, `${BACKUP_PATH}/positions`, jsonOf<BackupPositions>)
      .catch((error: unknown) => (lacksRoute(error) ? null : Promise.reject(error)));
    this.#asked = { ...own, wallMs: positions?.fromMs ?? own.wallMs };
    return positions;
  }

  async begin(whyFull: string | null): Promise<void> {
    const { parent: newest, idAfterMs } = this.#past;
    const { value: catalog, gaps } = await this.#reads.catalog();
    const parent = whyFull === null && typeof newest !== "string" ? newest : null;
    const startedAtMs = this.#asked.wallMs;
    const id = newPointId(this.#session.platform, Math.max(startedAtMs, idAfterMs + 1));
    const writer = new PointWriter(this.#repository, {
      ...{ cluster: catalog.clusterId, id, generation: parent?.generation ?? id },
      ...{ parent: parent?.id ?? null, recipients: this.#recipients },
    });
    this.begun = { writer, parent, namespaces: catalog.namespaces, startedAtMs, gaps };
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
