/**
 * What the supervisors of `--cores` do when their operator changes the number. All members restart with it. A new member
 * starts once the cluster allows stripes, and a surplus member orders its own leave. Draws from its own random stream.
 */
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { FaultKit } from "../faults/fault-kit.ts";
import { CORES_MAX } from "../machines/draw-supervisors.ts";
import { machinesOf } from "../machines/sharing.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimMachine, SimNode } from "../sim-node.ts";
import type { SimProcess } from "../sim-process.ts";
import type { World } from "../world.ts";

const POLL_MS = 400;
/** Rounds are brief, so few changes would fall into one by chance. This share of rounds gets one. */
const IN_ROUND_SHARE = 0.3;

export class Supervisors {
  readonly #kit: FaultKit;
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #onLeave: (node: SimNode) => void;

  /** `onLeave` is called whenever a surplus member has ordered its leave. */
  constructor(kit: FaultKit, onLeave: (node: SimNode) => void) {
    this.#kit = kit;
    this.#world = kit.world;
    this.#random = streamOf(kit.world.options.seed, "supervisors");
    this.#onLeave = onLeave;
  }

  /** Members that have yet to start, or to leave. */
  get open(): number {
    const members = this.#world.present.filter(({ supervision }) => supervision !== null);
    return machinesOf(members).flatMap(unstartedOn).length + members.filter(isSurplus).length;
  }

  start(): void {
    const { supervisors } = this.#world.options.machines ?? {};
    if (supervisors === undefined) return;
    this.#world.onBooted = (node, process) => this.#supervise(node, process);
    this.#kit.repeat(supervisors.resizeMs, () => this.#resizeAny(), this.#random);
  }

  /** Called with each new layout, inside the commit that stores it. */
  atStep({ change, version }: LayoutDocument): void {
    if (!this.#world.options.machines?.supervisors?.resizeMs) return;
    if (change?.round?.id !== version || !this.#random.chance(IN_ROUND_SHARE)) return;
    this.#kit.later(this.#random.between(0, POLL_MS), () => this.#resizeAny());
  }

  /** Restarts the members of the machine with a new `--weight`. */
  weigh(machine: SimMachine, weight: number): void {
    machine.supervisor?.weights.push(weight);
    for (const node of machine.nodes) node.weight = weight;
    this.#restart(machine);
  }

  /** Raises the number of cores again if the node is surplus. Otherwise it would keep ordering its leave. */
  keep(node: SimNode): void {
    if (node.part === "here" && isSurplus(node)) this.#resize(node.machine, (node.stripe ?? 0) + 1);
  }

  /** A new member with the stripe of one that has lost its directory, or null if the machine can start none. */
  heirOf(node: SimNode): SimNode | null {
    const [heir] = reservesOn(node.machine);
    if (heir === undefined || node.supervision === null || isSurplus(node)) return null;
    this.#world.count("member replaced on its machine");
    heir.stripe = node.stripe;
    return heir;
  }

  #resizeAny(): void {
    const members = this.#world.present.filter(({ supervision }) => supervision !== null);
    if (members.length === 0) return;
    const machine = this.#random.pick(machinesOf(members));
    const choices = Array.from({ length: CORES_MAX }, (_, below) => below + 1).filter(
      (cores) =>
        cores !== machine.supervisor?.cores &&
        vacantStripes(machine, cores).length <= reservesOn(machine).length &&
        membersOn(machine).some(({ stripe = 0 }) => stripe < cores),
    );
    if (choices.length > 0) this.#resize(machine, this.#random.pick(choices));
  }

  #resize(machine: SimMachine, cores: number): void {
    const { supervisor } = machine;
    if (supervisor === null) return;
    const change = cores > supervisor.cores ? "cores raised" : "cores lowered";
    this.#world.count(change);
    if (this.#world.ring?.newest?.document.change?.round != null)
      this.#world.count("cores changed in a round");
    this.#kit.trace(`operator: ${change} to ${cores} on machine ${machine.index}`);
    supervisor.cores = cores;
    for (const node of unstartedOn(machine)) {
      if ((node.stripe ?? 0) >= cores) node.stripe = undefined;
    }
    for (const stripe of vacantStripes(machine, cores)) {
      const [reserve] = reservesOn(machine);
      if (reserve !== undefined) reserve.stripe = stripe;
    }
    this.#restart(machine);
  }

  /** A member that a fault keeps down gets the new options at its next start. */
  #restart(machine: SimMachine): void {
    const running = membersOn(machine).filter(({ alive }) => alive);
    for (const node of running) this.#kit.down(node);
    for (const node of running) this.#world.boot(node.index);
  }

