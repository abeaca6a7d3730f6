/** One node with many keys beside the same node with few: memory, restart, uncached gets, puts, stalls. */
import { join } from "node:path";
import { Load } from "./load.ts";
import type { LoopStall, Runtime, Server, Workspace } from "./servers.ts";
import { SqliteAlone } from "./sqlite-alone.ts";
import { loadOn, median } from "./usual.ts";

const TURNS = 15;
const TURN_SECONDS = 0.5;
const WARM_UP_SECONDS = 10;
/** The rate with many keys, to that with few. */
const GOALS = { GET: 0.9, PUT: 0.85 };
const CACHE_FILLING_KEYS = 200_000;
const BATCH = 1_000;
const BATCHES_AT_ONCE = 8;

export async function runMillion(
  runtime: Runtime,
  workspace: Workspace,
  port: number,
  keys: { readonly few: number; readonly many: number },
): Promise<void> {
  const few = workspace.node(runtime, `${runtime}-few`, port);
  const many = workspace.node(runtime, `${runtime}-many`, port + 1);
  // The few keys fit the usual cache. Without it, what is compared is the size of the database alone.
  const flags = ["--cache-bytes", "1MiB"];
  const uncached = workspace.node(runtime, `${runtime}-uncached`, port + 2, { flags });
  const servers = [few, many, uncached];
  const fewUs = { GET: 0, PUT: 0 };
  await Promise.all(servers.map((server) => server.start()));
  try {
    await fill(few, keys.few);
    await fill(uncached, keys.few);
    const startedMs = performance.now();
    await fill(many, keys.many);
    const fillS = (performance.now() - startedMs) / 1000;
    const fillMiB = many.residentMiB("VmHWM");
    await many.stop();
    const stalls: LoopStall[] = [];
    many.onStall = (stall) => stalls.push(stall);
    const readyMs = await many.start();
    console.log(
      `${runtime}  ${keys.many} keys: filled at ${Math.round(keys.many / fillS)} puts/s, restart to ready ${(readyMs / 1000).toFixed(2)} s`,
    );
    const treesS = await untilTreesAreBuilt(many);
    console.log(`${runtime}  trees of all keys built again ${treesS.toFixed(0)} s after that`);
    // A cache that still has room takes in every record that is read, which no node does for long.
    const cached = Math.min(keys.many, CACHE_FILLING_KEYS);
    await new Load({ ...loadOn([many], "GET", 0), keys: cached, isFill: true }).run();
    stalls.length = 0;
    for (const method of ["GET", "PUT"] as const) {
      const rateOf = async (server: Server, count: number, seconds: number): Promise<number> => {
        const options = { ...loadOn([server], method, seconds), keys: count, warmupSeconds: 0.1 };
        const { perSecond, failures } = await new Load(options).run();
        if (failures > 0) throw new Error(`${failures} requests have failed`);
        return perSecond;
      };
      const turn = async (seconds: number) => {
        const rate = await rateOf(many, keys.many, seconds);
        const fewRate = await rateOf(few, keys.few, seconds);
        const toUncached = rate / (await rateOf(uncached, keys.few, seconds));
        return { fewRate, toFew: rate / fewRate, toUncached };
      };
      const turns = [await turn(WARM_UP_SECONDS)];
      while (turns.length <= TURNS) turns.push(await turn(TURN_SECONDS));
      const ratio = (to: "toFew" | "toUncached"): string =>
        median(turns.slice(1).map((one) => one[to])).toFixed(2);
      fewUs[method] = 1e6 / median(turns.slice(1).map(({ fewRate }) => fewRate));
      console.log(
        `${runtime}  ${method} with ${keys.many} keys, to ${keys.few}: ${ratio("toFew")}; to as many with next to no cache: ${ratio("toUncached")}`,
      );
    }
    // What a thread runs for so long at a stretch is a collection of garbage: each request takes microseconds.
    const ranMs = Math.max(0, ...stalls.map((stall) => stall.ranMs));
    console.log(`${runtime}  longest computation at a stretch ${ranMs.toFixed(0)} ms (goal 50)`);
    console.log(
      `${runtime}  most resident memory ${many.residentMiB("VmHWM")} MiB (goal 400), while batches filled it ${fillMiB} MiB`,
    );
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
  if (runtime === "node") await tellLimits(join(workspace.path, runtime), keys, fewUs);
}

/** Sets what the goals leave for the larger database against what SQLite alone needs more there. */
async function tellLimits(
  stem: string,
  keys: { readonly few: number; readonly many: number },
  fewUs: Readonly<Record<keyof typeof GOALS, number>>,
): Promise<void> {
  const few = await SqliteAlone.open(`${stem}-few`, keys.few);
  const many = await SqliteAlone.open(`${stem}-many`, keys.many);
  for (const [method, act] of [
    ["GET", "read"],
    ["PUT", "write"],
  ] as const) {
    const turns = Array.from({ length: 2 * TURNS }, () => [few[act](), many[act]()]).slice(TURNS);
    const us = (side: number): string => median(turns.map((turn) => turn[side] ?? 0)).toFixed(1);
    const leftUs = fewUs[method] * (1 / GOALS[method] - 1);
    console.log(
      `  with few keys a ${method} is answered every ${fewUs[method].toFixed(0)} us, and the goal leaves ${leftUs.toFixed(1)} more; SQLite alone takes ${us(0)} us to ${act} a row of few, ${us(1)} of many`,
    );
  }
  few.close();
  many.close();
}

/** A start reads every row once in the background: what is measured before that is over is both. Returns the seconds it took. */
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

async function fill(server: Server, keys: number): Promise<void> {
  const value = Buffer.from("x".repeat(100)).toString("base64");
  let next = 0;
  const worker = async (): Promise<void> => {
    for (let at = next; at < keys; at = next) {
      next += BATCH;
      const ops = Array.from({ length: BATCH }, (_, i) => ({
        op: "put",
        key: `key-${at + i}`,
        value,
      }));
      const response = await fetch(`http://127.0.0.1:${server.port}/v1/batch/default`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ ops }),
      });
      if (!response.ok) throw new Error(`batch: ${response.status} ${await response.text()}`);
      await response.arrayBuffer();
    }
  };
  await Promise.all(Array.from({ length: BATCHES_AT_ONCE }, worker));
}
