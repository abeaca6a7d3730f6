import type { WatchEvent } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { unlessAborted } from "../../client/transport/signals.ts";
import { WATCH_KEYS_MAX } from "../../client/watch/several-keys.ts";
import { counted } from "../../core/base/counted.ts";
import { WATCH_BEAT_SECONDS_DEFAULT, WATCH_BEAT_SECONDS_MAX } from "../../core/base/limits.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import { checkPath } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { connect, namespaceOf, parseCount } from "../../program/remote/connection.ts";
import {
  booleanFlag,
  type ParsedArgs,
  refuseFlags,
  valueFlag,
  variadicOperand,
} from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, PREFIX_ARG } from "../kit/flags.ts";
import { jsonLine, textLine } from "./watch-lines.ts";
import { WatchNotes } from "./watch-notes.ts";

/**
 * The id of a `sync`, as `--resume` keeps it: for each key, base64url that fits a header. Only a node can check the
 * rest.
 */
const ID_FORM = /^[\w-]{1,10000}(?:\.[\w-]{1,10000})*$/;

const ARGS = {
  key: {
    ...variadicOperand(`Up to ${WATCH_KEYS_MAX} keys (default: all keys)`),
    ifEmpty: "For all keys, leave it out",
  },
  prefix: { ...PREFIX_ARG.prefix, description: "Watch all keys with this prefix" },
  state: booleanFlag("Begin with the current state of every key"),
  values: booleanFlag("Include values of up to 256 KiB"),
  resume: valueFlag("FILE", "Keep the position in this file, and continue from it"),
  "until-synced": booleanFlag("Exit once --state or --resume has caught up with the present"),
  limit: valueFlag("N", "Exit after this many puts and deletes"),
  beat: valueFlag(
    "SECONDS",
    `Time between syncs, 1 to ${WATCH_BEAT_SECONDS_MAX} (default: ${WATCH_BEAT_SECONDS_DEFAULT})`,
  ),
  ...CONNECTION_ARGS,
  json: booleanFlag("One JSON object per line, for every sync too"),
} as const;

type Args = ParsedArgs<typeof ARGS>;

export const watchCommand = makeCommand({
  name: "watch",
  description: "Print the changes of keys or a prefix as they happen",
  args: ARGS,
  examples: [
    "gyre watch --prefix flag: --state --values",
    "gyre watch --prefix user/ --json --resume users.position --until-synced",
  ],
  run: async (args, platform) => {
    checkFlags(args);
    const stop = new AbortController();
    const forgetSignals = platform.onStopSignal(() => stop.abort());
    try {
      await print(platform, args, follow(platform, args, stop.signal), stop.signal);
    } catch (error) {
      if (!stop.signal.aborted) throw explain(error, args);
    } finally {
      forgetSignals();
    }
    // A script that waits for a change must not take an interruption for one.
    if (stop.signal.aborted && (args.limit !== undefined || args["until-synced"]))
      throw new CliError("Interrupted before the watch was complete");
    return EXIT.done;
  },
});

function checkFlags(args: Args): void {
  if (args.key.length > WATCH_KEYS_MAX)
    throw usageError(
      `Cannot watch ${counted(args.key.length, "key")}: name up to ${WATCH_KEYS_MAX}, or use --prefix`,
    );
  if (args.key.length > 0) refuseFlags(args, ["prefix"], "cannot be combined with a KEY");
  if (args.resume !== undefined)
    refuseFlags(args, ["limit"], "would exit before --resume has saved: use --until-synced");
  else if (!args.state) refuseFlags(args, ["until-synced"], "needs --state or --resume");
}

/** Saves a position only when the consumer asks for more, and so has printed all that the position covers. */
async function* follow(
  platform: Platform,
  args: Args,
  signal: AbortSignal,
): AsyncGenerator<WatchEvent, void, void> {
  const { prefix, state, values, resume } = args;
  const keys = args.key.length > 0 ? args.key : undefined;
  const beat = parseCount("--beat", args.beat, 1, WATCH_BEAT_SECONDS_MAX);
  const client = await connect(platform, args);
  const lastEventId = resume === undefined ? undefined : await readPosition(platform, resume);
  const subject = `${subjectOf(args)} in the namespace ${namespaceOf(platform, args)}`;
  const notes = new WatchNotes(platform.stderr, subject);
  const startedMs = platform.clock.monotonicMs();
  const options = { keys, prefix, state, values, beat, lastEventId, signal };
  for await (const event of client.watch({ ...options, onRetry: (why) => notes.onRetry(why) })) {
    // If this run ends in the middle of the state, the next one must print all of it again.
    if (event.type === "reset" && state && resume) await platform.files.remove(resume);
    yield event;
    if (event.type === "sync") {
      if (resume) await platform.files.writeText(resume, `${event.id}\n`);
      if (args["until-synced"] && event.monotonicMs >= startedMs) return;
      if (args["until-synced"]) continue;
    }
    notes.onEvent(event, state === true);
  }
}

async function print(
  { stdout }: Platform,
  args: Args,
  events: AsyncIterable<WatchEvent>,
  signal: AbortSignal,
): Promise<void> {
  const limit = parseCount("--limit", args.limit, 1, Number.MAX_SAFE_INTEGER);
  let changes = 0;
  let isAfterReset = false;
  for await (const event of events) {
    // As text, a sync is news only where it completes a reset.
    if (event.type === "sync" && !isAfterReset && !args.json) continue;
    const line = args.json ? jsonLine(event) : textLine(event, args.values === true);
    // A reader that has stopped reading must not block Ctrl-C.
    await unlessAborted(stdout.write(line), signal);
    if (!("key" in event)) isAfterReset = event.type === "reset";
    else if (++changes === limit) return;
  }
}

function subjectOf({ key: keys, prefix }: Args): string {
  if (keys.length === 0) return prefix ? `the prefix ${JSON.stringify(prefix)}` : "all keys";
  const hint = keys.some((key) => key.endsWith("*")) ? " (not a pattern: see --prefix)" : "";
  const names = keys.map((key) => JSON.stringify(key)).join(", ");
  return `the ${keys.length === 1 ? "key" : "keys"} ${names}${hint}`;
}

function explain(error: unknown, { resume }: Args): unknown {
  return resume !== undefined && isRefusedPosition(error) ? damagedFile(resume, error) : error;
}

/** Undefined if there is no file yet. @throws CliError (usage), because starting over would hide missed changes. */
async function readPosition(platform: Platform, path: string): Promise<string | undefined> {
  await checkPath(platform, "--resume", path);
  const id = (await platform.files.readText(path))?.trim();
  if (id === undefined || ID_FORM.test(id)) return id;
  throw damagedFile(path);
}

function isRefusedPosition(error: unknown): boolean {
  return error instanceof GyreError && error.status === 400 && error.message.includes("event id");
}

function damagedFile(path: string, cause?: unknown): CliError {
  return usageError(
    `Cannot resume from ${path}: it is damaged, or \`gyre watch\` did not write it. To start over, name a new file`,
    cause,
  );
}
