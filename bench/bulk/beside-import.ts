/** The p99 of small gets and puts in an open loop, while `gyre import` runs with its defaults, and before. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ask, until } from "../../test/support/harness/requests.ts";
import { Load } from "../load.ts";
import { runCommand, type Server } from "../servers.ts";
import { loadOn } from "../usual.ts";
import { prepareKeys } from "./batch-rate.ts";
import { VALUE } from "./batches.ts";
import type { Bench, Comparison } from "./comparison.ts";

/** Of gets, and of puts. */
const PER_SECOND = 150;
/** More than an import can write, so that it outlasts the measurement. */
const LINES_PER_SECOND = 60_000;

export async function besideImport(bench: Bench): Promise<Comparison> {
  const { servers, directory } = bench;
  const seconds = bench.seconds * bench.rounds;
  const path = join(directory, "import.ndjson");
  const line = (_: unknown, i: number) => `{"key":"import-${i}","value":"${VALUE}"}\n`;
  writeFileSync(path, Array.from({ length: (seconds + 1) * LINES_PER_SECOND }, line).join(""), {
    flush: true,
  });
  const warmUp = loadOn(servers, "PUT", seconds);
  await prepareKeys(servers, warmUp.keys);
  // A cold baseline would flatter the ratio.
  await Promise.all([new Load(warmUp).run(), new Load({ ...warmUp, method: "GET" }).run()]);
  const usual = await smallRequests(servers, seconds);

  const urls = servers.map(({ port }) => `http://127.0.0.1:${port}`);
  const importer = runCommand(["import", path, "--quiet", "--url", urls.join(",")]);
  const exited = once(importer, "exit");
  await until("the import to start", async () =>
    (await ask(`${urls[0]}/v1/kv/default/import-0`)).status === 200 ? true : undefined,
  );
  const beside = await smallRequests(servers, seconds);
  if (importer.exitCode !== null) throw new Error("The import ended before the measurement");
  importer.kill("SIGKILL");
  await exited;
  return {
    title: "p99 of small requests beside an import, to the usual",
    measured: `${beside.p99Ms.toFixed(1)} ms to ${usual.p99Ms.toFixed(1)} ms`,
    ratio: beside.p99Ms / usual.p99Ms,
    goal: "5 or less",
    failed: usual.failures + beside.failures,
  };
}

async function smallRequests(
  servers: readonly Server[],
  seconds: number,
): Promise<{ readonly p99Ms: number; readonly failures: number }> {
  const loads = (["GET", "PUT"] as const).map(
    (method) => new Load({ ...loadOn(servers, method, seconds), perSecond: PER_SECOND }),
  );
  const results = await Promise.all(loads.map((load) => load.run()));
  const times = loads.flatMap((load) => load.times).sort((a, b) => a - b);
  return {
    p99Ms: times[Math.floor(times.length * 0.99)] ?? Number.NaN,
    failures: results.reduce((sum, each) => sum + each.failures, 0),
  };
}
