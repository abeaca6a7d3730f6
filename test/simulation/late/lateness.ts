/**
 * Lets minutes and hours pass: while a node is paused with requests queued at it, and while a proxy holds requests.
 * Idle nodes cost as much to simulate as busy ones, so mostly all nodes are paused for the middle of such a wait.
 */
import { converge, membershipIsAtRest, strictTermsOf } from "../healing.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";
import { staysAvailableBesidePausedOwner } from "./paused-owner.ts";
import { HangingProxy, RELEASE_WITHIN_MS, unitOf } from "./proxy.ts";
import { startsTtlsWhenApplied } from "./waiting-ttl.ts";

/** Clients are active for this long before and after a wait. */
const BUSY_MS = 800;
const BUSY_OPERATIONS = 6;
/** After a long wait, nodes that have just resumed need this long to sweep ledgers and reap keys. */
const CLEAN_UP_MS = 1_000;
/** Long enough for the reaper to wake, and to note the rows. */
const FIRST_IDLE_MAX_MS = 60_000;
const LOOK_MS = 50;
/** How long a restarted node runs beside paused ones. */
const ALONE_MAX_MS = 120_000;

export class Lateness {
  readonly #world: World;
  readonly #workload: Workload;
  readonly #random: SeededRandom;
  readonly #proxy: HangingProxy;

  /** The proxy hangs from now on. */
  constructor(world: World, workload: Workload) {
    this.#world = world;
    this.#workload = workload;
    this.#random = streamOf(world.options.seed, "long pauses");
    this.#proxy = new HangingProxy(world);
    world.network.proxy = this.#proxy;
  }

  /** Pauses one node, while the clients give up on it and go on writing at the others. */
  async afterFaults(): Promise<void> {
    const world = this.#world;
    const { pauseMs = 0, othersRun = false } = world.options.late ?? {};
    this.#proxy.isHanging = false;
    const running = world.present.filter(({ alive }) => alive);
    if (pauseMs === 0 || running.length === 0) return;
    const paused = this.#random.pick(running);
    world.count(`node paused for ${unitOf(pauseMs)}`);
    if (othersRun) world.count("node paused while the others run");
    // The pause begins in the middle of some operations.
    const leadMs = this.#random.between(0, BUSY_MS / 2);
    this.#keepBusy([...running, paused, paused]);
    await this.#wait(leadMs);
    this.#pause([paused], 2 * BUSY_MS + pauseMs);
    const pausedProcess = paused.process;
    await this.#wait(BUSY_MS);
    // This includes nodes that have restarted meanwhile. Simulating a day of their gossip would take minutes.
    const others = world.present.filter((node) => node.alive && node !== paused);
    if (othersRun) await this.#wait(pauseMs);
    else {
      this.#pause(others, pauseMs);
      const processes = [pausedProcess, ...others.map(({ process }) => process)];
      await this.#waitPausingRestarted(processes, pauseMs);
    }
    this.#keepBusy(running);
    await this.#wait(BUSY_MS);
    this.#proxy.release(0.5);
    this.#keepBusy(running);
    await this.#wait(BUSY_MS);
  }

  /** Delivers all that the proxy still holds, and runs the world's trial. REQUIRES: the owners have converged. */
  async afterHealing(): Promise<void> {
    const world = this.#world;
    const { idleMs = 0, trial = null } = world.options.late ?? {};
    if (trial !== null) {
      const run =
        trial === "paused-owner" ? staysAvailableBesidePausedOwner : startsTtlsWhenApplied;
      await run(world, this.#workload);
    } else if (this.#proxy.isEmpty) return;
    if (idleMs > 0) await this.#idle(idleMs);
    // Other writes may come first, and drop the expired receipts.
    if (this.#random.chance(0.5)) this.#keepBusy(world.present);
    this.#proxy.release(1);
    await this.#wait(Math.max(BUSY_MS, RELEASE_WITHIN_MS));
    await world.clock.runUntil(() => this.#workload.open === 0, 60_000, "the late requests end");
    await membershipIsAtRest(world);
    await converge(world);
  }

  /** The reaper takes only rows that it has seen unchanged before a long wait, so the nodes run once in between. */
  async #idle(forMs: number): Promise<void> {
    const { present } = this.#world;
    const firstMs = Math.min(forMs / 2, FIRST_IDLE_MAX_MS);
    this.#pause(present, firstMs);
    await this.#wait(firstMs + LOOK_MS);
    this.#pause(present, forMs - firstMs);
    await this.#wait(forMs - firstMs + this.#random.pick([0, CLEAN_UP_MS, CLEAN_UP_MS]));
  }

  /** A node that was down when it was to pause starts alone. After a while it is paused too. */
  async #waitPausingRestarted(paused: readonly SimNode["process"][], forMs: number): Promise<void> {
    const endMs = this.#world.nowMs + forMs;
    if (forMs > ALONE_MAX_MS) {
      await this.#wait(ALONE_MAX_MS);
      const restarted = this.#world.present.filter(
        ({ alive, process }) => alive && !paused.includes(process),
      );
      this.#pause(restarted, forMs - ALONE_MAX_MS);
    }
    await this.#world.clock.run(endMs);
  }

  #pause(nodes: readonly SimNode[], forMs: number): void {
    for (const { index, process } of nodes) {
      this.#world.trace.add(this.#world.nowMs, `pause ${index} ${forMs}`);
      process?.stall(forMs);
    }
  }

  #wait(forMs: number): Promise<void> {
    return this.#world.clock.run(this.#world.nowMs + forMs);
  }

  /** Starts operations at these nodes within `BUSY_MS`. */
  #keepBusy(nodes: readonly SimNode[]): void {
    const { clock, ledger } = this.#world;
    const random = this.#random;
    const workload = this.#workload;
    for (let i = 0; i < BUSY_OPERATIONS; i++) {
      const key = random.pick([...ledger.keys.values()]);
      const node = random.pick(nodes).index;
      const kind = random.pick(["put", "put", "delete", "get"] as const);
      clock.after(random.between(0, BUSY_MS), () => {
        if (workload.kinds !== null) workload.kinds.startRandom(key, node);
        else if (kind === "get") workload.read({ key, node, terms: strictTermsOf(key) });
        else workload.write({ kind, key, node, known: null, repeats: true });
      });
    }
  }
}
