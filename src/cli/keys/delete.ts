import type { GyreClient } from "../../client/client.ts";
import type { ConsistencyName } from "../../client/contract/types.ts";
import { deleteKeys, retryOn, withRetry } from "../../client/operations/deletion.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { boundedPagesOf } from "../../program/remote/bounded-pages.ts";
import { findTargetAndLimit } from "../../program/remote/bulk-target.ts";
import { connect, namespaceOf, timeOf, timeoutMsOf } from "../../program/remote/connection.ts";
import { guardAndPace, type PacedGuard } from "../../program/remote/target-guard.ts";
import { printJson } from "../../program/text/output.ts";
import { booleanFlag, type ParsedArgs, valueFlag, variadicOperand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { PARTIAL_PREFIX_ARG, refusePartialPrefix } from "../kit/partial-prefix.ts";
import { withSession } from "../kit/session.ts";
import { isIndeterminate, siblingsNote, WRITE_ARGS, type WriteFlags, write } from "./write.ts";

const DELETES_PER_BATCH = 1000;
const BATCH_TIMEOUT_MS = 60_000;
/** A rate limit that makes the deletes take this long is mentioned. */
const NOTED_SECONDS_MIN = 5;
/** Flags that apply only to a single key. */
const ONE_KEY_FLAGS = ["w", "context", "if-match", "if-none-match", "idempotency-key"] as const;

const ARGS = {
  key: variadicOperand("the keys, such as cart:7"),
  prefix: {
    ...valueFlag("TEXT", "Delete all keys with this prefix, which ends with a separator"),
    ifEmpty: "For all keys of the namespace, use --all",
  },
  ...PARTIAL_PREFIX_ARG,
  all: booleanFlag("Delete all keys of the namespace"),
  yes: booleanFlag("Do not ask for confirmation"),
  ...WRITE_ARGS,
} as const;

type DeleteFlags = ParsedArgs<typeof ARGS>;

export const deleteCommand = makeCommand({
  name: "delete",
  description: "Delete keys by name, or all keys with a prefix",
  args: ARGS,
  examples: [
    "gyre delete greeting",
    "gyre delete cart:7 cart:8 cart:9",
    "gyre delete --prefix tmp/ --yes",
  ],
  run: async (args, platform) => {
    const client = await connect(platform, args);
    const prefix = prefixOf(args);
    if (prefix !== undefined || args.key.length > 1)
      return await deleteMany(platform, client, args, prefix);
    const [key] = args.key;
    if (key === undefined)
      throw usageError("Missing KEY: the key to delete, or --prefix TEXT, or --all");
    const result = await write(platform, client, args, (session, options) =>
      session.delete(key, options),
    );
    if (args.json === true) await printJson(platform, { key, ...result });
    else if (result.siblings > 0) await platform.stderr.write(siblingsNote(result.siblings));
    return EXIT.done;
  },
});

/** Deletes the keys with `prefix`, or without one the keys that the command line names. */
async function deleteMany(
  platform: Platform,
  client: GyreClient,
  flags: DeleteFlags,
  prefix: string | undefined,
): Promise<ExitCode> {
  refuseOneKeyFlags(flags, prefix === undefined ? "several keys" : "--prefix or --all");
  const found = await findTargetAndLimit(client, namespaceOf(platform, flags));
  const job: Job = {
    namespace: found.target.namespace,
    guard: guardAndPace(platform, client, found, "No further keys were deleted"),
    retry: retryOn(timeOf(platform.clock)),
    consistency: flags.consistency,
    batchTimeoutMs: timeoutMsOf(flags) ?? BATCH_TIMEOUT_MS,
    isConfirmed: flags.yes === true,
  };
  const { deleted, failed } = await withSession(
    platform,
    client,
    flags.session,
    async (session) => {
      const pages =
        prefix === undefined
          ? [[...new Set(flags.key)]]
          : await pagesToDelete(platform, job, prefix, () => listPrefix(session, job, prefix));
      return await deletePages(platform, session, job, pages);
    },
  );
  if (flags.json === true) await printJson(platform, { deleted, failed });
  else await platform.stderr.write(summary(deleted, failed));
  return failed === 0 ? EXIT.done : EXIT.failed;
}

function summary(deleted: number, failed: number): string {
  const all = deleted + failed;
  return all === 0 ? "no such keys\n" : `deleted ${deleted} of ${counted(all, "key")}\n`;
}

/** Returns the empty prefix for --all, and undefined for named keys. */
function prefixOf(flags: DeleteFlags): string | undefined {
  const { key, prefix } = flags;
  const all = flags.all === true;
  if ([key.length > 0, prefix !== undefined, all].filter(Boolean).length > 1)
    throw usageError("Give one of KEY, --prefix TEXT and --all, not several");
  refusePartialPrefix(flags);
  return all ? "" : prefix;
}

/** Ignoring a condition would delete the keys that it was meant to protect. */
function refuseOneKeyFlags(flags: WriteFlags, form: string): void {
  const given = ONE_KEY_FLAGS.find((flag) => flags[flag] !== undefined);
  if (given !== undefined) {
    throw usageError(`Cannot use --${given} with ${form}: it applies to a single KEY`);
  }
}

interface Job {
  readonly namespace: string;
  /** The user has confirmed the keys of one namespace, not those of a successor with the same name. */
  readonly guard: PacedGuard;
  readonly retry: ReturnType<typeof retryOn>;
  readonly consistency: ConsistencyName | undefined;
  readonly batchTimeoutMs: number;
  readonly isConfirmed: boolean;
}

type Pages = AsyncIterable<string[]> | string[][];

async function* listPrefix(
  client: GyreClient,
  { guard, retry, consistency }: Job,
  prefix: string,
): AsyncGenerator<string[], void, void> {
  // A key whose policy shows a tombstone may still have a value beside it.
  const range = { prefix, consistency, conflict: "siblings", limit: 1000 } as const;
  const pages = boundedPagesOf(range, (page) =>
    withRetry(retry, () => guard.pace.turn(1).then(() => client.listPage(page))),
  );
  for await (const { keys } of pages) yield keys.map(({ name }) => name);
  await guard.confirm();
}

async function deletePages(
  platform: Platform,
  client: GyreClient,
  { guard, retry, consistency, batchTimeoutMs }: Job,
  pages: Pages,
): Promise<{ readonly deleted: number; readonly failed: number }> {
  const { pace } = guard;
  const counts = { deleted: 0, failed: 0 };
  for await (const keys of pages) {
    // The refusal of a retry says nothing about an earlier attempt.
    const uncertain = new Set<string>();
    await deleteKeys(keys, {
      pace,
      retry,
      batchKeys: DELETES_PER_BATCH,
      send: async (operations) => {
        await guard.confirm();
        const results = await client
          .batch(operations, {
            consistency,
            timeoutMs: batchTimeoutMs,
          })
          .catch((error: unknown) => {
            if (isIndeterminate(error)) for (const { key } of operations) uncertain.add(key);
            throw error;
          });
        for (const [index, { key }] of operations.entries())
          if (results[index]?.error?.["indeterminate"] === true) uncertain.add(key);
        await guard.confirm();
        return results;
      },
      onDeleted: ({ length }) => {
        counts.deleted += length;
      },
      onFailed: (key, { status, error }) => {
        counts.failed += 1;
        const reason = String(error?.["detail"] ?? status);
        const note = uncertain.has(key) ? " (an attempt may have deleted it, or still may)" : "";
        return platform.stderr.write(`not deleted: ${JSON.stringify(key)}: ${reason}${note}\n`);
      },
    });
  }
  return counts;
}

/**
 * Asks the user, and says if it will take long. Only an answer to the question keeps all names in memory, because it
 * covers no key that is written later. With --yes, each page is deleted before the next is listed.
 */
async function pagesToDelete(
  platform: Platform,
  { namespace, guard, isConfirmed }: Job,
  prefix: string,
  list: () => AsyncIterable<string[]>,
): Promise<Pages> {
  if (isConfirmed && guard.pace.perSecond === Number.POSITIVE_INFINITY) return list();
  const asked: string[][] = [];
  let count = 0;
  for await (const keys of list()) {
    count += keys.length;
    if (!isConfirmed && platform.stdin.isTerminal) asked.push(keys);
  }
  const which = prefix === "" ? "" : ` that begin with ${JSON.stringify(prefix)}`;
  const what = `${prefix === "" ? "all " : ""}${counted(count, "key")} of the namespace ${namespace}${which}`;
  if (count > 0 && !isConfirmed) {
    if (!platform.stdin.isTerminal) throw usageError(`Would delete ${what}: confirm with --yes`);
    if (!(await platform.confirm(`Delete ${what}?`))) throw new CliError("Nothing was deleted");
  }
  const seconds = Math.round(count / guard.pace.perSecond);
  if (seconds >= NOTED_SECONDS_MIN) {
    await platform.stderr.write(
      `using half of the namespace's rate limit: this takes at least ${seconds} s\n`,
    );
  }
  return isConfirmed ? list() : asked;
}
