/** A cluster of `gyre serve` processes, each of which can be stopped, killed and started again. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { testCertificate } from "../https.ts";
import { gyreCommand, type Runtime } from "./dev-cluster.ts";
import { freePorts } from "./ports.ts";
import { ask, type ClusterView, jsonOf, until } from "./requests.ts";
import { ServeNode } from "./serve-node.ts";

const READY_MS = 120_000;
/** The default of `--member-port-step`. */
const MEMBER_PORT_STEP = 100;

/** Which runtime the end-to-end tests start: E2E_RUNTIME=bun runs them all on Bun. */
export const E2E_RUNTIME: Runtime = runtimeOf(process.env["E2E_RUNTIME"] ?? "node");

function runtimeOf(name: string): Runtime {
  if (name === "node" || name === "bun" || name === "deno") return name;
  throw new Error(`Cannot use the runtime ${JSON.stringify(name)}, want node, bun or deno`);
}

interface NodeSetup {
  readonly name: string;
  readonly region: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly httpsPort: number | undefined;
}

export interface ServeClusterOptions {
  readonly nodes: number;
  /** The number of initial nodes. The others are added later. Default: all. */
  readonly founders?: number;
  /** Assigned round robin. */
  readonly regions: readonly string[];
  /** The zone of all nodes. Default: one for each. */
  readonly zone?: string;
  readonly runtime?: Runtime;
  /** Makes each node a machine with this `--cores`. */
  readonly cores?: number;
  /** The most that `setCores` will ask for, so that the members' ports are free. Default: `cores`. */
  readonly coresMax?: number;
  /** Returns the command for a node, at each of its starts. Default: these sources on `runtime`. */
  readonly program?: (index: number) => readonly string[];
  /** Each node also listens for HTTPS, with the test certificate. */
  readonly https?: boolean;
  /** The one-way delay between regions. */
  readonly wanDelayMs?: number;
  /** More flags for every node. */
  readonly flags?: readonly string[];
  /** Extra environment for every node. `{data}` expands to the node's data directory. */
  readonly environment?: Readonly<Record<string, string>>;
}

export class ServeCluster {
  readonly directory = mkdtempSync(join(tmpdir(), "gyre-e2e-"));
  readonly #options: ServeClusterOptions;
  #setups: NodeSetup[] = [];
  #nodes: ServeNode[] = [];
  readonly #cores = new Map<number, number | null>();

  constructor(options: ServeClusterOptions) {
    this.#options = options;
  }

  get secretFile(): string {
    return join(this.directory, "cluster-secret");
  }

  get nodes(): readonly ServeNode[] {
    return this.#nodes;
  }

  node(index: number): ServeNode {
    const node = this.#nodes[index];
    if (node === undefined) throw new Error(`There is no node ${index}`);
    return node;
  }

  regionOf(node: ServeNode): string {
    return this.#setups[this.#nodes.indexOf(node)]?.region ?? "";
  }

  /** The address of the peer listener of the node, or of one member of the machine. */
  peerUrlOf(index: number, stripe = 0): string {
    return `http://127.0.0.1:${(this.#setups[index]?.peerPort ?? 0) + stripe * MEMBER_PORT_STEP}`;
  }

  /** The address of the node's HTTPS listener if it has one, or else its plain one. */
  clientUrlOf(index: number): string {
    const port = this.#setups[index]?.httpsPort;
    return port === undefined ? this.node(index).url : `https://127.0.0.1:${port}`;
  }

