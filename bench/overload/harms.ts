/** The harm that each scenario does to a cluster of Gyre, beyond slow and refused requests. */
import { whole } from "../bulk/comparison.ts";
import type { Run } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import type { Finding } from "./report.ts";

const HARMS = {
  indeterminate: "indeterminate puts",
  notReady: "`not_ready`",
  hints: "hints stored",
  suspected: "members suspected",
} as const;

type Harm = keyof typeof HARMS;

export class Harms {
  readonly #cluster: Cluster;
  readonly #scenarios: { name: string; counts: Record<Harm, number> }[] = [];
  #before = { hints: 0, suspected: 0 };

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Blames the scenario for everything since the previous one. */
  async add(name: string, runs: readonly Run[]): Promise<void> {
    const after = await this.#cluster.distress();
    const counts = {
      indeterminate: runs.reduce((sum, { problems }) => sum + problems.indeterminate, 0),
      notReady: runs.reduce((sum, { problems }) => sum + problems.notReady, 0),
      hints: after.hints - this.#before.hints,
      suspected: after.suspected - this.#before.suspected,
    };
    this.#scenarios.push({ name, counts });
    this.#before = after;
  }

  findings(): Finding[] {
    return (Object.keys(HARMS) as Harm[]).map((harm) => {
      const found = this.#scenarios.filter(({ counts }) => counts[harm] > 0);
      return {
        title: `${HARMS[harm]}, in any of these`,
        measured:
          found.map(({ name, counts }) => `${whole(counts[harm])} (${name})`).join(", ") || "0",
        goal: { text: "0", isMet: found.length === 0 },
      };
    });
  }
}
