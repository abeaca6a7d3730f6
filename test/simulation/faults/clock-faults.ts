/** Wrong wall clocks. The monotonic clocks are unaffected. */
import type { ClockOptions } from "../options.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { defaultTerms } from "../terms.ts";
import type { FaultKit } from "./fault-kit.ts";

/** How long before a fault a value with a TTL is written. */
const WITNESS_LEAD_MS = 150;

/** Sets a clock forwards or backwards, by up to days, and leaves it there. */
export function jumpClock(kit: FaultKit): void {
  const { world, random } = kit;
  const { faults, clocks } = world.options;
  const node = world.node(random.pick(clocks?.wrongNodes ?? [0]));
  const byMs = Math.round(random.between(-faults.clockJumpByMs, faults.clockJumpByMs));
  world.count("clock jump");
  setClock(kit, node, node.jumpedMs + byMs);
}

/** Starts the other faults of clocks, if the world has any. */
export function wrongClocks(kit: FaultKit): void {
  const { clocks, seed } = kit.world.options;
  if (clocks !== undefined) new ClockFaults(kit, clocks, streamOf(seed, "wrong clocks")).start();
}

function setClock(kit: FaultKit, node: SimNode, wrongByMs: number): void {
  kit.trace(`clock ${node.index} ${wrongByMs}`);
  node.jump(wrongByMs - node.jumpedMs);
}

class ClockFaults {
  readonly #kit: FaultKit;
  readonly #options: ClockOptions;
  readonly #random: SeededRandom;

  constructor(kit: FaultKit, options: ClockOptions, random: SeededRandom) {
    this.#kit = kit;
    this.#options = options;
    this.#random = random;
  }

  start(): void {
    const { restartMs, strobeMs, blipMs } = this.#options;
    this.#repeat(restartMs, (node) => this.#restart(node));
    this.#repeat(strobeMs, (node) => this.#strobe(node));
    this.#repeat(blipMs, (node) => this.#blip(node));
  }

  #repeat(meanMs: number, fault: (node: SimNode) => void): void {
    const act = (): void => {
      const node = this.#kit.world.node(this.#random.pick(this.#options.wrongNodes));
      if (!node.alive) return;
      this.#writeWitness(node);
      this.#kit.later(WITNESS_LEAD_MS, () => {
        if (this.#random.chance(this.#options.besideDead)) this.#killPeerOf(node);
        fault(node);
      });
    };
    this.#kit.repeat(meanMs, act, this.#random);
  }

  /** A wrong time shows only in a value that should outlive it. */
  #writeWitness({ index }: SimNode): void {
    const { world, workload } = this.#kit;
    const keys = world.atlas.keysAt(index);
    if (keys.length === 0 || !world.node(index).alive) return;
    const key = this.#random.pick(keys);
    const terms = defaultTerms(copiesOf(key), key.isStrict);
    const ttlSeconds = this.#random.integer(2, 6);
    workload.write({ kind: "put", key, node: index, known: null, terms, ttlSeconds });
  }

  #probe({ index }: SimNode, withinMs: number): void {
    this.#kit.workload.probe(this.#kit.world.atlas.keysAt(index).slice(0, 2), withinMs);
  }

  #killPeerOf(node: SimNode): void {
    const kit = this.#kit;
    const peers = kit.world.nodes.filter((one) => one !== node && one.alive);
    if (peers.length < 2) return;
    const peer = this.#random.pick(peers);
    kit.world.count("wrong clock beside a dead peer");
    kit.down(peer);
    kit.later(this.#random.between(500, 3_000), () => kit.up(peer));
  }

  /** The new process has seen no jump, and has no sample of a peer's clock. */
  #restart(node: SimNode): void {
    const kit = this.#kit;
    kit.world.count("restart with a wrong clock");
    kit.down(node);
    setClock(kit, node, this.#drawError());
    kit.later(this.#random.between(1, 100), () => {
      kit.up(node);
      this.#probe(node, 300);
    });
  }

  /** Jumps to the same wrong time and back, again and again. */
  #strobe(node: SimNode): void {
    const kit = this.#kit;
    const wrongByMs = this.#drawError();
    const stepMs = this.#random.pick([20, 150, 600]);
    kit.world.count("clock strobe");
    for (let step = 0, steps = 2 * this.#random.integer(2, 5); step < steps; step++) {
      kit.later(step * stepMs, () => setClock(kit, node, step % 2 === 0 ? wrongByMs : 0));
    }
    // The second jump looks like a return.
    kit.later(2 * stepMs, () => this.#probe(node, stepMs));
  }

  /** Ahead until just after the node's next write, whose stamp outlasts the fault. */
  #blip(node: SimNode): void {
    const kit = this.#kit;
    setClock(kit, node, this.#random.integer(5_000, 90_000));
    this.#writeWitness(node);
    const written = node.rowsWritten;
    const check = (): void => {
      if (node.rowsWritten === written) kit.later(50, check);
      else {
        kit.world.count("clock ahead during a write");
        setClock(kit, node, 0);
        this.#probe(node, 1_000);
      }
    };
    kit.later(this.#random.between(1, 300), check);
  }

  /** Mostly ahead, which is the direction that destroys values. */
  #drawError(): number {
    const sizeMs = this.#options.wrongByMs * this.#random.between(0.2, 1);
    return Math.round(this.#random.chance(0.65) ? sizeMs : -sizeMs);
  }
}
