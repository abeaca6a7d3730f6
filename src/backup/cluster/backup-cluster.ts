/** `gyre backup --cluster DIR`: writes all namespaces, keys and access tokens to this machine. */

import { counted } from "../../core/base/counted.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { startProgress } from "../../program/text/progress.ts";
import { type Manifest, type Namespace, totalsOf } from "./backup-files.ts";
import { BackupOutput } from "./backup-output.ts";
import {
  type Catalog,
  CHECKPOINT_INTERVAL_MS,
  inSession,
  type Session,
  type SessionFlags,
} from "./backup-session.ts";
import { CompleteReads, reportSuccess } from "./complete-reads.ts";
import { describeBeingRestored, wasBeingRestored } from "./whole-namespaces.ts";

const PROGRESS_STEPS = 1000;
const RESUME = "run the command again, with --resume to keep what it has read if possible";

interface BackupFlags extends SessionFlags {
  readonly "allow-gaps"?: boolean | undefined;
  readonly resume?: boolean | undefined;
}

export async function backupCluster(
  platform: Platform,
  directory: string,
  flags: BackupFlags,
  intervalMs: number | undefined,
): Promise<Manifest> {
  return await inSession(platform, flags, "The backup is unfinished", async (session) => {
    const finished = await run(session, directory, flags);
    if (finished.gaps.length === 0) await reportSuccess(session, intervalMs);
    return finished;
  });
}

async function run(session: Session, directory: string, flags: BackupFlags): Promise<Manifest> {
  const allowsGaps = flags["allow-gaps"] === true;
  const reads = new CompleteReads(session, allowsGaps, RESUME);
  const first = await reads.catalog();
  // Fail now, and not after all the keys, if the caller may not read the tokens.
  await reads.tokens(first.value);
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
    await readPages(session, reads, output, first.value);
  } finally {
    await output.close();
  }
  const last = await reads.catalog();
  const tokens = await reads.tokens(last.value);
  output.addGaps([...last.gaps, ...tokens.gaps]);
  const manifest = await output.finish(last.value, tokens.value);
  await session.platform.stderr.write(describeLeftOut(manifest, output, first.value, last.value));
  return manifest;
}

/** "" if the backup holds every namespace that this run has seen. */
function describeLeftOut(
  { namespaces }: Manifest,
  { state }: BackupOutput,
  first: Catalog,
  last: Catalog,
): string {
  const lacks = (all: readonly Namespace[], { id }: Namespace) => !all.some((one) => one.id === id);
  const held = namespaces.map(({ namespace }) => namespace);
  const line =
    (what: string) =>
    ({ name }: Namespace) =>
      `left out the namespace ${name}, which was ${what} after the backup began\n`;
  return [
    ...first.namespaces.filter((one) => lacks(last.namespaces, one)).map(line("deleted")),
    ...last.namespaces
      .filter((one) => lacks(held, one))
      .map((one) =>
        wasBeingRestored(one, state, last) ? describeBeingRestored(one) : line("created")(one),
      ),
  ].join("");
}

async function readPages(
  session: Session,
  reads: CompleteReads,
  output: BackupOutput,
  { namespaces }: Catalog,
): Promise<void> {
  const { platform } = session;
  const { state } = output;
  const progress = startProgress(platform, "backup", PROGRESS_STEPS, session.isQuiet);
  const keys = () => counted(totalsOf(Object.values(state.totals)).keys, "key");
  let checkpointMs = platform.clock.monotonicMs() + CHECKPOINT_INTERVAL_MS;
  try {
    while (!state.isRead) {
      if (session.isStopped()) throw new CliError(`Stopped after ${keys()}; ${RESUME}`);
      const { value: page, gaps } = await reads.page(namespaces, state.cursor);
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
