import type { GyreClient } from "../../client/client.ts";
import type { ListedKey, ListedValue, ListPageOptions } from "../../client/contract/types.ts";
import { pagesOf } from "../../client/operations/pages.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { findTargetAndLimit } from "../../program/remote/bulk-target.ts";
import { connect, namespaceOf, parseCount } from "../../program/remote/connection.ts";
import { guardAndPace } from "../../program/remote/target-guard.ts";
import { booleanFlag, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONFLICT_ARG, CONNECTION_ARGS, CONSISTENCY_ARG, PREFIX_ARG } from "../kit/flags.ts";
import { type ListFormat, listFormat } from "./list-lines.ts";

const PAGE_KEYS = 1000;
/** Lines are written together up to this length: a system call for each key would cost more than the listing. */
const BUFFER_LENGTH = 64 * 1024;

export const listCommand = makeCommand({
  name: "list",
  description: "List keys in byte order, one per line",
  args: {
    ...PREFIX_ARG,
    start: valueFlag("KEY", "Start at this key (inclusive)"),
    end: valueFlag("KEY", "Stop before this key"),
    reverse: booleanFlag("List in descending order"),
    limit: valueFlag("N", "Maximum number of keys (default: all)"),
    long: { ...booleanFlag("Print each key's size and expiry before its name"), alias: "l" },
    values: booleanFlag("Print each key's value too, after a tab"),
    count: { ...booleanFlag("Print only the number of keys"), excludes: ["values", "long"] },
    ...CONNECTION_ARGS,
    consistency: {
      ...CONSISTENCY_ARG.consistency,
      description: "How many replicas of each key must respond (default: quorum)",
    },
    ...CONFLICT_ARG,
    json: booleanFlag("One JSON object per line: name, size, expiration, metadata"),
  },
  examples: [
    "gyre list --prefix user/ --limit 10",
    "gyre list --prefix user/ --long",
    "gyre list --prefix user/ --values",
    "gyre list --prefix user/ --count",
  ],
  run: async (args, platform) => {
    checkBound("--start", args.start, args.prefix);
    checkBound("--end", args.end, args.prefix);
    const client = await connect(platform, args);
    const limit =
      parseCount("--limit", args.limit, 1, Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY;
    const options = {
      namespace: namespaceOf(platform, args),
      prefix: args.prefix,
      start: args.start,
      end: args.end,
      reverse: args.reverse === true ? true : undefined,
      consistency: args.consistency,
      conflict: args.conflict,
      values: args.values,
    };
    if (args.count === true)
      return await printCount(platform, listKeys(platform, client, options, limit), limit, args);
    const keys = listKeys(platform, client, options, limit);
    const count = await printKeys(platform, keys, limit, listFormat(platform, args));
    // On a terminal, no output at all looks like a failure.
    if (count === 0 && platform.stdout.isTerminal)
      await platform.stderr.write(`no such keys in the namespace ${options.namespace}\n`);
    return EXIT.done;
  },
});

/** A bound outside the prefix would select all of its keys, or none. @throws CliError (usage) */
function checkBound(flag: string, bound: string | undefined, prefix = ""): void {
  if (bound === undefined || bound.startsWith(prefix)) return;
  throw usageError(
    `Cannot use ${flag} ${shellWord(bound)} with --prefix ${shellWord(prefix)}: ` +
      `want a whole key that begins with the prefix, as in ${flag} ${shellWord(prefix + bound)}`,
  );
}

/** Returns the number of keys. */
async function printKeys(
  platform: Platform,
  keys: AsyncIterable<ListedKey | ListedValue>,
  limit: number,
  { heading, lineOf }: ListFormat,
): Promise<number> {
  const { stdout } = platform;
  let count = 0;
  let lines = "";
  for await (const key of keys) {
    if (count === 0) lines += heading;
    lines += `${lineOf(key)}\n`;
    if (++count >= limit) break;
    if (count % PAGE_KEYS > 0 && lines.length < BUFFER_LENGTH) continue;
    await stdout.write(lines);
    lines = "";
  }
  await stdout.write(lines);
  return count;
}

/** Prints nothing unless the list is complete, or has reached `limit`. */
async function printCount(
  platform: Platform,
  keys: AsyncIterable<ListedKey>,
  limit: number,
  { json }: { readonly json?: boolean | undefined },
): Promise<typeof EXIT.done> {
  let count = 0;
  for await (const _ of keys) if (++count >= limit) break;
  await platform.stdout.write(`${json === true ? JSON.stringify({ count }) : count}\n`);
  return EXIT.done;
}

/**
 * Yields at least the first `limit` keys. A cursor alone does not bind the pages to one namespace: its successor
 * refuses the cursor like an expired one, and the listing would go on there from the last key.
 */
async function* listKeys(
  platform: Platform,
  client: GyreClient,
  options: ListPageOptions & { readonly namespace: string },
  limit: number,
): AsyncGenerator<ListedKey, void, void> {
  const wanted = { ...options, limit: Math.min(PAGE_KEYS, limit) };
  // The gets of a page with values must be paced from the start.
  const first = options.values === true ? null : await client.listPage(wanted);
  if (first !== null && (first.complete || first.keys.length >= limit)) return yield* first.keys;
  // The first page is read again, because nothing tells which target it came from.
  const found = await findTargetAndLimit(client, options.namespace);
  const guard = guardAndPace(platform, client, found, "The list is incomplete");
  const pages = pagesOf(wanted, async (next) => {
    const gets = options.values === true ? guard.pace.size(wanted.limit) : 0;
    await guard.pace.turn(1 + gets);
    return await client.listPage(gets > 0 ? { ...next, limit: gets } : next);
  });
  for await (const page of pages) {
    await guard.confirm();
    yield* page.keys;
  }
}
