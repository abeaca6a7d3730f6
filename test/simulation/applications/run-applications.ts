/** Runs a world of the profile `applications`, and judges it by what they were told (test/support/applications/). */
import { sleep } from "../../../src/env/worker.ts";
import { describeCall } from "../../support/applications/history.ts";
import { judgeAfterFaults, judgeHealthy } from "../../support/applications/rules.ts";
import { type Application, Workload } from "../../support/applications/workload.ts";
import { pendingSideRow } from "../checkers/convergence.ts";
import { FORM_LIMIT_MS, formCluster, membersNotUp, untilReady } from "../forming.ts";
import { machinesOf } from "../machines/sharing.ts";
import type { ApplicationOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimMachine } from "../sim-node.ts";
import type { World } from "../world.ts";
import { startApplication } from "./client-process.ts";
import { Listeners } from "./listeners.ts";

const WAIT_LIMIT_MS = 120_000;
const POLL_MS = 50;
/** Long enough for races after the nodes have given each other up. */
const CUT_MS = 5_000;
/** In message lifetimes, after the grace period: four quiet ones, and a round. */
const REAP_LIVES = 5;
/** Stories pause the longer the shorter the links are, so that all worlds have about as many calls. */
const PAUSE_MS_MAX = 1_200;
const PAUSE_ROUND_TRIPS = 12;

export class ApplicationRun {
  readonly #world: World;
  readonly #options: ApplicationOptions;
  readonly #random: SeededRandom;
  readonly #listeners: Listeners;
  readonly #machines: readonly SimMachine[];
  readonly #workload: Workload;
  /** One for each machine, which has run from the start. */
  readonly #lasting: readonly Application[];
  #applications: readonly Application[];

