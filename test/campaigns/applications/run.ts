/** One run: applications work while the nodes are restarted in turn, and what they were told is judged. */
import { setTimeout as sleep } from "node:timers/promises";
import { MESSAGE_LIFE_MS, QUIET_LIVES } from "../../../src/core/base/limits.ts";
import type { Call } from "../../support/applications/history.ts";
import type { Recorder } from "../../support/applications/recorder.ts";
import { type Breach, judgeHealthy } from "../../support/applications/rules.ts";
import { type Application, Workload } from "../../support/applications/workload.ts";
import { seededRandom } from "../../support/cluster-world.ts";
import { until } from "../../support/harness/requests.ts";
import { untilRisen } from "../upgrade/cluster-version.ts";
import { Deployment, type Shape, type Site } from "./deployment.ts";
import { judgeAsReleased } from "./no-worse.ts";
import { Visitors } from "./visitors.ts";

/** A row is reaped once it and every node have been quiet for this long. */
const REAP_MS = QUIET_LIVES * MESSAGE_LIFE_MS;
/** Stories at a time, which go on for at least this long. By then nearly each waits for its key to be reaped. */
const WAITING = { stories: 60, beginningMs: 30_000 };
/** The reapers get this long after the first row, before restarts stop them again. */
const REAPING_MS = 45_000;
const VISITORS = 3;
const WAIT_MAX_MS = 600_000;

export interface RunOptions extends Shape {
  readonly seed: number;
  /** Keys that are worked on at a time. */
  readonly stories: number;
  /** How often each node is restarted, after the upgrade if there is one. */
  readonly restarts: number;
  /** The calls before each restart, and after the last. */
  readonly callsPerStep: number;
  /** Adds about eight minutes, in which keys are reaped and then written again. */
  readonly reaping?: boolean;
}

/** One group of applications, with keys of its own. */
export interface Part {
  readonly title: string;
  readonly calls: readonly Call[];
  readonly scenes: ReadonlyMap<string, number>;
  /** Breaches of the rules, and calls that failed. */
  readonly faults: readonly string[];
}

/** Applications at work. `end` lets them finish their stories, and `judge` reads their keys for the last time. */
interface Load {
  readonly recorder: Recorder;
  end(): Promise<void>;
  judge(): Promise<Part>;
}

interface Kind {
  readonly title: string;
  readonly applications: (site: Site) => readonly (Application | undefined)[];
  /** Nodes or clients of the previous release take part. */
  readonly isMixed?: boolean;
  readonly waitsForReaping?: boolean;
}

const TODAY: Kind = { title: "plain keys", applications: (site) => [site.application] };
const REAPED: Kind = { ...TODAY, title: "reaped keys", waitsForReaping: true };
const BEFORE: Kind = {
  title: "before the upgrade",
  applications: (site) => [site.oldApplication],
  isMixed: true,
};
const DURING: Kind = {
  title: "during the upgrade",
  applications: (site) => [site.application, site.oldApplication],
  isMixed: true,
};

/** @throws Error if a node does not stop or start, or a call fails with another error than the client's. */
export async function runApplications(
  options: RunOptions,
  say: (line: string) => void = () => undefined,
): Promise<Part[]> {
  const deployment = new Deployment(options);
  const run = new Run(deployment, options, say);
  try {
    await deployment.start();
    return await run.play();
  } finally {
    run.abandon();
    await deployment.cluster.close();
  }
}

class Run {
  readonly #deployment: Deployment;
  readonly #options: RunOptions;
  readonly #say: (line: string) => void;
  readonly #random: { below(limit: number): number };
  readonly #loads: Load[] = [];
  readonly #abandoned = new AbortController();
  /** Rejects with the first error of a load. */
  readonly #failure = Promise.withResolvers<never>();

  constructor(deployment: Deployment, options: RunOptions, say: (line: string) => void) {
    this.#deployment = deployment;
    this.#options = options;
    this.#say = say;
    this.#random = seededRandom(options.seed);
  }

