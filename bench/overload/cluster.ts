/** A running cluster of one store, as the benchmarks of overload, disks and gray failures use it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { BATCH_ITEMS } from "../bulk/batches.ts";
import { etcd, findProgram, releasedRoot } from "../peers-stores.ts";
import { type Runtime, type Server, Workspace } from "../servers.ts";
import { cpuMsOf, createNamespace } from "../usual.ts";
import { Clients } from "./clients.ts";
import { failures } from "./figures.ts";
import type { Column } from "./report.ts";
import type { Workload } from "./workload.ts";

export const STORES = ["node", "bun", "released", "released-bun", "etcd"] as const;

export type Store =
  | { readonly kind: "etcd"; readonly program: string }
  /** `release` is null for the working tree. */
  | { readonly kind: "gyre"; readonly runtime: Runtime; readonly release: Release | null };

export interface Release {
  readonly commit: string;
  readonly root: string;
}

export const releaseOf = (commit: string): Release => ({ commit, root: releasedRoot(commit) });

/** @throws CliError if etcd or the commit is missing. */
export function findStore(
  name: (typeof STORES)[number],
  given: { readonly commit: string; readonly etcd: string | undefined },
): Store {
  if (name === "etcd") return { kind: "etcd", program: findProgram("etcd", given.etcd) };
  const release = name.startsWith("released") ? releaseOf(given.commit) : null;
  return { kind: "gyre", runtime: name.endsWith("bun") ? "bun" : "node", release };
}

export function gyreColumn(runtime: Runtime, release: Release | null): Column {
  const version = release === null ? "" : ` ${release.commit}`;
  return { title: `Gyre${version} on ${runtime === "node" ? "Node" : "Bun"}`, isGyre: true };
}

/** Twice the servers' request timeout. */
export const PATIENT_MS = 10_000;
/** The connections of a closed loop that reaches the peak without overloading a store. */
export const USUAL_CLIENTS = 64;

/** A cluster is idle if it uses less than a fifth of a core. */
const IDLE = { cpuMs: 50, perMs: 250, waitMaxMs: 20_000 } as const;

export class Cluster {
  readonly column: Column;
  readonly servers: readonly Server[];
  readonly #workspace: Workspace;

  constructor(column: Column, servers: readonly Server[], workspace: Workspace) {
    this.column = column;
    this.servers = servers;
    this.#workspace = workspace;
  }

  /** Three nodes, not yet started. */
  static async of(store: Store, port: number): Promise<Cluster> {
    const workspace = new Workspace();
    if (store.kind === "etcd") {
      const options = { "max-txn-ops": BATCH_ITEMS };
      const { title, servers } = await etcd(workspace, store.program, port, { options });
      return new Cluster({ title, isGyre: false }, servers, workspace);
    }
    const { runtime, release } = store;
    const overrides = release === null ? {} : { root: release.root };
    const servers = workspace.cluster(runtime, "gyre", port, overrides);
    return new Cluster(gyreColumn(runtime, release), servers, workspace);
  }

  async start(): Promise<void> {
    for (const server of this.servers) server.logFile = this.#logOf(server);
    await Promise.all(this.servers.map((server) => server.start()));
  }

  async remove(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    this.#workspace.remove();
  }

  /** Creates the namespace with its keys. Returns a workload of puts to them, at `servers`. */
  async fill(namespace: string, keys: number, servers = this.servers, clients = USUAL_CLIENTS) {
    const { isGyre } = this.column;
    if (isGyre) await createNamespace(servers, namespace, {});
    const ports = servers.map(({ port }) => port);
    const store = isGyre ? "gyre" : "etcd";
    const workload: Workload = { store, ports, namespace, kind: "put", keys };
    const writers = new Clients(workload, PATIENT_MS);
    const failed = failures((await writers.send(keys, clients)).samples);
    writers.close();
    if (failed > 0) throw new Error(`${this.column.title}: ${failed} of the first puts failed`);
    return workload;
  }

  /** Waits until the work that an earlier scenario left behind is done. */
  async settle(): Promise<void> {
    for (let waitedMs = 0; waitedMs < IDLE.waitMaxMs; waitedMs += IDLE.perMs) {
      const beforeMs = cpuMsOf(this.servers);
      await pause(IDLE.perMs);
      if (cpuMsOf(this.servers) - beforeMs < IDLE.cpuMs) return;
    }
    console.error(`${this.column.title} is still busy after ${IDLE.waitMaxMs / 1000} s`);
  }

  /** Gyre's totals since the start: hints stored from the metrics, and suspicions from the logs. */
  async distress(): Promise<{ readonly hints: number; readonly suspected: number }> {
    let [hints, suspected] = [0, 0];
    for (const server of this.servers) {
      const metrics = await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text();
      const stored = /^gyre_hints_stored_total (\d+)$/m.exec(metrics)?.[1];
      if (stored === undefined) throw new Error(`No count of hints in ${metrics.slice(0, 200)}`);
      hints += Number(stored);
      suspected += readFileSync(this.#logOf(server), "utf8").split("member-suspected").length - 1;
    }
    return { hints, suspected };
  }

  #logOf({ port }: Server): string {
    return join(this.#workspace.path, `${port}.log`);
  }
}
