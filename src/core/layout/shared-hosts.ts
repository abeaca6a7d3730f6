/**
 * Finds hosts that the layout takes for several machines. Such a host can hold the majority of an atomic key, or all
 * owners of a plain one.
 */
import { counted } from "../base/counted.ts";

export interface OnHost {
  readonly id: string;
  readonly region: string;
  readonly role: string;
  readonly inLayout?: boolean | undefined;
  /** Its label in the layout. */
  readonly machine?: string | undefined;
  readonly host?: string | undefined;
}

export interface SharedHost<Node> {
  /** Hosts of different regions are different, even with one name: each Kubernetes cluster may have a `worker-1`. */
  readonly region: string;
  readonly host: string;
  /** Its storage members. */
  readonly nodes: readonly Node[];
  /** How many failures the layout takes them for: 2 or more. */
  readonly machines: number;
}

/** Sorted by region and host. */
export function sharedHosts<Node extends OnHost>(nodes: readonly Node[]): SharedHost<Node>[] {
  const storage = nodes.filter(({ role, inLayout }) => role === "storage" && inLayout !== false);
  return [...Map.groupBy(storage, ({ region, host = "" }) => `${region} ${host}`)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([, onHost]) => {
      const [first] = onHost;
      const keys = onHost.map(({ id, machine }) => (machine ? `machine ${machine}` : id));
      const machines = new Set(keys).size;
      if (first?.host === undefined || machines < 2) return [];
      return { region: first.region, host: first.host, nodes: onHost, machines };
    });
}

/** A sentence without its full stop. The host's name is not escaped. */
export function sharedHostText({ region, host, nodes, machines }: SharedHost<OnHost>): string {
  const names = new Set(nodes.map(({ id, machine }) => machine ?? id.slice(0, 8)));
  return (
    `Host ${host} in region ${region} runs nodes that count as ${counted(machines, "machine")} (${[...names].sort().join(", ")}): ` +
    "its loss may stop requests, and lose acknowledged writes of atomic keys, and of keys with no owner elsewhere"
  );
}
