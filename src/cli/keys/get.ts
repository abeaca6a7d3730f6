import type { GyreClient } from "../../client/client.ts";
import type { GetResult, GyreValue } from "../../client/contract/types.ts";
import { toBase64 } from "../../client/contract/wire.ts";
import { readGetResponse } from "../../client/encoding/responses.ts";
import { counted } from "../../core/base/counted.ts";
import { STALE_SECONDS_MAX } from "../../core/base/limits.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { namespaceOf, parseCount } from "../../program/remote/connection.ts";
import { getInParts, type PartsRequest } from "../../program/remote/value-parts.ts";
import { humanBytes, printJson, terminalText, textOrUndefined } from "../../program/text/output.ts";
import { booleanFlag, operand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONFLICT_ARG, CONNECTION_ARGS, CONSISTENCY_ARG } from "../kit/flags.ts";
import { SESSION_ARG, withClient } from "../kit/session.ts";

export const getCommand = makeCommand({
  name: "get",
  description: "Write the value of a key to stdout",
  args: {
    key: operand("the key, such as cart:7"),
    ...CONNECTION_ARGS,
    ...CONSISTENCY_ARG,
    r: {
      ...valueFlag("N", "Replicas that must respond, instead of --consistency"),
      excludes: ["consistency"],
    },
    stale: {
      ...valueFlag("SECONDS", "Accept a result from the node's cache, up to this old"),
      excludes: ["session"],
    },
    ...CONFLICT_ARG,
    ...SESSION_ARG,
    json: booleanFlag("Write value, metadata, context and siblings as JSON"),
  },
  examples: ["gyre get greeting", "gyre get photo > photo.png"],
  run: async (args, platform) => {
    const r = parseCount("--r", args.r, 1, 1000);
    const { key, consistency, conflict } = args;
    const terms = { consistency, conflict, r, stale: parseStale(args.stale) };
    return await withClient(platform, args, async (client) => {
      if (args.json !== true && !platform.stdout.isTerminal) {
        const namespace = namespaceOf(platform, args);
        return await copyValue(platform, client, { key, namespace, ...terms });
      }
      const result = await client.get(key, terms);
      if (args.json === true) return await printAsJson(platform, key, result);
      return await printValue(platform, key, result);
    });
  },
});

function parseStale(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^\d+(?:\.\d{1,6})?$/.test(text) && Number(text) <= STALE_SECONDS_MAX) return Number(text);
  throw usageError(
    `Cannot use --stale ${JSON.stringify(text)}: want seconds from 0 to ${STALE_SECONDS_MAX}, such as 5 or 0.5`,
  );
}

/** Streams the value to a file or pipe in parts, with backpressure. */
async function copyValue(
  platform: Platform,
  client: GyreClient,
  request: PartsRequest,
): Promise<ExitCode> {
  for await (const part of getInParts(client, request)) {
    if (part.status !== 206)
      return await printValue(
        platform,
        request.key,
        readGetResponse(part, "notation", request.key),
      );
    await platform.stdout.write(part.body);
  }
  return EXIT.done;
}

async function printValue(platform: Platform, key: string, result: GetResult): Promise<ExitCode> {
  switch (result.status) {
    case "found":
      await platform.stdout.write(
        platform.stdout.isTerminal ? forTerminal(result.value) : result.value.bytes,
      );
      return EXIT.done;
    case "missing":
      throw new CliError(`There is no key ${JSON.stringify(key)}`);
    case "siblings":
      throw new CliError(
        `The key ${JSON.stringify(key)} has ${counted(result.values.length, "concurrent value")}: show them all with --json, or ` +
          "pick one with --conflict latest",
      );
  }
}

function forTerminal({ bytes, contentType }: GyreValue): string {
  const text = terminalText(bytes);
  if (text !== undefined) return text;
  throw new CliError(
    `Refusing to write a binary value (${humanBytes(bytes.length)}, ${contentType}) to a terminal: ` +
      "redirect it with > FILE, or show it in base64 with --json",
  );
}

async function printAsJson(platform: Platform, key: string, result: GetResult): Promise<ExitCode> {
  switch (result.status) {
    case "found": {
      const { etag, context, siblings, revision } = result;
      await printJson(platform, {
        key,
        ...valueFields(result.value),
        etag,
        revision,
        context,
        siblings,
      });
      return EXIT.done;
    }
    case "missing":
      await printJson(platform, { key, missing: true, context: result.context });
      return EXIT.failed;
    case "siblings":
      await printJson(platform, {
        key,
        values: result.values.map(valueFields),
        context: result.context,
      });
      return EXIT.done;
  }
}

export function contentField({ bytes }: GyreValue) {
  const text = textOrUndefined(bytes);
  return text === undefined ? { value_b64: toBase64(bytes) } : { value: text };
}

export function valueFields(value: GyreValue) {
  return {
    ...contentField(value),
    contentType: value.contentType,
    metadata: value.metadata ?? null,
    expires: value.expires,
  };
}
