/** Decides how many members the supervisor of each machine runs (`--cores`), and how many more it can start. */
import type { SimOptions, SupervisorOptions } from "../options.ts";
import type { SeededRandom } from "../seeded-random.ts";

export const CORES_MAX = 4;
/** Members besides the first of each machine, to pick from. Six make three machines of three, or two of four. */
const FURTHER_MEMBERS = [3, 4, 6];
const FURTHER_MEMBERS_OF_SMALL_WORLD = [2, 3, 3, 4];
/** Nodes that a supervisor can start when it gets more cores. They cost nothing until then. */
const RESERVES = [1, 2, 2, 3];
const EQUAL_SHARE = 0.55;
/** Among unequal machines, the share of those with one node that run it without a supervisor. */
const UNSUPERVISED_SHARE = 0.3;

/** The machine of each storage node that founds the cluster, and of each spare one. */
export interface StorageNodes {
  readonly founders: readonly number[];
  readonly spares: readonly number[];
  readonly supervisors?: SupervisorOptions;
}

/** `grows`: the cluster is founded by single nodes, and the operator gives them their supervisors later. */
export function drawSupervised(
  { nodes, ring, safetyMs }: SimOptions,
  random: SeededRandom,
  { isSmall, grows }: { readonly isSmall: boolean; readonly grows: boolean },
): StorageNodes {
  const founding = ring?.founders ?? nodes;
  const further = random.pick(isSmall ? FURTHER_MEMBERS_OF_SMALL_WORLD : FURTHER_MEMBERS);
  // A small world must stay small when its spare machines have joined.
  const cores = drawCores(random, nodes, isSmall ? nodes : founding, further);
  const machines = [...cores.keys()];
  const founders = machines.slice(0, founding);
  const spares = machines.slice(founding);
  for (const [machine, count] of cores.entries()) {
    const group = machine < founding && !grows ? founders : spares;
    for (let stripe = 1; stripe < count; stripe++) group.push(machine);
  }
  if (ring === null) return { founders, spares, supervisors: { cores, resizeMs: 0 } };
  for (const machine of machines.filter((one) => cores[one] !== 0)) {
    for (let left = random.pick(RESERVES); left > 0; left--) spares.push(machine);
  }
  const resizeMs = random.chance(0.85) ? safetyMs / random.between(1.5, 4) : 0;
  return { founders, spares, supervisors: { cores, resizeMs } };
}

/** By machine. The first always has a supervisor. Equal machines are so large that `sharing` of them use up `further`. */
function drawCores(
  random: SeededRandom,
  machines: number,
  sharing: number,
  further: number,
): number[] {
  const cores = Array.from({ length: machines }, () => 1);
  if (random.chance(EQUAL_SHARE)) {
    const most = Math.min(CORES_MAX, 1 + Math.floor(further / sharing));
    return cores.fill(random.chance(0.85) ? Math.max(2, most) : random.integer(1, most));
  }
  for (let left = further; left > 0; left--) {
    const machine = random.below(machines);
    cores[machine] = Math.min(CORES_MAX, (cores[machine] ?? 0) + 1);
  }
  return cores.map((count, machine) =>
    machine > 0 && count === 1 && random.chance(UNSUPERVISED_SHARE) ? 0 : count,
  );
}
