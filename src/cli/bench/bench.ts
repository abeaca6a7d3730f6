/** `gyre bench`: a YCSB workload against a running cluster, in a namespace that exists only for the run. */

import { VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { CliError, EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { connect, parseCount, urlsOf } from "../../program/remote/connection.ts";
import { printJson } from "../../program/text/output.ts";
import { booleanFlag, type ParsedArgs } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONSISTENCY_ARG, JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { bodyOf, POLICY_ARG } from "../operate/namespace-settings.ts";
import { loadRecords } from "./load-records.ts";
import { measure, type Pace } from "./measure.ts";
import { OwnNamespace, randomName } from "./own-namespace.ts";
import { type Report, reportOf, reportText } from "./report.ts";
import { MIXES, Workload, type WorkloadName, type WorkloadOptions } from "./workloads.ts";

const RECORDS = 10_000;
const RECORDS_MAX = 100_000_000;
/** YCSB's record has ten fields of 100 bytes. */
const VALUE_BYTES = 1_000;
const SECONDS = 10;
const WARMUP_SECONDS = 3;
const SECONDS_MAX = 86_400;
const CLOSED_CONCURRENCY = 16;
/** An open loop needs rate times latency. This allows 1,000 operations a second between continents. */
const OPEN_CONCURRENCY = 256;
const CONCURRENCY_MAX = 4_096;
const RATE_MAX = 1_000_000;
/** npx forwards the Ctrl-C that the terminal also sends, so a signal this soon after the first is the same one. */
const SAME_SIGNAL_MS = 500;

const count = (description: string) => ({ type: "string", valueHint: "N", description }) as const;

const ARGS = {
  workload: {
    type: "enum",
    options: Object.keys(MIXES) as WorkloadName[],
    description:
      "Reads mixed with 50 % updates (a), 5 % updates (b), nothing (c), 5 % inserts (d) or 50 % read-modify-writes (f) (default: a)",
  },
  records: count(`Records to load first (default: ${RECORDS})`),
  "value-bytes": count(`Size of a record (default: ${VALUE_BYTES})`),
  seconds: count(`Length of the measurement (default: ${SECONDS})`),
  "warmup-seconds": count(`Unmeasured load before it (default: ${WARMUP_SECONDS})`),
  rate: count("Operations per second, in an open loop (default: a closed loop)"),
  concurrency: count(
    `Operations in flight, at most (default: ${CLOSED_CONCURRENCY}; with --rate ${OPEN_CONCURRENCY})`,
  ),
  consistency: {
    ...CONSISTENCY_ARG.consistency,
    description: "How many replicas must take part (default: quorum)",
  },
  policy: {
    ...POLICY_ARG.policy,
    description: "Placement policy of the benchmark's namespace: a name, n=3, or eu=2,us=1",
  },
  quiet: booleanFlag("Print only errors and the result, no progress"),
  ...SERVER_ARGS,
  url: {
    ...SERVER_ARGS.url,
    description: SERVER_ARGS.url.description.replace(", nearest first", ", used in turn"),
  },
  ...JSON_ARG,
} as const;

type Args = ParsedArgs<typeof ARGS>;

export const benchCommand = makeCommand({
  name: "bench",
  description: "Measure throughput and latency with a YCSB workload",
  args: ARGS,
  examples: [
    "gyre bench --records 1000 --seconds 1",
    "gyre bench --workload b --rate 100 --records 100 --seconds 1 --warmup-seconds 1",
    "gyre bench --workload c --consistency one --records 100 --seconds 1 --warmup-seconds 0 --json",
  ],
  run: (args, platform) => bench(platform, args),
});

function workloadOf(args: Args): WorkloadOptions {
  return {
    workload: args.workload ?? "a",
    records: parseCount("--records", args.records, 1, RECORDS_MAX) ?? RECORDS,
    valueBytes: parseCount("--value-bytes", args["value-bytes"], 1, VALUE_BYTES_MAX) ?? VALUE_BYTES,
    consistency: args.consistency,
  };
}

function paceOf(args: Args): Pace {
  const rate = parseCount("--rate", args.rate, 1, RATE_MAX) ?? null;
  const concurrency = parseCount("--concurrency", args.concurrency, 1, CONCURRENCY_MAX);
  return {
    seconds: parseCount("--seconds", args.seconds, 1, SECONDS_MAX) ?? SECONDS,
    warmupSeconds:
      parseCount("--warmup-seconds", args["warmup-seconds"], 0, SECONDS_MAX) ?? WARMUP_SECONDS,
    concurrency: concurrency ?? (rate === null ? CLOSED_CONCURRENCY : OPEN_CONCURRENCY),
    rate,
  };
}

async function bench(platform: Platform, args: Args): Promise<ExitCode> {
  const options = workloadOf(args);
  const pace = paceOf(args);
  const settings = bodyOf({ policy: args.policy });
  const flags = { ...args, namespace: randomName(platform) };
  // A retry or a failover would hide a failure, and count it as latency.
  const clients = await Promise.all(
    urlsOf(platform, args).map((url) => connect(platform, { ...flags, url }, { retries: 0 })),
  );
  // A short --timeout-ms is meant for the measured requests. It must not make the cleanup fail.
  const setup = await connect(platform, { ...flags, "timeout-ms": undefined });
  const own = new OwnNamespace(platform, setup, flags.namespace, flags);
  const isQuiet = args.quiet === true;
  const say = (line: string) => (isQuiet ? Promise.resolve() : warn(platform, line));
  const { stop, forget } = watchSignals(platform, own);

  const run = async (): Promise<ExitCode> => {
    const namespace = await own.create(settings);
    await say(`created the namespace ${own.name}`);
    for (const url of urlsOf(platform, args)) {
      await own.checkAt(await connect(platform, { ...flags, url, "timeout-ms": undefined }));
    }
    const workload = new Workload(platform.random, options);
    const running = { platform, workload, clients, isQuiet, stop };
    await loadRecords(running, setup);
    const measured = stop.aborted ? null : await measure(running, pace);
    if (measured === null) throw new CliError("Interrupted before the measurement began");
    const report = reportOf({ options, pace, namespace, servers: clients.length }, measured);
    return await print(platform, report, args.json === true);
  };
  const cleanUp = async (): Promise<void> => {
    if (await own.delete().finally(forget)) await say(`deleted the namespace ${own.name}`);
  };
  const exitCode = await run().catch(async (error: unknown) => {
    // The first error decides the exit code.
    await cleanUp().catch((second: Error) => warn(platform, `gyre bench: ${second.message}`));
    throw error;
  });
  await cleanUp();
  return exitCode;
}

async function print(platform: Platform, report: Report, isJson: boolean): Promise<ExitCode> {
  if (isJson) await printJson(platform, report);
  else await platform.stdout.write(reportText(report));
  return report.interrupted || report.total.failed > 0 ? EXIT.failed : EXIT.done;
}

/** Never rejects: the namespace must be deleted even if the terminal has closed. */
function warn(platform: Platform, line: string): Promise<void> {
  return platform.stderr.write(`${line}\n`).catch(() => undefined);
}

/** The first signal aborts `stop`. A second one ends the process without the cleanup. */
function watchSignals(
  platform: Platform,
  own: OwnNamespace,
): { readonly stop: AbortSignal; readonly forget: () => void } {
  const stopper = new AbortController();
  let firstMs: number | undefined;
  const forget = platform.onStopSignal(() => {
    const nowMs = platform.clock.monotonicMs();
    firstMs ??= nowMs;
    stopper.abort();
    if (nowMs - firstMs < SAME_SIGNAL_MS) return;
    void warn(platform, own.leftBehind).then(() => platform.exitNow(EXIT.failed));
  });
  return { stop: stopper.signal, forget };
}
