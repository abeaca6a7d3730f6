/**
 * Faults that strike all nodes of a machine at once: at random moments, and at the steps of a relabelling or a rebalance
 * round. Those steps are brief, and most come after the other faults have ended. Draws from its own random stream.
 */
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import { machinesOf, presentOn } from "../machines/sharing.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { defaultTerms } from "../terms.ts";
import { loseDatabases, worst } from "./disk-faults.ts";
import type { FaultKit } from "./fault-kit.ts";
import { linksAround } from "./network-faults.ts";

/** Mostly long enough for the other nodes to turn to fallbacks. */
const AWAY_MS = [200, 3_000] as const;
/** The nodes of a machine do not start at the same instant. */
const STARTS_WITHIN_MS = 100;
const WRITES_INSIDE = 5;
/** Per world. Each may force a round to restart. */
const FAULTS_AT_STEPS_MAX = 2;
/** Some members know of the step by then, and others do not. */
const AFTER_STEP_MS = 100;

type Fault = "crashed" | "paused" | "cut off" | "lost its disk";

export class MachineFaults {
  readonly #kit: FaultKit;
  readonly #random: SeededRandom;
  #open = 0;
  #leftAtSteps = FAULTS_AT_STEPS_MAX;

  constructor(kit: FaultKit) {
    this.#kit = kit;
    this.#random = streamOf(kit.world.options.seed, "faults of machines");
  }

  /** Faults that have not ended yet. */
  get open(): number {
    return this.#open;
  }

  start(): void {
    const { machines } = this.#kit.world.options;
    if (machines === undefined) return;
    const repeat = (meanMs: number, fault: Fault): void =>
      this.#kit.repeat(meanMs, () => this.#strike(fault), this.#random);
    repeat(machines.crashMs, "crashed");
    repeat(machines.pauseMs, "paused");
    repeat(machines.cutMs, "cut off");
    repeat(machines.loseDiskMs, "lost its disk");
  }

  /** Called with each new layout, inside the commit that stores it. */
  atStep({ relabelling, change }: LayoutDocument): void {
    if (relabelling === undefined && change?.round == null) return;
    const { atSteps = 0 } = this.#kit.world.options.machines ?? {};
    if (this.#leftAtSteps === 0 || !this.#random.chance(atSteps)) return;
    this.#leftAtSteps--;
    const fault = this.#random.pick<Fault>(["crashed", "paused", "cut off", "lost its disk"]);
    this.#after(this.#random.between(0, AFTER_STEP_MS), () => this.#strike(fault));
  }

  #strike(fault: Fault): void {
    const { world, workload } = this.#kit;
    const nodes = this.#victim(fault);
    if (nodes === null) return;
    this.#note(`machine ${fault}`, nodes);
    const forMs = this.#random.between(...AWAY_MS);
    const keys = new Set(nodes.flatMap(({ index }) => world.atlas.keysAt(index)));
    workload.probe([...keys], forMs);
    switch (fault) {
      case "crashed":
        for (const node of nodes) this.#kit.down(node);
        this.#restart(nodes, forMs);
        break;
      case "lost its disk":
        loseDatabases(this.#kit, nodes);
        this.#restart(nodes, forMs);
        break;
      case "paused":
        for (const node of nodes) if (node.alive) node.process?.stall(forMs);
        this.#after(forMs, () => undefined);
        break;
      case "cut off":
        this.#cutOff(nodes, forMs);
    }
  }

  /** The nodes of a machine that has several. The faults of single nodes cover the other machines. */
  #victim(fault: Fault): readonly SimNode[] | null {
    const { present, atlas } = this.#kit.world;
    const shared = machinesOf(present)
      .map(presentOn)
      .filter((nodes) => nodes.length > 1);
    if (fault !== "lost its disk") return shared.length === 0 ? null : this.#random.pick(shared);
    return worst(
      this.#kit,
      shared.filter((nodes) => atlas.mayLoseDatabases(nodes.map(({ index }) => index))),
      (nodes) =>
        nodes.some(({ index }) => atlas.keysAt(index).some((key) => atlas.hurts(index, key))),
    );
  }

  #restart(nodes: readonly SimNode[], afterMs: number): void {
    const kit = this.#kit;
    for (const node of nodes) {
      this.#after(afterMs + this.#random.between(0, STARTS_WITHIN_MS), () => {
        // `up` may crash the node again, and only the fault phase would restart it then.
        if (!kit.over) kit.up(node);
        else if (!node.alive && node.part === "here") kit.world.boot(node.index);
      });
    }
  }

  #cutOff(nodes: readonly SimNode[], forMs: number): void {
    const { world } = this.#kit;
    const links = linksAround(world, nodes);
    for (const [from, to] of links) world.network.cut(from, to);
    writeInside(this.#kit, nodes, forMs, this.#random);
    this.#after(forMs, () => {
      for (const [from, to] of links) world.network.mend(from, to);
    });
  }

  /** Unlike `FaultKit.later`, it also acts after the fault phase. */
  #after(delayMs: number, act: () => void): void {
    this.#open++;
    this.#kit.world.clock.after(delayMs, () => {
      this.#open--;
      act();
    });
  }

  #note(fault: string, nodes: readonly SimNode[]): void {
    const { world } = this.#kit;
    this.#kit.trace(`${fault}: ${nodes.map(({ index }) => index).join(" ")}`);
    world.count(fault);
    const document = world.ring?.newest?.document;
    if (document?.relabelling !== undefined) world.count(`${fault} while relabelling`);
    if (document?.change?.round != null) world.count(`${fault} in a round`);
  }
}

/**
 * Clients go on writing at a machine that is cut off. Its nodes still reach each other, and so have fallbacks. Those
 * complete a quorum before the machine is labelled, and must not afterwards.
 */
export function writeInside(
  { world, workload }: Pick<FaultKit, "world" | "workload">,
  nodes: readonly SimNode[],
  withinMs: number,
  random: SeededRandom,
): void {
  const keys = [...world.ledger.keys.values()].filter(({ kind }) => kind === "plain");
  if (keys.length === 0) return;
  for (let i = 0; i < WRITES_INSIDE; i++) {
    const key = random.pick(keys);
    const node = random.pick(nodes);
    world.clock.after(random.between(0, withinMs), () => {
      if (!node.alive) return;
      const terms = defaultTerms(copiesOf(key), key.isStrict);
      workload.write({ kind: "put", key, node: node.index, known: null, terms });
    });
  }
}
