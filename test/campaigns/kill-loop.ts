/**
 * Repeated kill -9 under many writers. After each restart every acknowledged write must be intact. Runs one node, or
 * three of which one is killed at a time. Every third kill is followed by kills during startup, and every fourth comes
 * late enough to hit a WAL checkpoint. With `--checkpoint-pages`, every second kill waits until the log's header is
 * erased. The run fails unless the nodes made checkpoints on another thread.
 *
 *     npm run campaign -- kill [--rounds 50] [--runtime node|bun|deno] [--nodes 1|3] [--seed N] [--totals FILE]
 *         [--checkpoint-pages N] [--executable FILE | --build] [--released VERSION]
 */
import { closeSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../support/command-line.ts";
import { RUNTIMES, type Runtime } from "../support/harness/dev-cluster.ts";
import { ask, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { NO_WARM_UP, Totals } from "./campaign.ts";
import {
  CrashPrograms,
  checkUndamaged,
  PROGRAM_FLAGS,
  type ProgramOptions,
} from "./crash-programs.ts";
import { RegisterLoad } from "./register-load.ts";

/** A kill comes after a random number of acknowledged writes up to this, to hit every phase of a commit. */
const ACKS_BEFORE_KILL_MAX = 600;
/** Enough writes to grow the WAL past the checkpoint threshold of 8 MiB. */
const ACKS_BEFORE_LATE_KILL_MAX = 5_000;
/** With small checkpoints, these writes span several. */
const ACKS_BEFORE_EARLY_KILL_MAX = 300;
const LOG_HEADER_BYTES = 32;
/** Startup takes about 600 ms, including WAL recovery. */
const START_MS = 800;

export interface KillLoopOptions extends ProgramOptions {
  readonly rounds: number;
  readonly nodes: 1 | 3;
  readonly runtime: Runtime;
  readonly seed: number;
  readonly say?: (line: string) => void;
  readonly totals?: string;
}

export interface KillFigures {
  readonly kills: number;
  readonly killsDuringStart: number;
  readonly acknowledged: number;
  /** Writes that were in flight when their node died, or that got a 503. Each may or may not be stored. */
  readonly indeterminate: number;
  readonly missing: readonly string[];
  /** Those on another thread that the victims had reported before their kills. */
  readonly checkpoints: number;
  /** Kills that left an erased header. Those in the earlier steps of a checkpoint leave no sign. */
  readonly killsInCheckpoint: number;
  readonly releasedStarts: number;
}

const FIGURES = ["kills", "kills during a start", "acknowledged", "missing"];

class KillLoop {
  readonly #options: KillLoopOptions;
  readonly #cluster: ServeCluster;
  readonly #load: RegisterLoad;
  readonly #totals: Totals;
  readonly #programs: CrashPrograms;
  #checkpoints = 0;
  #killsInCheckpoint = 0;
  #kills = 0;
  #killsDuringStart = 0;

  constructor(options: KillLoopOptions) {
    this.#options = options;
    const regions = options.nodes === 1 ? ["eu"] : ["eu", "us", "ap"];
    this.#programs = new CrashPrograms(options);
    const { command: program, environment } = this.#programs;
    const cluster = new ServeCluster({
      nodes: options.nodes,
      regions,
      program,
      environment,
      flags: NO_WARM_UP,
    });
    this.#cluster = cluster;
    this.#totals = new Totals(options.totals, FIGURES);
    // Vary the seed, so that accumulated runs do not repeat the same timing.
    const seed = options.seed + this.#totals.of("kills");
    const urlOf = (node: number): string => cluster.node(node).url;
    this.#load = new RegisterLoad({ nodes: options.nodes, seed, urlOf });
  }

  async run(): Promise<KillFigures> {
    const { rounds, say } = this.#options;
    const load = this.#load;
    try {
      await this.#cluster.start();
      for (let round = 1; round <= rounds; round++) {
        const before = load.acknowledged.length;
        const missingBefore = load.missing.length;
        await this.#round(round);
        await load.verify(load.acknowledged.slice(before));
        this.#totals.add("acknowledged", load.acknowledged.length - before);
        this.#totals.add("missing", load.missing.length - missingBefore);
        this.#totals.save();
        say?.(
          `round ${round}: ${load.acknowledged.length - before} writes acknowledged, ${load.missing.length} missing so far`,
        );
      }
      // What an earlier round wrote must have survived all later kills as well.
      const missingBefore = load.missing.length;
      await load.verify(load.acknowledged);
      this.#totals.add("missing", load.missing.length - missingBefore);
      this.#totals.save();
    } finally {
      await this.#cluster.close();
      this.#programs.remove();
    }
    if (this.#options.totals !== undefined) say?.(`added up: ${this.#totals.describe()}`);
    return {
      kills: this.#kills,
      killsDuringStart: this.#killsDuringStart,
      acknowledged: load.acknowledged.length,
      indeterminate: load.indeterminate,
      missing: load.missing,
      checkpoints: this.#checkpoints,
      killsInCheckpoint: this.#killsInCheckpoint,
      releasedStarts: this.#programs.releasedStarts,
    };
  }

  async #round(round: number): Promise<void> {
    const load = this.#load;
    const victim = load.below(this.#options.nodes);
    const isSmall = this.#options.checkpointPages !== undefined;
    const usualMax = round % 4 === 0 ? ACKS_BEFORE_LATE_KILL_MAX : ACKS_BEFORE_KILL_MAX;
    const acksMax = isSmall ? ACKS_BEFORE_EARLY_KILL_MAX : usualMax;
    const isReleasedDue = this.#programs.isReleasedDue(round);
    await load.writeUntil(round, 1 + load.below(acksMax), async () => {
      await this.#killUnderLoad(victim, isSmall && round % 2 === 1);
      if (isReleasedDue) return;
      for (let again = round % 3 === 0 ? 1 + load.below(2) : 0; again > 0; again--) {
        await this.#cluster.restartFor(victim, load.below(START_MS));
        this.#kill(victim);
        this.#killsDuringStart++;
        this.#totals.add("kills during a start");
      }
      await this.#cluster.restart(victim);
    });
    if (isReleasedDue) await this.#openWithReleased(victim);
    await this.#cluster.untilAllUp();
    checkUndamaged(this.#cluster);
  }

  async #killUnderLoad(victim: number, aimsAtCheckpoint: boolean): Promise<void> {
    const node = this.#cluster.node(victim);
    const data = this.#cluster.dataOf(victim);
    if (aimsAtCheckpoint)
      await until(
        "a background checkpoint",
        async () => (await checkpointsOf(node.url)) || undefined,
      );
    this.#checkpoints += await checkpointsOf(node.url);
    if (aimsAtCheckpoint)
      await until("an erased header", () => isHeaderErased(data) || undefined, undefined, 0);
    this.#kill(victim);
    await node.ended;
    if (isHeaderErased(data)) this.#killsInCheckpoint++;
  }

  async #openWithReleased(victim: number): Promise<void> {
    await this.#programs.startReleased(() => this.#cluster.restart(victim));
    await this.#cluster.untilAllUp();
    await this.#load.verify(this.#load.acknowledged);
    this.#kill(victim);
    await this.#cluster.restart(victim);
  }

  #kill(victim: number): void {
    this.#cluster.node(victim).signal("SIGKILL");
    this.#kills++;
    this.#totals.add("kills");
  }
}

async function checkpointsOf(url: string): Promise<number> {
  const { body } = await ask(`${url}/metrics`);
  return Number(/^gyre_background_checkpoints_total (\d+)$/m.exec(body.toString())?.[1] ?? 0);
}

function isHeaderErased(data: string): boolean {
  const header = new Uint8Array(LOG_HEADER_BYTES);
  const log = openSync(join(data, "gyre.db-wal"), "r");
  try {
    return readSync(log, header) === header.length && header.every((byte) => byte === 0);
  } finally {
    closeSync(log);
  }
}

/** @throws Error on an unexpected response. Missing writes are returned in the result. */
export function killLoop(options: KillLoopOptions): Promise<KillFigures> {
  return new KillLoop(options).run();
}

async function main(): Promise<number> {
  const values = await readCommandLine({
    name: "npm run campaign -- kill",
    description: "kill -9 again and again under load: every acknowledged write must be there",
    options: {
      rounds: { type: "count", default: 50, description: "Kills" },
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Runtime of the nodes",
      },
      nodes: {
        type: "choice",
        of: ["1", "3"],
        default: "1",
        description: "A single node, or one of three",
      },
      ...PROGRAM_FLAGS,
      seed: { type: "count", default: 1, description: "Random seed" },
      totals: { type: "text", hint: "FILE", description: "Add the results to the totals in FILE" },
    },
  });
  const say = (line: string): void => console.log(line);
  const figures = await killLoop({
    rounds: values.rounds,
    runtime: values.runtime,
    nodes: values.nodes === "3" ? 3 : 1,
    seed: values.seed,
    executable: values.executable,
    build: values.build,
    released: values.released,
    checkpointPages: values["checkpoint-pages"],
    say,
    ...(values.totals !== undefined && { totals: values.totals }),
  });
  for (const line of figures.missing.slice(0, 20)) say(`MISSING ${line}`);
  say(
    `${values.executable ?? values.runtime}, ${values.nodes} node(s): ${figures.kills} kills, ${figures.killsDuringStart} of them during a start, ` +
      `${figures.acknowledged} acknowledged writes, ${figures.indeterminate} in flight at a kill, ${figures.missing.length} missing`,
  );
  const { checkpoints, killsInCheckpoint, releasedStarts } = figures;
  say(
    `${checkpoints} background checkpoints, at least ${killsInCheckpoint} kills inside one; a release opened ${releasedStarts} crashes`,
  );
  const isIdle =
    checkpoints === 0 || (values["checkpoint-pages"] !== undefined && killsInCheckpoint === 0);
  if (isIdle) say("FAILED: no kill has put a background checkpoint to the test");
  const failed = figures.missing.length + Number(isIdle);
  say(`${figures.kills} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

if (import.meta.main) process.exitCode = await main();
