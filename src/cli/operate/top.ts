/** `gyre top`: the busiest keys, namespaces and tokens of the cluster. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/errors.ts";
import type { Api } from "../../http/openapi/api.ts";
import { isRetryable } from "../bulk/bulk-target.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { connect, getJson, JSON_ARG, SERVER_ARGS } from "../kit/connection.ts";
import { CliError, EXIT } from "../kit/errors.ts";
import { printJson, table, terminalName } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { missingNote, rateText } from "./usage.ts";

const REFRESH_MS = 2_000;
/** Together they fit a terminal of 30 lines. `--json` has more. */
const KEYS_SHOWN = 10;
const OTHERS_SHOWN = 5;

export function topCommand(platform: Platform): Command {
  return makeCommand({
    name: "top",
    description: "Show the busiest keys, namespaces and tokens, live",
    args: {
      once: { type: "boolean", description: "Print once and exit, as without a terminal" },
      ...SERVER_ARGS,
      ...JSON_ARG,
    },
    examples: ["gyre top --once"],
    run: async (args) => {
      const client = await connect(platform, args);
      const top = await readTop(client);
      if (args.json === true) await printJson(platform, top);
      else if (args.once === true || !platform.stdout.isTerminal)
        await platform.stdout.write(describe(top));
      else await follow(platform, client, describe(top));
      return EXIT.done;
    },
  });
}

/** Until a stop signal. An outage is shown, and does not end it. */
async function follow(platform: Platform, client: GyreClient, first: string): Promise<void> {
  const stopped = Promise.withResolvers<null>();
  const forget = platform.onStopSignal(() => stopped.resolve(null));
  const next = async (): Promise<string> => {
    try {
      return describe(await readTop(client));
    } catch (error) {
      if (!isRetryable(error)) throw error;
      return `${terminalName(error.message)}. Trying again\n`;
    }
  };
  try {
    for (let text: string | null = first; text !== null; ) {
      platform.clearScreen();
      await platform.stdout.write(`${text}\nCtrl-C to quit\n`);
      const due = Promise.withResolvers<void>();
      const timer = platform.clock.after(REFRESH_MS, due.resolve);
      text = await Promise.race([stopped.promise, due.promise.then(next)]);
      timer.cancel();
    }
  } finally {
    forget();
  }
}

async function readTop(client: GyreClient): Promise<Api<"Top">> {
  try {
    return await getJson(client, "/v1/cluster/top");
  } catch (error) {
    if (!(error instanceof GyreError && error.wrongAddress)) throw error;
    // This throws if the address is wrong.
    await getJson(client, "/v1/cluster");
    throw new CliError(`The node at ${error.endpoint} is too old for this command: upgrade it`, {
      cause: error,
    });
  }
}

function describe({ keys, namespaces, tokens, missing }: Api<"Top">): string {
  if (namespaces.length === 0) return `No requests in the last seconds\n${missingNote(missing)}`;
  const rate = "REQUESTS/S";
  const keyRows = keys
    .slice(0, KEYS_SHOWN)
    .map(({ perSecond, namespace, key }) => [rateText(perSecond), namespace, key]);
  const namespaceRows = namespaces
    .slice(0, OTHERS_SHOWN)
    .map(({ perSecond, name }) => [rateText(perSecond), name]);
  const tokenRows = tokens
    .slice(0, OTHERS_SHOWN)
    .map(({ perSecond, id, name }) => [rateText(perSecond), id ?? "(none)", name]);
  const tables = [
    keyRows.length === 0 ? "No key stands out\n" : table([rate, "NAMESPACE", "KEY"], keyRows),
    table([rate, "NAMESPACE"], namespaceRows),
    table([rate, "TOKEN", "NAME"], tokenRows),
  ];
  return tables.join("\n") + missingNote(missing);
}
