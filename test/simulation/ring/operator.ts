/**
 * A simulated operator. It adds, removes and replaces nodes and whole machines, changes the replication factor and
 * the number of cores, and aborts rebalances. Like a person, it retries an order until the cluster accepts it.
 */
import {
  NO_ORDER,
  type OrderOutcome,
  type RebalanceControl,
  type RebalanceOrder,
} from "../../../src/cluster/rebalance/control.ts";
import { canonicalPolicyText } from "../../../src/core/layout/placement-policy.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../src/storage/contract/side-tables.ts";
import type { FaultKit } from "../faults/fault-kit.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";
import { ClosedPorts } from "./closed-ports.ts";
import { Labelling } from "./labelling.ts";
import { isLaterMember, Supervisors } from "./supervisors.ts";

const RESPONSE_LIMIT_MS = 8_000;
const AGAIN_MS = 700;
/** The longest delay between the death of a node and the order to remove it. */
const NOTICED_WITHIN_MS = 2_000;
/** The share of joins, leaves and deaths that concern all nodes of a machine. */
const WHOLE_MACHINE_SHARE = 0.5;

const giveUp = ({ id }: SimNode): Partial<RebalanceOrder> => ({
  remove: [id],
  acceptsFewerCopies: true,
  acceptsLoss: true,
});

const indexesOf = (nodes: readonly SimNode[]): string => nodes.map(({ index }) => index).join(" ");

/** How the operator follows up on an order. */
interface Care {
  /** True if the order is obsolete, because the node has died meanwhile. */
  readonly isMoot?: () => boolean;
  readonly onRefused?: () => void;
  /** Set for an abort, which is sent only once, whatever the response. */
  readonly onStop?: () => void;
  /** Called once the order is accepted or definitely refused. */
  readonly onEnd?: (status: string) => void;
}

export class Operator {
  readonly labelling: Labelling;
  readonly supervisors: Supervisors;
  readonly #kit: FaultKit;
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #ofMachines: SeededRandom;
  readonly #ports: ClosedPorts;
  /** Indexes of the nodes that were ordered to leave. */
  readonly #leaving = new Set<number>();
  #open = 0;
  #hasStopped = false;
  /** Aborts that have no response yet. */
  #stopping = 0;
  readonly #dead = new Set<number>();

  constructor(kit: FaultKit) {
    this.#kit = kit;
    this.#world = kit.world;
    this.#random = streamOf(kit.world.options.seed, "wishes");
    this.#ofMachines = streamOf(kit.world.options.seed, "orders for machines");
    this.#ports = new ClosedPorts(kit);
    this.supervisors = new Supervisors(kit, ({ index }) => this.#leaving.add(index));
    this.labelling = new Labelling(kit, (ask, onEnd) => this.#ask("labels", ask, { onEnd }));
  }

  /** Orders that the cluster has not accepted yet, ports that are still closed, and what supervisors still have to do. */
  get open(): number {
    return this.#open + this.#ports.closed + this.supervisors.open;
  }

  /**
   * Called after the faults. Resumes an aborted rebalance, and removes dead nodes, including those that still looked
   * alive when their replacement was ordered.
   */
  goOn(): void {
    if (this.#stopping > 0) {
      // A pending abort would cancel the new order.
      this.#again(() => this.goOn());
      return;
    }
    if (this.#hasStopped) this.#order("go on", { takeIn: true });
    this.giveUpDead();
  }

  /** Removes dead members. A node that had asked to join may become a member after its death. */
  giveUpDead(): void {
    const { nodes, ring } = this.#world;
    const { members = [], change = null } = ring?.newest?.document ?? {};
    for (const node of nodes) {
      if (!this.#dead.has(node.index) || !members.some(({ id }) => id === node.id)) continue;
      const leaver = change?.leaving.find(({ id }) => id === node.id);
      if (leaver?.isLost !== true) this.#remove(node, giveUp(node));
    }
  }

  /** A node with quarantined rows does not leave until its operator has decided on them. This one keeps the node. */
  keepQuarantined(): void {
    for (const index of this.#leaving) {
      const node = this.#world.node(index);
      const isHeld = node.disk.sideRows().some((row) => row.sideTable === QUARANTINE_SIDE_TABLE);
      if (!isHeld || node.part !== "here") continue;
      this.#leaving.delete(index);
      this.#stays(node);
    }
  }

  /** Acts at random times until the faults end. */
  start(): void {
    const { ring } = this.#world.options;
    if (ring === null) return;
    this.labelling.start();
    this.supervisors.start();
    const next = (): void => {
      this.#kit.later(this.#random.between(0.1, 1.9) * ring.targetMs, () => {
        this.#act(this.#random.weighted(ring.targets));
        next();
      });
    };
    const { firstTarget } = ring;
    if (firstTarget !== undefined)
      this.#kit.later(firstTarget.afterMs, () => this.#act(firstTarget.kind));
    next();
  }

  #act(kind: number): void {
    switch (kind) {
      case 0:
        this.#join();
        break;
      case 1:
        this.#leave();
        break;
      case 2:
        this.#die(null);
        break;
      case 3:
        this.#die(this.#spare());
        break;
      case 4:
        this.#say("stop");
        this.#hasStopped = true;
        this.#stopping++;
        this.#ask("stop", (control) => control.abort(), { onStop: () => void this.#stopping-- });
        break;
      case 5:
        this.#stay();
        break;
      case 6:
        this.#weigh();
        break;
      default:
        this.#copies();
    }
  }

  /** Gateways stay: they own nothing. */
  get #storage(): readonly SimNode[] {
    return this.#world.present.filter(({ role }) => role === "storage");
  }

