/** `gyre backup --cluster DIR`: writes all namespaces, keys and access tokens to this machine. */
import type { Api } from "../../http/openapi/api.ts";
import { jsonOf } from "../kit/connection.ts";
import { CliError, EXIT, type ExitCode } from "../kit/errors.ts";
import { counted, printJson } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { startProgress } from "../kit/progress.ts";
import { type Manifest, type Namespace, type StoredTokens, totalsOf } from "./backup-files.ts";
import { BackupOutput } from "./backup-output.ts";
import { describeGap, describeUnreached, fetchPage } from "./backup-pages.ts";
import {
  BACKUP_PATH,
  type Catalog,
  CHECKPOINT_INTERVAL_MS,
  inSession,
  type Session,
  type SessionFlags,
} from "./backup-session.ts";
import { describeBackup, summaryOf } from "./verify-backup.ts";

const PROGRESS_STEPS = 1000;
const RESUME = "run the command again, with --resume to keep what it has read";

interface BackupFlags extends SessionFlags {
  readonly "allow-gaps"?: boolean | undefined;
  readonly resume?: boolean | undefined;
}

/** A response, and what may be missing from it. */
interface Read<T> {
  readonly value: T;
  readonly gaps: readonly string[];
}

export async function backupCluster(
  platform: Platform,
  directory: string,
  flags: BackupFlags,
): Promise<ExitCode> {
  const manifest = await inSession(platform, flags, "The backup is unfinished", (session) =>
    run(session, directory, flags),
  );
  if (flags.json === true) await printJson(platform, summaryOf(directory, manifest));
  else await platform.stdout.write(describeBackup(directory, manifest));
  return EXIT.done;
}

async function run(session: Session, directory: string, flags: BackupFlags): Promise<Manifest> {
  const allowsGaps = flags["allow-gaps"] === true;
  const readCatalog = () =>
    complete(session, allowsGaps, session.catalog, ({ unreached }) => describeUnreached(unreached));
  const first = await readCatalog();
  // Fail now, and not after all the keys, if the caller may not read the tokens.
  await readTokens(session, first.value, allowsGaps);
  const output = await BackupOutput.open(
    session.platform,
    directory,
    first.value,
    flags.resume === true,
  );
  try {
    if (!allowsGaps && output.state.gaps.length > 0) {
      throw new CliError(
        `${directory} was begun with --allow-gaps and has gaps: give that flag again, or start over`,
      );
    }
    output.addGaps(first.gaps);
    await readPages(session, output, first.value, allowsGaps);
  } finally {
    await output.close();
  }
  const last = await readCatalog();
  const tokens = await readTokens(session, last.value, allowsGaps);
  output.addGaps([...last.gaps, ...tokens.gaps]);
  const manifest = await output.finish(last.value, tokens.value);
  await session.platform.stderr.write(describeLeftOut(manifest, first.value, last.value));
  return manifest;
}

/** "" if the backup holds every namespace that this run has seen. */
function describeLeftOut({ namespaces }: Manifest, first: Catalog, last: Catalog): string {
  const lacks = (all: readonly Namespace[], { id }: Namespace) => !all.some((one) => one.id === id);
  const held = namespaces.map(({ namespace }) => namespace);
  const line =
    (what: string) =>
    ({ name }: Namespace) =>
      `left out the namespace ${name}, which was ${what} after the backup began\n`;
  return [
    ...first.namespaces.filter((one) => lacks(last.namespaces, one)).map(line("deleted")),
    ...last.namespaces.filter((one) => lacks(held, one)).map(line("created")),
  ].join("");
}

async function readPages(
  session: Session,
  output: BackupOutput,
  { namespaces }: Catalog,
  allowsGaps: boolean,
): Promise<void> {
  const { platform } = session;
  const { state } = output;
  const progress = startProgress(platform, "backup", PROGRESS_STEPS, session.isQuiet);
  const keys = () => counted(totalsOf(Object.values(state.totals)).keys, "key");
  let checkpointMs = platform.clock.monotonicMs() + CHECKPOINT_INTERVAL_MS;
  try {
    while (!state.isRead) {
      if (session.isStopped()) throw new CliError(`Stopped after ${keys()}; ${RESUME}`);
      const { value: page, gaps } = await complete(
        session,
        allowsGaps,
        () => fetchPage(session, state.cursor),
        (read) => read.gaps.flatMap((gap) => describeGap(gap, namespaces)),
      );
      await output.add(page, gaps);
      progress.update(page.progress * PROGRESS_STEPS, keys());
      if (platform.clock.monotonicMs() < checkpointMs) continue;
      await output.checkpoint();
      checkpointMs = platform.clock.monotonicMs() + CHECKPOINT_INTERVAL_MS;
    }
  } catch (error) {
    // On a full disk this fails too, and the previous checkpoint stays valid.
    await output.checkpoint().catch(() => undefined);
    throw error;
  } finally {
    await progress.end(keys());
  }
  await output.checkpoint();
}

/** Reads until nothing may be missing, since a node may only be restarting. @throws CliError that names the gaps. */
async function complete<T>(
  session: Session,
  allowsGaps: boolean,
  read: () => Promise<T>,
  gapsOf: (value: T) => readonly string[],
): Promise<Read<T>> {
  const backoff = session.backoff();
  for (let attempt = 0; ; attempt++) {
    const value = await read();
    const gaps = gapsOf(value);
    if (gaps.length === 0 || allowsGaps) return { value, gaps };
    if (attempt === 1 && !session.isQuiet)
      await session.platform.stderr.write(`waiting: ${gaps[0]}\n`);
    await session.useNextServer();
    if (!session.isStopped() && (await backoff.pause())) continue;
    throw new CliError(
      `The backup would be incomplete.\n${gaps.map((gap) => `  ${gap}\n`).join("")}` +
        `When these nodes are back, ${RESUME}. To take what the other nodes hold, add --allow-gaps`,
      { exitCode: EXIT.notReached },
    );
  }
}

/** A cluster without tokens has no admin token either, and needs none for a backup. */
async function readTokens(
  session: Session,
  catalog: Catalog,
  allowsGaps: boolean,
): Promise<Read<StoredTokens>> {
  if (catalog.tokens === 0) return { value: [], gaps: [] };
  const { value, gaps } = await complete(
    session,
    allowsGaps,
    () => session.read(session.admin, `${BACKUP_PATH}/tokens`, jsonOf<Api<"BackupTokens">>),
    ({ unreached }) => describeUnreached(unreached),
  );
  return { value: value.tokens, gaps };
}
