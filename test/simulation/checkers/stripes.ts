/**
 * Checks the stripes of a layout at rest. It does not know which stripe the product's rule gives to a partition. It
 * requires what the rule is for: a machine's members have even shares, and machines with the same stripes agree.
 */
import type { Assignment, LayoutMember } from "../../../src/core/layout/layout.ts";
import type { SimNode } from "../sim-node.ts";

/** How far a member's share may lie from the mean of its machine, beyond rounding. */
const UNEVENNESS_MAX = 0.04;

type Member = Pick<LayoutMember, "id" | "role" | "machine" | "stripe">;

/** How one machine divides the partitions of one policy. */
interface Division {
  readonly machine: string;
  /** Ascending. */
  readonly stripes: readonly number[];
  /** By partition: the stripe of the machine's owner, if it has one. */
  readonly owners: readonly (number | undefined)[];
}

/** Says how the layout differs from what a supervised member declares, or returns null. */
export function undeclared(member: LayoutMember, node: SimNode): string | null {
  const { supervision, machine, index } = node;
  if (supervision === null) return null;
  const { stripe, cores } = supervision;
  if (member.stripe !== stripe || member.cores !== cores) {
    return `node ${index} has stripe ${stripe} of ${cores}, but ${member.stripe} of ${member.cores} in the layout`;
  }
  // A new `--weight` needs an order, which may have reached a node that had not heard of the restart.
  if (machine.supervisor?.weights.some((weight) => weight / cores === member.weight)) return null;
  return `node ${index} has the weight ${member.weight} in the layout, which is not its machine's divided by ${cores}`;
}

/** Says how the stripes of one policy's assignment are wrong, or returns null. */
export function misstriping(members: readonly Member[], assignment: Assignment): string | null {
  const labelled = members.filter(({ role, machine }) => role === "storage" && machine);
  const divisions: Division[] = [];
  for (const [machine, onMachine] of Map.groupBy(labelled, (one) => String(one.machine))) {
    const stripes = [...new Set(onMachine.flatMap(({ stripe }) => stripe ?? []))];
    if (stripes.length < onMachine.length) {
      return `the members of ${machine} have the stripes ${onMachine.map(({ stripe }) => String(stripe)).join(" ")}`;
    }
    const owners = assignment.map((ids) => onMachine.find(({ id }) => ids.includes(id))?.stripe);
    const division = { machine, stripes: stripes.sort((a, b) => a - b), owners };
    const faults = [unevenness(division), ...divisions.map((one) => disagreement(one, division))];
    const fault = faults.find((one) => one !== null);
    if (fault !== undefined) return fault;
    divisions.push(division);
  }
  return null;
}

function unevenness({ machine, stripes, owners }: Division): string | null {
  const shares = stripes.map((stripe) => owners.filter((owner) => owner === stripe).length);
  const mean = owners.filter((owner) => owner !== undefined).length / stripes.length;
  const isEven = (share: number): boolean =>
    Math.abs(share - mean) < 1 || Math.abs(share - mean) <= UNEVENNESS_MAX * mean;
  return shares.every(isEven)
    ? null
    : `the members of ${machine} own ${shares.join(" ")} partitions`;
}

function disagreement(a: Division, b: Division): string | null {
  if (a.stripes.join() !== b.stripes.join()) return null;
  const differing = [...a.owners.keys()].filter((partition) => {
    const both = [a.owners[partition], b.owners[partition]];
    return !both.includes(undefined) && both[0] !== both[1];
  });
  if (differing.length <= exceptionsMax(a) + exceptionsMax(b)) return null;
  return `${a.machine} and ${b.machine} use different stripes for the partitions ${differing.join(" ")}`;
}

/**
 * A machine may depart from the rule only to keep its members even. That takes at most one exception for each partition
 * that it does not own, and one for each partition of a stripe that it lacks. So a machine that owns every partition,
 * and whose stripes have no gap, makes none.
 */
function exceptionsMax({ stripes, owners }: Division): number {
  const slots = Math.max(...stripes) + 1;
  const ofGaps = (slots - stripes.length) * Math.ceil(owners.length / slots);
  return owners.filter((owner) => owner === undefined).length + ofGaps;
}