  /** Polls on the clock of the process, and so pauses and ends with it. */
  #supervise(node: SimNode, process: SimProcess): void {
    if (node.supervision === null) return;
    const poll = async (): Promise<void> => {
      const hasMore = isSurplus(node)
        ? await this.#orderLeave(node, process)
        : await this.#startLaterMembers(node, process);
      if (hasMore && process.alive) later();
    };
    const later = (): void => {
      process.clock.after(this.#random.between(0, POLL_MS), () => {
        poll().catch((error: unknown) => {
          if (process.alive) this.#world.violate("run", `node ${node.index}: ${error}`);
        });
      });
    };
    later();
  }

  /** Resolves to true if the later members must go on waiting. */
  async #startLaterMembers({ machine }: SimNode, process: SimProcess): Promise<boolean> {
    if (unstartedOn(machine).length === 0) return false;
    if ((await process.node?.supervised.whyNotAddMembers()) !== null) return true;
    // Not inside the turn of the process that was asked.
    this.#world.clock.after(0, () => {
      if (!process.alive) return;
      for (const member of unstartedOn(machine)) {
        this.#world.count("later member started");
        member.part = "here";
        this.#world.boot(member.index);
      }
    });
    return false;
  }

  /** Resolves to true if the member runs on. An accepted order is repeated too, because an abort cancels it. */
  async #orderLeave(node: SimNode, process: SimProcess): Promise<boolean> {
    const outcome = await process.node?.supervised.orderLeave();
    this.#world.clock.after(0, () => {
      if (!process.alive) return;
      this.#world.count(`leave of a surplus member ${outcome?.status}`);
      this.#kit.trace(`supervisor: leave ${node.index}: ${outcome?.status}`);
      if (outcome?.status === "ordered") this.#onLeave(node);
      // Any other refusal must pass, or the rebalance misses its deadline.
      if (outcome?.status === "refused" && !this.#hasStayingMember(node)) this.keep(node);
    });
    return true;
  }

  #hasStayingMember({ machine }: SimNode): boolean {
    const { members = [], change = null } = this.#world.ring?.newest?.document ?? {};
    const stays = ({ id }: SimNode): boolean =>
      members.some((member) => member.id === id) &&
      change?.leaving.some((leaver) => leaver.id === id) !== true;
    return membersOn(machine).some((member) => !isSurplus(member) && stays(member));
  }
}

/** True for a spare node that only its supervisor starts. */
export function isLaterMember(node: SimNode): boolean {
  return node.machine.supervisor !== null && node !== node.machine.nodes[0];
}

/** True if the node's supervisor wants it, and another of its members has left or died. */
export function lacksMember(node: SimNode): boolean {
  const { supervision, machine } = node;
  if (supervision === null || isSurplus(node)) return false;
  return vacantStripes(machine, supervision.cores).length > 0;
}

function isSurplus({ supervision }: SimNode): boolean {
  return supervision !== null && supervision.stripe >= supervision.cores;
}

function membersOn({ nodes }: SimMachine): SimNode[] {
  return nodes.filter(({ part, role }) => part === "here" && role === "storage");
}

function unstartedOn({ nodes }: SimMachine): SimNode[] {
  return nodes.filter(({ part, stripe }) => part === "spare" && stripe !== undefined);
}

function reservesOn({ nodes }: SimMachine): SimNode[] {
  return nodes.filter(({ part, stripe }) => part === "spare" && stripe === undefined);
}

function vacantStripes({ nodes }: SimMachine, cores: number): number[] {
  const taken = nodes.filter(({ part }) => part !== "gone").map(({ stripe }) => stripe);
  return Array.from({ length: cores }, (_, stripe) => stripe).filter((one) => !taken.includes(one));
}
