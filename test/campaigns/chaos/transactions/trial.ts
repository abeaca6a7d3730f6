/** Transfers and unique indexes, with watches: first the aimed deaths, and then a load under the caller's faults. */
import type { GyreClient } from "../../../../src/client/client.ts";
import { parallel, until } from "../../../support/harness/requests.ts";
import { ATOMIC, Scene } from "../atomic/scene.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import type { Stage, TrialResult } from "../trial-command.ts";
import { Reader } from "../watch/reader.ts";
import { judgeMap } from "../watch/verdicts.ts";
import { PREFIX as WATCHED } from "../watch/writers.ts";
import { Deaths } from "./deaths.ts";
import { Bank, Directory, type Group } from "./groups.ts";
import { Journal } from "./journal.ts";
import { reportUnswept } from "./pending.ts";
import { Verdicts } from "./verdicts.ts";

/** Two for each group, so that transactions often meet. */
const WORKERS = 12;
const PAUSE_MS = 40;

/** `aimsDeaths` needs today's sources on every node, because it stops them inside a transaction's steps. */
export async function runTrial(
  { urls, random, torment }: Stage,
  cluster: ChaosCluster,
  aimsDeaths: boolean,
): Promise<TrialResult> {
  const scene = new Scene(urls, random);
  await scene.createNamespaces({ [ATOMIC]: { kind: "atomic", transactions: true } });
  const journal = new Journal(scene);
  const deaths = new Deaths(scene, cluster, journal);
  const readers: Reader[] = [];
  const watch = (): Promise<void> => {
    readers.push(
      new Reader(scene, ATOMIC, "mirror", 2),
      new Reader(scene, ATOMIC, "mirror", 4),
      new Reader(scene, ATOMIC, "roaming", 0),
    );
    return synced(readers);
  };
  try {
    await (aimsDeaths ? deaths.run(watch) : watch());
    const loadLines = await runLoad(scene, journal, torment);
    await reportUnswept(scene, cluster);
    await synced(readers);
    const final = await readAll(scene, journal);
    await synced(readers);

    const records = new Set(journal.groups.flatMap((group) => group.records));
    const verdicts = new Verdicts(journal.sent, records, final);
    for (const read of journal.reads) verdicts.judgeRead(read);
    const watched = new Map<string, string>();
    for (const [key, value] of final)
      if (value !== undefined && key.startsWith(WATCHED)) watched.set(key, value);
    for (const { name, seen, map } of readers) {
      verdicts.judgeWatch(name, WATCHED, seen);
      scene.violations.push(...judgeMap(watched, map));
    }
    const events = readers.flatMap(({ seen }) => seen).filter((each) => "key" in each).length;
    const lines = [
      aimsDeaths ? deaths.check(verdicts.applied) : "deaths: 0 aimed, beside a release",
      ...loadLines,
      `${journal.reads.length} reads; ${readers.length} watches saw ${events} events`,
      scene.errorLine,
    ];
    const histories = new Map<string, unknown>([
      ["sent", [...journal.sent.values()]],
      ["reads", journal.reads],
      ["watches", readers.map(({ name, seen }) => ({ name, seen }))],
    ]);
    return { lines, violations: [...scene.violations, ...verdicts.violations], histories };
  } finally {
    scene.isRunning = false;
    await Promise.all(readers.map((reader) => reader.close()));
  }
}

/** Returns a line of figures for each workload. */
async function runLoad(
  scene: Scene,
  journal: Journal,
  torment: Stage["torment"],
): Promise<string[]> {
  const tallies = { transfers: newTally(), indexes: newTally(), "single writes": newTally() };
  const groups = [0, 1, 2].flatMap((n) => [
    new Bank(`${WATCHED}load/${n}/`, 5),
    new Directory(`${WATCHED}load/${n}/`, 3, 8),
  ]);
  for (const group of groups) await journal.open(scene.client(0), group);
  const any = <T>(items: readonly T[]): T => items[scene.below(items.length)] as T;
  const step = async (client: GyreClient, group: Group): Promise<void> => {
    await journal.get(client, any(group.keys));
    const read = await journal.snapshot(client, group);
    if (read === undefined) return;
    if (scene.below(8) === 0) {
      tallies["single writes"][await journal.rewrite(read, any(group.records)).send(client)]++;
      return;
    }
    const operations = group.next(read.state, (limit) => scene.below(limit));
    const outcome = await journal.transaction(read, operations).send(client);
    tallies[group instanceof Bank ? "transfers" : "indexes"][outcome]++;
  };
  const running = scene.workers(WORKERS, PAUSE_MS, (worker) => {
    const client = scene.clientsOf(worker);
    return () => step(client(), any(groups));
  });
  try {
    await torment(() => tallies.transfers.committed + tallies.indexes.committed);
  } finally {
    scene.isRunning = false;
    await running;
  }
  return Object.entries(tallies).map(([name, { committed, refused, unknown }]) => {
    if (committed === 0) scene.report("idle", name, "nothing was committed");
    return `${name}: ${committed} committed, ${refused} refused, ${unknown} unknown`;
  });
}

function newTally(): { committed: number; refused: number; unknown: number } {
  return { committed: 0, refused: 0, unknown: 0 };
}

/** Waits until each reader has a mark for the present time. One that has ended was reported then. */
async function synced(readers: readonly Reader[]): Promise<void> {
  const nowMs = performance.now();
  const areSynced = () => readers.every(({ syncedMs, hasEnded }) => hasEnded || syncedMs > nowMs);
  await until("a mark of each watch", () => areSynced() || undefined);
}

async function readAll(scene: Scene, journal: Journal): Promise<Map<string, string | undefined>> {
  const final = new Map<string, string | undefined>();
  await parallel(journal.groups, WORKERS, async (group, i) => {
    const { state } = await until("a snapshot", () => journal.snapshot(scene.client(i), group));
    for (const [key, value] of state) final.set(key, value);
  });
  return final;
}