  constructor(world: World, options: ApplicationOptions) {
    const { seed, network, reaping } = world.options;
    const roundTripMs = 2 * Math.max(...network.farMs.flat());
    this.#world = world;
    this.#options = options;
    this.#random = streamOf(seed, "applications");
    this.#listeners = new Listeners(world, this.#random.fork());
    this.#machines = machinesOf(world.nodes);
    this.#lasting = this.#machines.map((machine) => this.#startApplication(machine));
    this.#applications = this.#lasting;
    this.#workload = new Workload({
      applications: () => this.#applications,
      random: this.#random.fork(),
      sleep: (delayMs) => sleep(world.clock, delayMs),
      prefix: "story-",
      roundTripMs,
      pauseMs: Math.max(0, PAUSE_MS_MAX - PAUSE_ROUND_TRIPS * roundTripMs),
      reapMs: reaping === null ? 0 : reaping.graceMs + REAP_LIVES * reaping.messageLifeMs,
      hasFaults: options.events === "faults",
      onCall: (call) => world.trace.add(world.nowMs, `${call.key}: ${describeCall(call)}`),
    });
  }

  get totals(): { readonly operations: number; readonly acknowledged: number } {
    const { calls } = this.#workload.recorder;
    const acknowledged = calls.filter(
      (call) => call.kind !== "read" && call.outcome === "acknowledged",
    );
    return { operations: calls.length, acknowledged: acknowledged.length };
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { events, stories } = this.#options;
    await formCluster(world);
    await this.#untilAllUp();
    const endMs = world.nowMs + world.options.safetyMs;
    let isOver = false;
    const running = this.#watch(this.#workload.run(stories, () => isOver));
    const first = this.#random.below(this.#machines.length);
    for (let turn = first; events !== "none" && world.nowMs < endMs; turn++) {
      await this.#pass(this.#random.between(0, 500));
      const machine = this.#machines[turn % this.#machines.length] as SimMachine;
      await (events === "restarts" ? this.#restart(machine) : this.#strike(machine));
      // Nothing is reaped until every process has run for a while.
      if (world.options.reaping !== null && this.#random.chance(0.5)) break;
    }
    await world.clock.run(Math.max(endMs, world.nowMs + 300));
    isOver = true;
    await running("the stories have ended");
    await world.clock.runUntil(
      () => pendingSideRow(world) === null,
      WAIT_LIMIT_MS,
      "no hint is left",
    );
    await this.#watch(this.#workload.finish())("the final reads have ended");
    this.#judge();
  }

  #judge(): void {
    const world = this.#world;
    const { events } = this.#options;
    const { scenes, recorder } = this.#workload;
    world.count(`applications beside ${events}`);
    for (const [scene, times] of scenes) world.count(scene, times);
    const breaches = judgeHealthy(recorder.calls);
    if (events === "faults" && breaches.some(({ rule }) => rule === "several-winners"))
      world.count("several winners beside faults");
    for (const { rule, text } of events === "faults" ? judgeAfterFaults(recorder.calls) : breaches)
      world.violate(rule, text);
    for (const [error, times] of recorder.errors) {
      world.count(`call failed beside ${events}`, times);
      // Failed calls would pass the rules.
      if (events !== "faults") world.violate("failed-calls", `${times} x ${error}`);
    }
  }

  async #restart(machine: SimMachine): Promise<void> {
    this.#world.count("orderly restart");
    const stops = machine.nodes.map((node) => this.#listeners.stop(node));
    await this.#watch(Promise.all(stops))("the machine has stopped");
    await this.#pass(this.#random.pick([5, 200, 800]));
    await this.#boot(machine);
  }

  /** Kills the machine, or cuts it off from all others or from one. Applications still reach it then. */
  async #strike(machine: SimMachine): Promise<void> {
    const { network } = this.#world;
    if (this.#random.chance(0.3)) {
      this.#world.count("machine killed beside applications");
      for (const node of machine.nodes) this.#listeners.kill(node);
      await this.#pass(this.#random.pick([50, 500, 3_000]));
      return await this.#boot(machine);
    }
    this.#world.count("machine cut off beside applications");
    const others = this.#machines.filter((other) => other !== machine);
    // Behind a single cut link both ends have a quorum, and so each may have a judge.
    const beyond = this.#random.chance(0.3) ? others : [this.#random.pick(others)];
    for (const { index: inside } of machine.nodes) {
      for (const { index: outside } of beyond.flatMap(({ nodes }) => nodes)) {
        network.cut(inside, outside);
        network.cut(outside, inside);
      }
    }
    await this.#pass(CUT_MS);
    network.heal();
    await this.#untilAllUp();
  }

  /** The lasting clients avoid the machine for a while, so a new one sends it half of all calls. */
  async #boot(machine: SimMachine): Promise<void> {
    for (const { index } of machine.nodes) this.#world.boot(index);
    await untilReady(this.#world, FORM_LIMIT_MS, POLL_MS);
    const fresh = this.#startApplication(machine);
    this.#applications = this.#lasting.flatMap((lasting) => [lasting, fresh]);
    await this.#untilAllUp();
  }

  /** What `gyre cluster can-stop` waits for. */
  async #untilAllUp(): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + WAIT_LIMIT_MS;
    while ((await membersNotUp(world)).length > 0) {
      if (world.nowMs > endMs) throw new Error("The members do not see each other up");
      await this.#pass(4 * POLL_MS);
    }
  }

  #startApplication(home: SimMachine): Application {
    return startApplication(this.#world, this.#listeners, home, this.#random.fork());
  }

  #pass(durationMs: number): Promise<void> {
    return this.#world.clock.run(this.#world.nowMs + durationMs);
  }

  /** The result lets time pass until the task has ended, and rejects if that did. */
  #watch(task: Promise<unknown>): (what: string) => Promise<void> {
    let hasEnded = false;
    void Promise.allSettled([task]).then(() => {
      hasEnded = true;
    });
    return async (what) => {
      await this.#world.clock.runUntil(() => hasEnded, WAIT_LIMIT_MS, what);
      await task;
    };
  }
}
