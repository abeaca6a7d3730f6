import type { GyreClient } from "../../client/client.ts";
import { pagesOf } from "../../client/pages.ts";
import type { ListedKey, ListOptions } from "../../client/types.ts";
import { findTargetAndLimit } from "../bulk/bulk-target.ts";
import { guardAndPace } from "../bulk/target-guard.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import {
  CONFLICT_ARG,
  CONNECTION_ARGS,
  CONSISTENCY_ARG,
  connect,
  namespaceOf,
  parseCount,
} from "../kit/connection.ts";
import { EXIT } from "../kit/errors.ts";
import { terminalName } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";

const PAGE_KEYS = 1000;

export function listCommand(platform: Platform): Command {
  return makeCommand({
    name: "list",
    description: "List keys in byte order, one per line",
    args: {
      prefix: { type: "string", valueHint: "TEXT", description: "Only keys with this prefix" },
      start: { type: "string", valueHint: "KEY", description: "Start at this key (inclusive)" },
      end: { type: "string", valueHint: "KEY", description: "Stop before this key" },
      reverse: { type: "boolean", description: "List in descending order" },
      limit: {
        type: "string",
        valueHint: "N",
        description: "Maximum number of keys (default: all)",
      },
      count: { type: "boolean", description: "Print only the number of keys" },
      ...CONNECTION_ARGS,
      consistency: {
        ...CONSISTENCY_ARG.consistency,
        description: "How many replicas of each key must respond (default: quorum)",
      },
      ...CONFLICT_ARG,
      json: {
        type: "boolean",
        description: "One JSON object per line: name, size, expiration, metadata",
      },
    },
    examples: ["gyre list --prefix user/ --limit 10", "gyre list --prefix user/ --count"],
    run: async (args) => {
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
      };
      if (args.count === true)
        return await printCount(platform, listKeys(platform, client, options, limit), limit, args);
      const nameOf = ({ name }: ListedKey): string =>
        platform.stdout.isTerminal ? terminalName(name) : name;
      let count = 0;
      // Buffer a page of lines: a system call per key would cost more than the listing.
      let lines = "";
      for await (const key of listKeys(platform, client, options, limit)) {
        lines += `${args.json === true ? JSON.stringify(key) : nameOf(key)}\n`;
        count += 1;
        if (count % PAGE_KEYS === 0 || count >= limit) {
          await platform.stdout.write(lines);
          lines = "";
        }
        if (count >= limit) break;
      }
      await platform.stdout.write(lines);
      // On a terminal, no output at all looks like a failure.
      if (count === 0 && platform.stdout.isTerminal)
        await platform.stderr.write(`no such keys in the namespace ${options.namespace}\n`);
      return EXIT.done;
    },
  });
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
  options: ListOptions & { readonly namespace: string },
  limit: number,
): AsyncGenerator<ListedKey, void, void> {
  const wanted = { ...options, limit: Math.min(PAGE_KEYS, limit) };
  const first = await client.listPage(wanted);
  if (first.complete || first.keys.length >= limit) return yield* first.keys;
  // The first page is read again, because nothing tells which target it came from.
  const found = await findTargetAndLimit(client, options.namespace);
  const guard = guardAndPace(platform, client, found, "The list is incomplete");
  const pages = pagesOf(wanted, (next) => guard.pace.turn(1).then(() => client.listPage(next)));
  for await (const page of pages) {
    await guard.confirm();
    yield* page.keys;
  }
}