  async play(): Promise<Part[]> {
    await Promise.race([this.#steps(), this.#failure.promise]);
    this.#say("Waiting for the hints, and reading all keys");
    await until(
      "all hints to be delivered",
      async () => (await this.#deployment.metric("gyre_hints")) === 0 || undefined,
    );
    const parts: Part[] = [];
    for (const load of this.#loads) parts.push(await load.judge());
    return parts;
  }

  /** Ends all waits, so that nothing goes on after a failure. */
  abandon(): void {
    this.#abandoned.abort();
  }

  async #steps(): Promise<void> {
    const { released, restarts, reaping } = this.#options;
    this.#startVisitors();
    if (released !== undefined) await this.#upgrade();
    const load = this.#start(TODAY);
    const waiting = reaping ? this.#start(REAPED) : undefined;
    for (let round = 0; round < restarts; round++) await this.#restartAll(load);
    if (waiting !== undefined) {
      await this.#sleep(WAITING.beginningMs);
      const woken = waiting.end();
      await Promise.all([woken, this.#untilReaped().then(() => this.#restartAll(load))]);
    }
    await this.#step(load);
    this.#say("Finishing the stories");
    await Promise.all(this.#loads.map((each) => each.end()));
  }

  async #upgrade(): Promise<void> {
    const before = this.#start(BEFORE);
    await this.#step(before);
    await before.end();
    const during = this.#start(DURING);
    await this.#restartAll(during);
    await untilRisen(this.#deployment.cluster);
    this.#say("The cluster version has risen");
    await this.#step(during);
    await during.end();
  }

  async #restartAll(load: Load): Promise<void> {
    for (const index of this.#deployment.cluster.nodes.keys()) {
      await this.#step(load);
      this.#say(`Restarting node ${index}`);
      await this.#deployment.restart(index);
    }
  }

  async #untilReaped(): Promise<void> {
    const reaped = (): Promise<number> => this.#deployment.metric("gyre_rows_reaped_total");
    await until("reaping", async () => (await reaped()) > 0 || undefined, WAIT_MAX_MS, 1_000);
    await this.#sleep(REAPING_MS);
    this.#say(`${await reaped()} rows are reaped`);
  }

  /** Counts calls and not time, so that a slow machine tests as much. */
  async #step({ recorder }: Load): Promise<void> {
    const enough = recorder.calls.length + this.#options.callsPerStep;
    const isDone = (): true | undefined => {
      this.#abandoned.signal.throwIfAborted();
      return recorder.calls.length >= enough || undefined;
    };
    await until("the applications' calls", isDone, WAIT_MAX_MS);
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep(delayMs, undefined, { signal: this.#abandoned.signal });
  }

  #start({ title, applications, isMixed = false, waitsForReaping = false }: Kind): Load {
    const all = (): Application[] =>
      this.#deployment
        .sites()
        .flatMap(applications)
        .filter((each) => each !== undefined);
    const workload = new Workload({
      applications: all,
      random: this.#random,
      sleep: (delayMs) => this.#sleep(delayMs),
      prefix: `part${this.#loads.length}/`,
      roundTripMs: this.#options.roundTripMs,
      reapMs: waitsForReaping ? REAP_MS : 0,
      // Makes every updateJson merge siblings, without which the previous release loses updates.
      hasFaults: isMixed,
    });
    const stores = all()[0]?.stores ?? [];
    const hasUsedAll = (): boolean =>
      waitsForReaping || stores.every(({ name }) => workload.scenes.has(`delete through ${name}`));
    const stories = waitsForReaping ? WAITING.stories : this.#options.stories;
    return this.#track(title, workload, isMixed ? judgeAsReleased : judgeHealthy, (isOver) =>
      workload.run(stories, () => isOver() && (hasUsedAll() || this.#abandoned.signal.aborted)),
    );
  }

  #startVisitors(): void {
    const visitors = new Visitors({
      adapters: () => this.#deployment.sites().map(({ atomic }) => atomic),
      random: this.#random,
      roundTripMs: this.#options.roundTripMs,
    });
    this.#track("sessions and limits", visitors, judgeHealthy, (isOver) =>
      visitors.run(VISITORS, isOver),
    );
  }

  #track(
    title: string,
    source: Workload | Visitors,
    judge: (calls: readonly Call[]) => Breach[],
    run: (isOver: () => boolean) => Promise<void>,
  ): Load {
    const { recorder, scenes } = source;
    let isEnding = false;
    const ended = run(() => isEnding || this.#abandoned.signal.aborted);
    ended.catch(this.#failure.reject);
    const load: Load = {
      recorder,
      end: () => {
        isEnding = true;
        return ended;
      },
      judge: async () => {
        const calls = await source.finish();
        const faults = [
          ...judge(calls).map(({ rule, text }) => `${rule}: ${text}`),
          ...[...recorder.errors].map(([error, count]) => `failed: ${count} times ${error}`),
          ...(source instanceof Visitors ? source.wrongCounts : []).map((t) => `wrong-count: ${t}`),
        ];
        return { title, calls, scenes, faults };
      },
    };
    this.#loads.push(load);
    return load;
  }
}
