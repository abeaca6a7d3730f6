/** `add`, `touch` and `take`: the commands that only atomic keys have, or counters too. */

import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { parseExpires, parseTtl, TTL_FORMS } from "../../program/text/expiry.ts";
import { printJson, terminalText } from "../../program/text/output.ts";
import { operand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { withClient } from "../kit/session.ts";
import { valueFields } from "./get.ts";
import { WRITE_ARGS, writeOptionsOf } from "./write.ts";

const KEY_ARG = {
  key: operand("the key, such as visits"),
} as const;

const CHANGE_ARGS = {
  ...WRITE_ARGS,
  "idempotency-key": valueFlag(
    "TEXT",
    "Makes it safe to run the command again within a minute (atomic keys only)",
  ),
} as const;

/** An atomic key always uses a quorum. */
const { consistency: _consistency, w: _w, ...ATOMIC_ARGS } = CHANGE_ARGS;

function expiryArgs(when: string) {
  return {
    ttl: {
      ...valueFlag("DURATION", `Expire after this time${when}: ${TTL_FORMS}; 0 for never`),
      excludes: ["expires"],
    },
    expires: valueFlag(
      "TIME",
      "Instead of --ttl: 2030-01-31, 2030-01-31T18:00+01:00 or unix seconds",
    ),
  } as const;
}

export const addCommand = makeCommand({
  name: "add",
  description: "Add to an atomic key or a counter, and print the sum",
  args: {
    ...KEY_ARG,
    amount: {
      type: "positional",
      required: false,
      valueHint: "INTEGER",
      description: "the amount, which may be negative (default: 1)",
    },
    min: valueFlag("N", "Fail if the sum would be less"),
    max: valueFlag("N", "Fail if the sum would be greater"),
    ...expiryArgs(", if this creates the key"),
    ...CHANGE_ARGS,
  },
  examples: [
    "gyre namespace create stock --kind atomic --if-missing",
    "gyre add apples 5 -n stock",
    "gyre add apples -2 --min 0 -n stock",
  ],
  run: async (args, platform) => {
    const by = parseInteger("the amount", args.amount) ?? 1;
    const bounds = { min: parseInteger("--min", args.min), max: parseInteger("--max", args.max) };
    const options = { ...writeOptionsOf(args), ...bounds, ...(await expiryOf(platform, args)) };
    const result = await withClient(platform, args, (client) => client.add(args.key, by, options));
    if (args.json === true) await printJson(platform, { key: args.key, ...result });
    else await platform.stdout.write(`${result.value}\n`);
    return EXIT.done;
  },
});

export const touchCommand = makeCommand({
  name: "touch",
  description: "Give an atomic key a new expiry",
  args: {
    ...KEY_ARG,
    ...expiryArgs(""),
    "if-ttl-below": valueFlag("DURATION", "Change nothing unless the key has less time left"),
    ...ATOMIC_ARGS,
  },
  examples: [
    "gyre namespace create logins --kind atomic --if-missing",
    "gyre put ann signed-in --ttl 60 -n logins",
    "gyre touch ann --ttl 1h -n logins",
  ],
  run: async (args, platform) => {
    const expiry = await expiryOf(platform, args);
    if (expiry === null) throw usageError("Missing --ttl or --expires: the new expiry");
    const ifTtlBelow = parseTtl(args["if-ttl-below"], "--if-ttl-below");
    const result = await withClient(platform, args, (client) =>
      client.touch(args.key, { ...writeOptionsOf(args), ...expiry, ifTtlBelow }),
    );
    if (result === undefined) return await missing(platform, args);
    if (args.json === true) await printJson(platform, { key: args.key, ...result });
    return EXIT.done;
  },
});

export const takeCommand = makeCommand({
  name: "take",
  description: "Delete an atomic key, and write its value to stdout",
  args: { ...KEY_ARG, ...ATOMIC_ARGS },
  examples: [
    "gyre namespace create codes --kind atomic --if-missing",
    "gyre put reset:ann 493817 -n codes",
    "gyre take reset:ann -n codes",
  ],
  run: async (args, platform) => {
    const { key } = args;
    // The value is printed before the session file is saved, because nothing can fetch it again.
    return await withClient(platform, args, async (client) => {
      const value = await client.take(key, writeOptionsOf(args));
      if (value === undefined) return await missing(platform, args);
      const output = platform.stdout.isTerminal ? terminalText(value.bytes) : value.bytes;
      // For the same reason a binary value is shown as JSON on a terminal, where `get` would refuse it.
      if (args.json === true || output === undefined) {
        await printJson(platform, { key, ...valueFields(value), revision: value.revision });
      } else await platform.stdout.write(output);
      return EXIT.done;
    });
  },
});

async function missing(
  platform: Platform,
  { key, json }: { readonly key: string; readonly json?: boolean | undefined },
): Promise<typeof EXIT.failed> {
  if (json !== true) throw new CliError(`There is no key ${JSON.stringify(key)}`);
  await printJson(platform, { key, missing: true });
  return EXIT.failed;
}

async function expiryOf(
  platform: Platform,
  flags: { readonly ttl?: string | undefined; readonly expires?: string | undefined },
): Promise<{ readonly ttl: number } | { readonly expires: number } | null> {
  const ttl = parseTtl(flags.ttl);
  const expiry = parseExpires(flags.expires);
  if (expiry?.note !== undefined) await platform.stderr.write(expiry.note);
  if (expiry !== undefined) return { expires: expiry.unixSeconds };
  return ttl === undefined ? null : { ttl };
}

function parseInteger(name: string, given: string | undefined): number | undefined {
  if (given === undefined) return undefined;
  if (/^[-+]?\d+$/.test(given) && Number.isSafeInteger(Number(given))) return Number(given);
  throw usageError(
    `Cannot use ${JSON.stringify(given)} as ${name}: want a whole number of at most 2^53-1, such as 5 or -5`,
  );
}
