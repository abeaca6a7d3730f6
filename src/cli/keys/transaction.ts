/** `transaction`: commits operations on several atomic keys, or reads several at one instant. */

import { GyreError } from "../../client/contract/errors.ts";
import type { HttpResponse } from "../../client/contract/http.ts";
import type { Entry } from "../../client/contract/transaction-types.ts";
import type { GyreClient } from "../../client/contract/types.ts";
import {
  explained,
  readCommitted,
  readEntries,
  transactionRequest,
} from "../../client/operations/transaction-requests.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { printJson, terminalName } from "../../program/text/output.ts";
import { type FlagsOf, optionalOperand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, JSON_ARG } from "../kit/flags.ts";
import { SESSION_ARG, withClient } from "../kit/session.ts";
import { valueFields } from "./get.ts";
import { type Operation, readOperations } from "./transaction-input.ts";
import { isIndeterminate } from "./write.ts";

const FLAGS = {
  file: valueFlag("FILE", "Read the operations from a file"),
  "idempotency-key": valueFlag("TEXT", "Makes it safe to run the command again within a minute"),
  ...CONNECTION_ARGS,
  ...SESSION_ARG,
  ...JSON_ARG,
} as const;

export const transactionCommand = makeCommand({
  name: "transaction",
  description: "Change several atomic keys at once, or read them at one instant",
  details:
    'Takes a JSON array of up to 32 operations, each with "key" and "op": put, delete, add or check. All take effect, ' +
    'or none. A put has "text", "json" or "value" (base64), and may have "ttl". An add has "by", and may have "min" ' +
    'and "max". Each may have a condition, and a check needs one: "ifMatch" with the "etag" of a get, or ' +
    '"ifNoneMatch":"*" for a missing key. To read instead, make every "op" a get.',
  args: {
    operations: optionalOperand("the operations as JSON; - reads them from stdin"),
    ...FLAGS,
  },
  examples: [
    "gyre namespace create bank --kind atomic --if-missing",
    `gyre transaction -n bank '[{"op":"put","key":"ann","text":"9"},{"op":"put","key":"bob","text":"0"}]'`,
    `gyre transaction -n bank '[{"op":"add","key":"ann","by":-5,"min":0},{"op":"add","key":"bob","by":5}]'`,
    `gyre transaction -n bank '[{"op":"get","key":"ann"},{"op":"get","key":"bob"}]'`,
  ],
  run: async (args, platform) => {
    const operations = await readOperations(platform, args.operations, args.file);
    return await withClient(platform, args, async (client) => {
      if (operations.some(({ op }) => op !== "get"))
        return await commit(platform, client, operations, args);
      const response = await send(client, operations, {}).catch((error: unknown) => {
        throw withOperation(error, operations);
      });
      await printJson(platform, readEntries(response, "notation", operations).map(entryFields));
      return EXIT.done;
    });
  },
});

async function commit(
  platform: Platform,
  client: GyreClient,
  operations: readonly Operation[],
  flags: FlagsOf<typeof FLAGS>,
): Promise<ExitCode> {
  const idempotencyKey = flags["idempotency-key"] ?? bytesToHex(platform.random.bytes(16));
  let response: HttpResponse;
  try {
    response = await send(client, operations, { "idempotency-key": idempotencyKey });
  } catch (error) {
    if (isIndeterminate(error)) throw unknownOutcome(error, idempotencyKey);
    if (flags.json !== true || !(error instanceof GyreError) || error.status !== 412)
      throw withOperation(error, operations);
    const { reason, value } = error;
    const key = operations[indexOf(error)]?.key;
    await printJson(platform, { ok: false, key, reason, value });
    return EXIT.failed;
  }
  const committed = readCommitted(response);
  if (flags.json === true) await printJson(platform, { ok: true, ...committed });
  else await platform.stdout.write(`committed as revision ${committed.revision}\n`);
  return EXIT.done;
}

async function send(
  client: GyreClient,
  operations: readonly Operation[],
  headers: Readonly<Record<string, string>>,
): Promise<HttpResponse> {
  try {
    return await client.send(transactionRequest(client.namespace, operations, headers));
  } catch (error) {
    throw explained(error, {});
  }
}

/** NaN if the error concerns no single operation. */
function indexOf(error: unknown): number {
  return error instanceof GyreError ? Number(error.problem["index"]) : Number.NaN;
}

/** Says which operation was refused, if one was. Like the node's own messages, it counts from 0. */
function withOperation(error: unknown, operations: readonly Operation[]): unknown {
  const index = indexOf(error);
  const operation = operations[index];
  const told = explainClientError(error);
  if (operation === undefined || told === undefined) return error;
  const name = terminalName(`${operation.op} ${JSON.stringify(operation.key)}`);
  return new CliError(
    `Nothing was written, because operation ${index} (${name}) failed: ${told.message}`,
    { exitCode: told.exitCode, cause: error },
  );
}

/** The exit code is never that of a refusal, from which a script may conclude that nothing was written. */
function unknownOutcome(error: unknown, idempotencyKey: string): CliError {
  return new CliError(
    `${explainClientError(error)?.message}\nThe transaction may have been committed. To retry it without a second ` +
      `effect, run it again within a minute with --idempotency-key ${shellWord(idempotencyKey)}`,
    { exitCode: EXIT.notReached, cause: error },
  );
}

/** The fields of `get --json`. */
function entryFields({ key, value, etag, revision }: Entry): object {
  return value === undefined
    ? { key, missing: true }
    : { key, ...valueFields(value), etag, revision };
}
