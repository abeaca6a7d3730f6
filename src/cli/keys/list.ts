import type { ListedKey } from "../../client/types.ts";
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
    examples: ["gyre list --prefix user/ --limit 10"],
    run: async (args) => {
      const client = await connect(platform, args);
      const limit =
        parseCount("--limit", args.limit, 1, Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY;
      const keys = client.list({
        prefix: args.prefix,
        start: args.start,
        end: args.end,
        reverse: args.reverse === true ? true : undefined,
        limit: Math.min(PAGE_KEYS, limit),
        consistency: args.consistency,
        conflict: args.conflict,
      });
      const nameOf = ({ name }: ListedKey): string =>
        platform.stdout.isTerminal ? terminalName(name) : name;
      let count = 0;
      // Buffer a page of lines: a system call per key would cost more than the listing.
      let lines = "";
      for await (const key of keys) {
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
        await platform.stderr.write(
          `no such keys in the namespace ${namespaceOf(platform, args)}\n`,
        );
      return EXIT.done;
    },
  });
}
