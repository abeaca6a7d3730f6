/**
 * Compares a node with many keys to one with few: memory, restart time, uncached gets, puts and stalls.
 *
 * The cache holds 100,000 keys, so the large node reads from the database where the small one hits its cache. Only the
 * large node is monitored for stalls, which adds slightly to its figures. The fill sends eight batches of 1,000 puts at
 * once, and repeats those that are refused.
 *
 * The goals are 0.9 of the small node's gets and 0.85 of its puts, 400 MiB of memory, and no computation over 50 ms.
 */
import { join } from "node:path";
import { fill } from "./fill.ts";
import { Load } from "./load.ts";
import type { LoopStall, Runtime, Server, Workspace } from "./servers.ts";
import { SqliteAlone } from "./sqlite-alone.ts";
import { loadOn, median } from "./usual.ts";

const ROUNDS = 15;
const RUN_SECONDS = 0.5;
const WARM_UP_SECONDS = 10;
/** Throughput with many keys, relative to that with few. */
const GOALS = { GET: 0.9, PUT: 0.85 };
const CACHE_FILLING_KEYS = 200_000;
const FILL = { prefix: "key", batchKeys: 1_000, batchesAtOnce: 8 };

export async function runMillion(
  runtime: Runtime,
  workspace: Workspace,
  port: number,
  keys: { readonly few: number; readonly many: number },
): Promise<void> {
  const few = workspace.node(runtime, `${runtime}-few`, port);
  const many = workspace.node(runtime, `${runtime}-many`, port + 1);
  // The few keys fit in the default cache. A node with a tiny cache isolates the effect of database size.
  const flags = ["--cache-bytes", "1MiB"];
  const uncached = workspace.node(runtime, `${runtime}-uncached`, port + 2, { flags });
  const servers = [few, many, uncached];
  await Promise.all(servers.map((server) => server.start()));
  try {
    await fill(few, { ...FILL, keys: keys.few });
    await fill(uncached, { ...FILL, keys: keys.few });
    const startedMs = performance.now();
    const repeats = await fill(many, { ...FILL, keys: keys.many });
    const fillS = (performance.now() - startedMs) / 1000;
    const fillMiB = many.residentMiB("VmHWM");
    await many.stop();
    const stalls: LoopStall[] = [];
    many.onStall = (stall) => stalls.push(stall);
    const readyMs = await many.start();
    console.log(
      `${runtime}  ${keys.many} keys: filled at ${Math.round(keys.many / fillS)} puts/s, ${repeats} batches repeated, restart to ready ${(readyMs / 1000).toFixed(2)} s`,
    );
    const treesS = await untilTreesAreBuilt(many);
    console.log(`${runtime}  trees of all keys built again ${treesS.toFixed(0)} s after that`);
    // Fill the cache first. Until it is full it admits every record, which is not the steady state.
    const cached = Math.min(keys.many, CACHE_FILLING_KEYS);
    await new Load({ ...loadOn([many], "GET", 0), keys: cached, isFill: true }).run();
    stalls.length = 0;
    for (const method of ["GET", "PUT"] as const) {
      const runRound = async (seconds: number): Promise<Round> => ({
        many: await costOf(many, method, keys.many, seconds),
        few: await costOf(few, method, keys.few, seconds),
        uncached: await costOf(uncached, method, keys.few, seconds),
      });
      await runRound(WARM_UP_SECONDS);
      const rounds: Round[] = [];
      while (rounds.length < ROUNDS) rounds.push(await runRound(RUN_SECONDS));
      printRates(
        `${runtime}  ${method} with ${keys.many} keys, to ${keys.few}`,
        GOALS[method],
        rounds,
      );
    }
    // Requests take microseconds, so the longest computation is a garbage collection pause.
    const ranMs = Math.max(0, ...stalls.map((stall) => stall.ranMs));
    console.log(`${runtime}  longest uninterrupted computation ${ranMs.toFixed(0)} ms (goal 50)`);
    console.log(
      `${runtime}  most resident memory ${many.residentMiB("VmHWM")} MiB (goal 400), while batches filled it ${fillMiB} MiB`,
    );
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
  if (runtime === "node") await printSqlite(join(workspace.path, runtime), keys);
}

/** Per request, in microseconds. */
interface Cost {
  /** Time between responses. */
  readonly everyUs: number;
  readonly userUs: number;
  readonly kernelUs: number;
}

type Round = Readonly<Record<"many" | "few" | "uncached", Cost>>;

async function costOf(
  server: Server,
  method: keyof typeof GOALS,
  keys: number,
  seconds: number,
): Promise<Cost> {
  const before = server.times();
  const options = { ...loadOn([server], method, seconds), keys, warmupSeconds: 0.1 };
  const { perSecond, answered, failures } = await new Load(options).run();
  if (failures > 0) throw new Error(`${failures} requests have failed`);
  const after = server.times();
  return {
    everyUs: 1e6 / perSecond,
    userUs: (1000 * (after.userMs - before.userMs)) / answered,
    kernelUs: (1000 * (after.kernelMs - before.kernelMs)) / answered,
  };
}

/** Prints the extra time per request that the goal allows the larger database, and where the time goes. */
function printRates(title: string, goal: number, rounds: readonly Round[]): void {
  const ratio = (to: "few" | "uncached"): string =>
    median(rounds.map((round) => round[to].everyUs / round.many.everyUs)).toFixed(2);
  const more = (figure: keyof Cost): string =>
    median(rounds.map(({ many, few }) => many[figure] - few[figure])).toFixed(1);
  const fewUs = median(rounds.map(({ few }) => few.everyUs));
  console.log(`${title}: ${ratio("few")}; to as many with a tiny cache: ${ratio("uncached")}`);
  console.log(
    `  with few keys one is answered every ${fewUs.toFixed(0)} us, and the goal leaves ${(fewUs / goal - fewUs).toFixed(1)} more; it takes ${more("everyUs")} more, and of processor time ${more("kernelUs")} more in the kernel, ${more("userUs")} in the program`,
  );
}

/** Prints the cost of SQLite alone. */
async function printSqlite(
  stem: string,
  keys: { readonly few: number; readonly many: number },
): Promise<void> {
  const few = await SqliteAlone.open(`${stem}-few`, keys.few);
  const many = await SqliteAlone.open(`${stem}-many`, keys.many);
  for (const act of ["read", "write"] as const) {
    const rounds = Array.from({ length: 2 * ROUNDS }, () => [few[act](), many[act]()]).slice(
      ROUNDS,
    );
    const us = (side: number): string => median(rounds.map((round) => round[side] ?? 0)).toFixed(1);
    console.log(`  SQLite alone takes ${us(0)} us to ${act} a row of few, ${us(1)} of many`);
  }
  few.close();
  many.close();
}

/** Waits for the background scan after a start, which would distort the measurement. Returns the seconds waited. */
async function untilTreesAreBuilt(server: Server): Promise<number> {
  const startedMs = performance.now();
  for (;;) {
    const response = await fetch(`http://127.0.0.1:${server.port}/metrics`);
    if (/^gyre_anti_entropy_trees_built 1$/m.test(await response.text())) {
      return (performance.now() - startedMs) / 1000;
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}
