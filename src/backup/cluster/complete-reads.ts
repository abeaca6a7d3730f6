import {
  type BackupPositions,
  type MemberPositions,
  STARTING_OVER,
} from "../../core/records/backup-entry.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError, EXIT } from "../../program/platform/errors.ts";
import { jsonOf } from "../../program/remote/connection.ts";
import type { Namespace, StoredTokens } from "./backup-files.ts";
import { describeGap, describeUnreached, fetchPage, type Page } from "./backup-pages.ts";
import { BACKUP_PATH, type Catalog, type Session } from "./backup-session.ts";

/** A response, and what may be missing from it. */
interface Read<T> {
  readonly value: T;
  readonly gaps: readonly string[];
}

export class CompleteReads {
  readonly #session: Session;
  readonly #allowsGaps: boolean;
  readonly #advice: string;

  /** `advice` continues "When these nodes are back, ". */
  constructor(session: Session, allowsGaps: boolean, advice: string) {
    this.#session = session;
    this.#allowsGaps = allowsGaps;
    this.#advice = advice;
  }

  catalog(): Promise<Read<Catalog>> {
    return this.#complete(this.#session.catalog, (catalog) =>
      describeUnreached(catalog.unreached, catalog),
    );
  }

  /** Without `since`, a page of a full backup. */
  async page(
    namespaces: readonly Namespace[],
    cursor: string | null,
    since: MemberPositions | null = null,
  ): Promise<Read<Page>> {
    const read = await this.#complete(
      () => fetchPage(this.#session, cursor, since),
      ({ gaps }) => gaps.flatMap((gap) => describeGap(gap, namespaces)),
    );
    if (cursor !== null && read.value.cursor === STARTING_OVER.cursor && !this.#session.isQuiet)
      await this.#session.platform.stderr.write("starting over in ring order, to rule out gaps\n");
    return read;
  }

  /** A cluster without tokens has no admin token either, and needs none for a backup. */
  async tokens(catalog: Catalog): Promise<Read<StoredTokens>> {
    const session = this.#session;
    if (catalog.tokens === 0) return { value: [], gaps: [] };
    const { value, gaps } = await this.#complete(
      () => session.read(session.admin, `${BACKUP_PATH}/tokens`, jsonOf<Api<"BackupTokens">>),
      ({ unreached }) => describeUnreached(unreached, catalog),
    );
    return { value: value.tokens, gaps };
  }

  /** A node may only be restarting. @throws CliError that names the gaps. */
  async #complete<T>(
    read: () => Promise<T>,
    gapsOf: (value: T) => readonly string[],
  ): Promise<Read<T>> {
    const session = this.#session;
    const backoff = session.backoff();
    for (let attempt = 0; ; attempt++) {
      const value = await read();
      const gaps = gapsOf(value);
      if (gaps.length === 0 || this.#allowsGaps) return { value, gaps };
      if (attempt === 1 && !session.isQuiet)
        await session.platform.stderr.write(`waiting: ${gaps[0]}\n`, "warning");
      await session.useNextServer();
      if (!session.isStopped() && (await backoff.pause())) continue;
      throw new CliError(
        `The backup would be incomplete.\n${gaps.map((gap) => `  ${gap}\n`).join("")}` +
          `When these nodes are back, ${this.#advice}. To take what the other nodes hold, add --allow-gaps`,
        { exitCode: EXIT.notReached },
      );
    }
  }
}

/** For the cluster's metrics and status. The backup is good whatever happens here. */
export async function reportSuccess(
  session: Session,
  intervalMs: number | undefined,
): Promise<void> {
  try {
    await session.read(async () => session.client, `${BACKUP_PATH}/success`, jsonOf, {
      intervalMs,
    });
  } catch (error) {
    await session.platform.stderr.write(
      `warning: the cluster was not told of this backup: ${(error as Error).message}\n`,
    );
  }
}

/** `onAttempt` is called just before each request. */
export async function readPositions(
  session: Session,
  onAttempt?: () => void,
): Promise<BackupPositions> {
  const client = async (): Promise<Session["client"]> => {
    onAttempt?.();
    return session.client;
  };
  return await session.read(client, `${BACKUP_PATH}/positions`, jsonOf<BackupPositions>);
}