  /** The address of the plain listener that this member of the machine has to itself. */
  ownUrlOf(index: number, stripe: number): string {
    const port = (this.#setups[index]?.clientPort ?? 0) + (stripe + 1) * MEMBER_PORT_STEP;
    return `http://127.0.0.1:${port}`;
  }

  /** Sets `--cores` for the node's next starts. Null leaves it out. */
  setCores(index: number, cores: number | null): void {
    this.#cores.set(index, cores);
  }

  #coresOf(index: number): number | null {
    const cores = this.#cores.get(index);
    return cores === undefined ? (this.#options.cores ?? null) : cores;
  }

  /** Closes the cluster to requests without a token. */
  async createAdminToken(): Promise<string> {
    const [command, ...prefix] = gyreCommand("node");
    const { stdout } = await promisify(execFile)(command, [
      ...[...prefix, "token", "create", "tests", "--allow", "admin"],
      ...["--cluster-secret-file", this.secretFile, "--url", this.node(0).url],
    ]);
    return stdout.trim();
  }

  dataOf(index: number): string {
    return join(this.directory, this.node(index).name);
  }

  /** Resolves when every node sees every node up. */
  async start(): Promise<void> {
    const { nodes, regions, https, cores = 0, coresMax = cores } = this.#options;
    const distances = Array.from({ length: coresMax + 1 }, (_, step) => step * MEMBER_PORT_STEP);
    const ports = await freePorts((https === true ? 3 : 2) * nodes, distances);
    if (https === true) {
      const { ca, pems } = testCertificate();
      for (const [name, text] of Object.entries({ ca, ...pems }))
        writeFileSync(join(this.directory, `${name}.pem`), text);
    }
    writeFileSync(this.secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600 });
    this.#setups = Array.from({ length: nodes }, (_, index) => ({
      name: String(index),
      region: regions[index % regions.length] ?? "",
      clientPort: ports[2 * index] ?? 0,
      peerPort: ports[2 * index + 1] ?? 0,
      httpsPort: ports[2 * nodes + index],
    }));
    const founders = this.#setups.slice(0, this.#founders);
    this.#nodes = founders.map((_, index) => this.#spawn(index, index > 0));
    await Promise.all(this.#nodes.map((node) => node.ready(READY_MS)));
    await this.untilAllUp();
  }

  /** Starts the next node, which asks to join. Resolves at once. */
  add(): ServeNode {
    const node = this.#spawn(this.#nodes.length, true);
    this.#nodes.push(node);
    return node;
  }

  get #founders(): number {
    return this.#options.founders ?? this.#options.nodes;
  }

  /** Restarts a node after it has exited, with `addresses` first in `--join`. Resolves when it is ready. */
  async restart(index: number, addresses: readonly string[] = []): Promise<ServeNode> {
    await this.node(index).ended;
    const node = this.#spawn(index, true, addresses);
    this.#nodes[index] = node;
    await node.ready(READY_MS);
    return node;
  }

  /** Restarts a node after it has exited. Resolves after `ms`, whether it is ready or not. */
  async restartFor(index: number, ms: number): Promise<ServeNode> {
    await this.node(index).ended;
    const node = this.#spawn(index, true);
    this.#nodes[index] = node;
    await new Promise((wake) => setTimeout(wake, ms));
    return node;
  }

  /** Resolves when these nodes (all, if none are named) see every member up. */
  async untilAllUp(observers: readonly ServeNode[] = this.#nodes): Promise<void> {
    const members = this.#nodes.reduce((sum, _, index) => sum + (this.#coresOf(index) ?? 1), 0);
    for (const url of observers.flatMap((node) => this.#memberUrlsOf(node))) {
      await until(`${url} to see all nodes up`, async () => {
        const response = await ask(`${url}/v1/cluster`);
        // A node that has just started or stalled is catching up on access tokens.
        if (response.status === 503) return undefined;
        const { nodes } = jsonOf<ClusterView>(response);
        const up = nodes.filter((member) => member.state === "up").length;
        return up === members ? true : undefined;
      });
    }
  }

  /** An address for each member. */
  get memberUrls(): string[] {
    return this.#nodes.flatMap((node) => this.#memberUrlsOf(node));
  }

  /** A machine's shared address reaches only one of its members. */
  #memberUrlsOf(node: ServeNode): string[] {
    const index = this.#nodes.indexOf(node);
    const cores = this.#coresOf(index) ?? 1;
    if (cores === 1) return [node.url];
    return Array.from({ length: cores }, (_, stripe) => this.ownUrlOf(index, stripe));
  }

  /** Ends all processes at once, even stopped ones, and removes their data. */
  async close(): Promise<void> {
    for (const node of this.#nodes) if (!node.hasEnded) node.signal("SIGKILL");
    await Promise.all(this.#nodes.map((node) => node.ended));
    rmSync(this.directory, { recursive: true, force: true });
  }

  #httpsFlags({ httpsPort }: NodeSetup): string[] {
    if (httpsPort === undefined) return [];
    return [
      ...["--https-listen", `127.0.0.1:${httpsPort}`],
      ...["--https-cert", join(this.directory, "cert.pem")],
      ...["--https-key", join(this.directory, "key.pem")],
    ];
  }

  #wanFlags(): string[] {
    const { wanDelayMs, cores = 1, coresMax = cores } = this.#options;
    if (wanDelayMs === undefined) return [];
    const map = this.#setups.flatMap(({ region }, index) =>
      Array.from({ length: coresMax }, (_, stripe) => `${this.peerUrlOf(index, stripe)}=${region}`),
    );
    return ["--wan-delay-ms", String(wanDelayMs), "--wan-map", map.join()];
  }

  #spawn(index: number, joins: boolean, addresses: readonly string[] = []): ServeNode {
    const setup = this.#setups[index];
    if (setup === undefined) throw new Error(`There is no node ${index}`);
    const { name, region, clientPort, peerPort } = setup;
    const others = this.#setups.filter((other) => other !== setup);
    const peers = [...addresses, ...others.map((other) => `http://127.0.0.1:${other.peerPort}`)];
    const client = `127.0.0.1:${clientPort}`;
    const { program, runtime = E2E_RUNTIME } = this.#options;
    const data = join(this.directory, name);
    const cores = this.#coresOf(index);
    const environment = Object.fromEntries(
      Object.entries(this.#options.environment ?? {}).map(([key, value]) => [
        key,
        value.replaceAll("{data}", data),
      ]),
    );
    const args = [
      ...["--data", data],
      ...["--listen", client, "--peer-listen", `127.0.0.1:${peerPort}`],
      ...["--region", region, "--zone", this.#options.zone ?? `z${name}`],
      ...["--cluster-secret-file", this.secretFile],
      ...["--bootstrap-expect", String(this.#founders), "--log-format", "json"],
      ...(joins && peers.length > 0 ? ["--join", peers.join(",")] : []),
      ...(cores === null ? [] : ["--cores", String(cores)]),
      ...this.#httpsFlags(setup),
      ...this.#wanFlags(),
      ...(this.#options.flags ?? []),
    ];
    return new ServeNode(
      name,
      `http://${client}`,
      program?.(index) ?? gyreCommand(runtime),
      args,
      environment,
    );
  }
}