  get #spares(): readonly SimNode[] {
    return this.#world.nodes.filter((node) => node.part === "spare" && !isLaterMember(node));
  }

  #spare(): SimNode | null {
    const spares = this.#spares;
    return spares.length === 0 ? null : this.#random.pick(spares);
  }

  #join(): void {
    const spare = this.#spare();
    if (spare === null) return;
    const nodes = this.#perhapsWithMachine(spare, this.#spares);
    this.#say(`join ${indexesOf(nodes)}`);
    for (const node of nodes) this.#enter(node);
    this.#ports.mayClose(spare);
    this.#countChange(nodes, "joins");
  }

  /** The node alone, or with all others of `among` that share its machine. */
  #perhapsWithMachine(node: SimNode, among: readonly SimNode[]): readonly SimNode[] {
    if (!this.#ofMachines.chance(WHOLE_MACHINE_SHARE)) return [node];
    return among.filter(({ machine }) => machine === node.machine);
  }

  #countChange(nodes: readonly SimNode[], change: "joins" | "leaves" | "dies"): void {
    const others = this.#storage.filter((node) => !nodes.includes(node));
    if (others.some(({ machine }) => machine === nodes[0]?.machine))
      this.#world.count(`node of a shared machine ${change}`);
    else if (nodes.length > 1) this.#world.count(`shared machine ${change}`);
  }

  #enter(spare: SimNode): void {
    this.#world.count("spare started");
    spare.part = "here";
    this.#world.boot(spare.index);
  }

  #leave(): void {
    const staying = this.#storage.filter(({ index }) => !this.#leaving.has(index));
    if (staying.length < 2) return;
    const node = this.#random.pick(staying);
    const chosen = this.#perhapsWithMachine(node, staying);
    const nodes = chosen.length < staying.length ? chosen : [node];
    const what = `leave ${indexesOf(nodes)}`;
    this.#say(what);
    this.#countChange(nodes, "leaves");
    for (const { index } of nodes) this.#leaving.add(index);
    const acceptsFewerCopies = this.#world.options.ring?.mayShrink === true;
    this.#order(
      what,
      { leave: nodes.map(({ id }) => id), acceptsFewerCopies },
      {
        isMoot: () => nodes.some(({ index }) => this.#dead.has(index)),
        onRefused: () => {
          for (const { index } of nodes) this.#leaving.delete(index);
        },
      },
    );
  }

  #stay(): void {
    if (this.#leaving.size === 0) return;
    const index = this.#random.pick([...this.#leaving]);
    this.#say(`stay ${index}`);
    this.#leaving.delete(index);
    this.#stays(this.#world.node(index));
  }

  #stays(node: SimNode): void {
    const { index, id } = node;
    this.supervisors.keep(node);
    this.#order(`stay ${index}`, { stay: [id] }, { isMoot: () => this.#dead.has(index) });
  }

  /** Destroys a node, or its whole machine. `by` replaces the node. If that is null, the others share its shards. */
  #die(by: SimNode | null): void {
    const world = this.#world;
    const choices = this.#storage.filter((node) => this.#mayDie([node]));
    if (choices.length === 0) {
      world.count("death withheld");
      return;
    }
    const node = this.#random.pick(choices);
    const chosen = this.#perhapsWithMachine(node, world.present);
    const nodes = chosen.length > 1 && this.#mayDie(chosen) ? chosen : [node];
    this.#countChange(nodes, "dies");
    const heir = by !== null && nodes.length === 1 ? this.supervisors.heirOf(node) : null;
    for (const one of nodes) this.#destroy(one, one === node ? (heir ?? by) : null);
  }

  #mayDie(nodes: readonly SimNode[]): boolean {
    const { atlas, losses } = this.#world;
    const indexes = nodes.map(({ index }) => index);
    return atlas.mayLoseDatabases(indexes) && indexes.every((index) => losses.isSureWithout(index));
  }

  #destroy(node: SimNode, by: SimNode | null): void {
    const world = this.#world;
    const { atlas } = world;
    world.count("node died");
    this.#say(`die ${node.index} for ${by?.index ?? "-"}`);
    this.#kit.down(node);
    const keys = atlas.keysAt(node.index);
    node.disk.lose();
    node.valueFiles.lose();
    node.part = "gone";
    this.#dead.add(node.index);
    this.#leaving.delete(node.index);
    atlas.lostDatabase(node.index, keys);
    world.ring?.refresh(node.index);
    if (by !== null) this.#enter(by);
    const order =
      by === null
        ? giveUp(node)
        : { replace: [{ node: node.id, by: by.id }], acceptsFewerCopies: true };
    // Not `kit.later`: a dead node must be removed even after the faults end.
    world.clock.after(this.#random.between(0, NOTICED_WITHIN_MS), () => {
      this.#remove(node, order);
    });
  }

  /** Retries while refused: the cluster may not have noticed the death yet, or may not know the replacement. */
  #remove(node: SimNode, order: Partial<RebalanceOrder>): void {
    const onRefused = (): void => {
      const { document } = this.#world.ring?.newest ?? {};
      if (document?.members.some(({ id }) => id === node.id) !== true) return;
      this.#keepOne();
      this.#again(() => this.#remove(node, order));
    };
    this.#order(`remove ${node.index}`, order, { onRefused });
  }

  #again(act: () => void): void {
    this.#open++;
    this.#world.clock.after(AGAIN_MS, () => {
      this.#open--;
      act();
    });
  }

  /** If all live members are leaving, cancels one leave. Otherwise no member could be removed or added. */
  #keepOne(): void {
    const { members = [], change = null } = this.#world.ring?.newest?.document ?? {};
    const alive = this.#storage.filter(({ id }) => members.some((member) => member.id === id));
    const isLeaving = ({ id }: SimNode) => change?.leaving.some((leaver) => leaver.id === id);
    const [first] = alive;
    if (first === undefined || !alive.every(isLeaving)) return;
    this.#leaving.delete(first.index);
    this.#stays(first);
  }

  /** Orders a new replication factor, overall or by region. */
  #copies(): void {
    const regions = new Set(this.#world.present.map(({ region }) => `region-${region}`));
    const policy = this.#random.chance(0.6)
      ? { n: this.#random.integer(1, 4) }
      : {
          regions: Object.fromEntries([...regions].map((one) => [one, this.#random.integer(1, 2)])),
        };
    const text = canonicalPolicyText(policy);
    this.#say(`copies ${text}`);
    this.#order(`copies ${text}`, { policies: { default: policy }, acceptsFewerCopies: true });
  }

  /** Restarts a node, or its supervisor, with a new weight. */
  #weigh(): void {
    const choices = this.#storage.filter(({ alive }) => alive);
    if (choices.length === 0) return;
    const node = this.#random.pick(choices);
    const weight = this.#random.pick([0.5, 1, 2, 3]);
    this.#say(`weight ${node.index} ${weight}`);
    if (node.machine.supervisor === null) {
      node.weight = weight;
      this.#kit.down(node);
      this.#world.boot(node.index);
    } else {
      this.supervisors.weigh(node.machine, weight);
    }
    this.#order(`weight ${node.index}`, { takeIn: true });
  }

  #order(what: string, order: Partial<RebalanceOrder>, care: Care = {}): void {
    this.#ask(what, (control) => control.order({ ...NO_ORDER, ...order }, null), care);
  }

  /** Tries random nodes until the order is accepted or definitely refused. */
  #ask(
    what: string,
    ask: (control: RebalanceControl) => Promise<OrderOutcome>,
    { isMoot, onRefused, onStop, onEnd }: Care,
  ): void {
    const { clock } = this.#world;
    this.#open++;
    const attempt = (): void => {
      if (isMoot?.() === true) {
        this.#open--;
        return;
      }
      const able = this.#world.present.filter(({ alive }) => alive);
      const control =
        able.length === 0 ? null : this.#world.controlOf(this.#random.pick(able).index);
      if (control === null) {
        clock.after(AGAIN_MS, attempt);
        return;
      }
      let isDone = false;
      const done = (outcome: OrderOutcome | null): void => {
        if (isDone) return;
        isDone = true;
        const status = outcome?.status ?? "unanswered";
        const reason = outcome !== null && "reason" in outcome ? outcome.reason : "";
        this.#world.count(`order ${status}`);
        this.#say(`${what}: ${status} ${reason}`);
        const mayHaveApplied = ["unavailable", "unanswered", "moved-on"].includes(status);
        if (mayHaveApplied && onStop === undefined) {
          clock.after(AGAIN_MS, attempt);
          return;
        }
        this.#open--;
        onStop?.();
        onEnd?.(status);
        if (status === "invalid") onRefused?.();
      };
      clock.after(RESPONSE_LIMIT_MS, () => done(null));
      ask(control).then(done, () => done(null));
    };
    attempt();
  }

  #say(text: string): void {
    this.#world.trace.add(this.#world.nowMs, `operator: ${text}`);
  }
}
