/** Nodes in network namespaces, whose programs and options change under load, and a capture of what is between them. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ask, until } from "../../support/harness/requests.ts";
import { ServeNode } from "../../support/harness/serve-node.ts";
import { NO_WARM_UP } from "../campaign.ts";
import { Network } from "../chaos/network.ts";

export const FOUNDERS = [0, 1, 2] as const;
export const NEWCOMER = 3;
/** Every key and every value of the load begins so. */
export const [KEY, VALUE] = ["patient-", "a private diagnosis "];
const REGIONS = ["eu", "us", "ap", "eu"];
const READY_MS = 120_000;
const CAPTURED_PUTS = 100;

export class LoadedCluster {
  /** One line for each request that failed, or returned another value. None is retried. */
  readonly failures: string[] = [];
  requests = 0;
  readonly #network = new Network(REGIONS.length);
  readonly #directory = mkdtempSync(join(tmpdir(), "gyre-peer-tls-"));
  readonly #nodes = new Map<number, ServeNode>();
  /** The nodes that get requests, each with the function that ends them. */
  readonly #loads = new Map<number, () => Promise<void>>();
  #keys = 0;
  #puts = 0;

  async start(programOf: (index: number) => readonly string[], flags: readonly string[]) {
    writeFileSync(join(this.#directory, "secret"), randomBytes(32).toString("hex"), {
      mode: 0o600,
    });
    this.#network.create();
    const nodes = FOUNDERS.map((index) => this.spawn(index, programOf(index), flags));
    await Promise.all(nodes.map((node) => node.ready(READY_MS)));
    await this.#untilAllTakePart();
    for (const index of FOUNDERS) this.#load(index);
  }

  /** REQUIRES: the node is not running. */
  spawn(index: number, program: readonly string[], flags: readonly string[]): ServeNode {
    const client = `${this.#network.clientAddressOf(index)}:7070`;
    const founders = FOUNDERS.map((one) => `http://${this.#peerOf(one)}`).join();
    const args = [
      ...["--data", join(this.#directory, String(index)), "--region", REGIONS[index] ?? ""],
      ...["--listen", client, "--insecure-allow-anonymous", "--peer-listen", this.#peerOf(index)],
      ...["--cluster-secret-file", join(this.#directory, "secret"), "--founders", founders],
      // A busy machine may take longer than a client would wait.
      ...["--request-timeout-ms", "30000", "--partitions", "32", "--log-format", "json"],
      ...NO_WARM_UP,
      ...flags,
    ];
    const node = new ServeNode(
      `node ${index}`,
      `http://${client}`,
      [...this.#enter(index), ...program],
      args,
    );
    this.#nodes.set(index, node);
    return node;
  }

  /** Takes the node out of the load first, as a load balancer would. */
  async stop(index: number): Promise<void> {
    await this.#loads.get(index)?.();
    await this.#nodes.get(index)?.stop();
  }

  /** Also starts a node for the first time. */
  async restart(index: number, program: readonly string[], flags: readonly string[] = []) {
    await this.stop(index);
    await this.spawn(index, program, flags).ready(READY_MS);
    await this.#untilAllTakePart();
    this.#load(index);
  }

  async refusesPlain(index: number): Promise<boolean> {
    // Only the nodes reach the peers' bridge.
    const post = `fetch("http://${this.#peerOf(index)}", { method: "POST" }).then((r) => process.stdout.write(String(r.status)))`;
    const [command, ...args] = [...this.#enter(index), process.execPath, "-e", post];
    const status = Buffer.concat(await spawn(command, args).stdout.toArray()).toString();
    if (status !== "426" && status !== "404") throw new Error(`The peer port said "${status}"`);
    return status === "426";
  }

  /** Which of KEY and VALUE the packets to and from these nodes show, or only those between the two of `pair`. */
  async capture(pair?: readonly [number, number]): Promise<{ bytes: number; shown: string[] }> {
    const filter = pair?.map((one) => `host ${this.#network.peerAddressOf(one)}`).join(" and ");
    const dumps = (pair ?? FOUNDERS).map((index) => {
      const dump = ["tcpdump", "-i", "peers", "-n", "--immediate-mode", "-U", "-w", "-"];
      const [command, ...args] = [...this.#enter(index), ...dump, filter ?? "tcp"];
      const child = spawn(command, args);
      return { child, listening: once(child.stderr, "data"), chunks: child.stdout.toArray() };
    });
    try {
      await Promise.all(dumps.map(({ listening }) => listening));
      const wanted = this.#puts + CAPTURED_PUTS;
      await until("puts during the capture", () => this.#puts >= wanted || undefined);
    } finally {
      for (const { child } of dumps) child.kill();
    }
    const packets = Buffer.concat((await Promise.all(dumps.map(({ chunks }) => chunks))).flat());
    if (packets.length < CAPTURED_PUTS * VALUE.length) throw new Error("The capture is empty");
    return { bytes: packets.length, shown: [KEY, VALUE].filter((text) => packets.includes(text)) };
  }

  async endLoad(): Promise<void> {
    await Promise.all([...this.#loads.values()].map((end) => end()));
  }

  get logs(): string {
    return [...this.#nodes.values()].map((n) => `${n.name}:\n${n.output.slice(-4000)}`).join("\n");
  }

  async close(): Promise<void> {
    await this.endLoad();
    await Promise.all([...this.#nodes.values()].map((node) => node.stop()));
    this.#network.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #enter(index: number): readonly [string, ...string[]] {
    return ["ip", "netns", "exec", this.#network.namespaceOf(index)];
  }

  #peerOf(index: number): string {
    return `${this.#network.peerAddressOf(index)}:7071`;
  }

  /** Peers back off from a node for a moment after it is back. With `--cores`, each key has other owners. */
  async #untilAllTakePart(): Promise<void> {
    for (const { url } of this.#nodes.values()) {
      await until(`${url} to reach all others`, async () => {
        for (let key = 0; key < 16; key++) {
          const path = `/v1/kv/default/all-${key}?consistency=all`;
          if ((await ask(url + path, { method: "PUT", body: "here" })).status !== 204) return;
        }
        return true;
      });
    }
  }

  #load(index: number): void {
    let isRunning = true;
    const running = (async () => {
      while (isRunning) {
        await this.#putAndGet(index).catch((error) => this.failures.push(`${index}: ${error}`));
        await sleep(20);
      }
    })();
    this.#loads.set(index, () => {
      isRunning = false;
      return running;
    });
  }

  async #putAndGet(index: number): Promise<void> {
    const number = this.#keys++;
    const url = `${this.#nodes.get(index)?.url}/v1/kv/default/${KEY}${number}`;
    this.requests += 2;
    const put = await ask(url, { method: "PUT", body: VALUE + number });
    if (put.status !== 204) throw new Error(`put: ${put.status} ${put.body}`);
    this.#puts++;
    const get = await ask(url);
    if (String(get.body) !== VALUE + number) throw new Error(`get: ${get.status} ${get.body}`);
  }
}
