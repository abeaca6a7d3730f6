/** The measured nodes, and how to wait for them. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import {
  type LoopStall,
  PEER_PORT,
  REGIONS,
  type Runtime,
  type Server,
  Workspace,
} from "../servers.ts";

/** A wait fails after this long without progress. */
const STUCK_MS = 600_000;
const PROGRESS_EVERY_MS = 60_000;
const POLL_MS_MIN = 100;
const POLL_MS_MAX = 2_000;
/** Polling costs the nodes processor time, so its interval grows to this share of the time so far. */
const POLL_SHARE = 0.02;
const LOOP_WATCH_MS = 20;

/** `progress` is any count that changes while the work goes on. */
export async function until(
  what: string,
  isDone: () => boolean | Promise<boolean>,
  progress?: () => Promise<number>,
): Promise<void> {
  const beganMs = performance.now();
  let [shownMs, changedMs, last] = [beganMs, beganMs, 0];
  while (!(await isDone())) {
    const nowMs = performance.now();
    if (nowMs - shownMs >= PROGRESS_EVERY_MS) {
      const rows = (await progress?.()) ?? 0;
      if (rows !== last) changedMs = nowMs;
      [shownMs, last] = [nowMs, rows];
      console.error(
        `  waiting for ${what}: ${rows} rows after ${Math.round((nowMs - beganMs) / 1000)} s`,
      );
      assert.ok(nowMs - changedMs < STUCK_MS, `Gave up waiting for ${what}`);
    }
    await pause(Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, POLL_SHARE * (nowMs - beganMs))));
  }
}

export class Member {
  readonly server: Server;
  readonly directory: string;
  readonly file: string;
  readonly url: string;
  /** The longest since this was last set to null. */
  stall: LoopStall | null = null;
  readonly #log: string;
  /** Unix time. Loading the program and opening the database are not stalls. */
  #listeningMs = Number.POSITIVE_INFINITY;

  constructor(server: Server, directory: string) {
    this.server = server;
    this.directory = directory;
    this.file = join(directory, "gyre.db");
    this.url = `http://127.0.0.1:${server.port}`;
    this.#log = `${directory}.log`;
    writeFileSync(this.#log, "");
    server.logFile = this.#log;
    server.wrapper = ["env", `LOOP_WATCH_MS=${LOOP_WATCH_MS}`];
    server.onStall = (stall) => {
      if (
        stall.atMs + stall.tookMs >= this.#listeningMs &&
        stall.tookMs > (this.stall?.tookMs ?? 0)
      )
        this.stall = stall;
    };
  }

  /** Resolves once the node listens, with the time until then in ms. It need not be ready. */
  async start(): Promise<number> {
    this.#listeningMs = Number.POSITIVE_INFINITY;
    const tookMs = await this.server.start(POLL_MS_MIN, `${this.url}/metrics`);
    this.#listeningMs = Date.now();
    return tookMs;
  }

  /** A stalled node may close an idle connection just as it is reused, which must not end a long run. */
  async request(path: string, body?: object): Promise<{ ok: boolean; text: string }> {
    assert.ok(existsSync(`/proc/${this.server.pid}`), `The node at ${this.url} has ended`);
    const init = body && {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    };
    const send = (): Promise<Response> => fetch(this.url + path, init);
    const response = await send().catch(send);
    return { ok: response.ok, text: await response.text() };
  }

  async metric(name: string): Promise<number> {
    const { text } = await this.request("/metrics");
    return Number(
      new RegExp(`^gyre_${name} (.+)$`, "m").exec(text)?.[1] ?? assert.fail(`No metric ${name}`),
    );
  }

  /** How many of these members it considers up. */
  async countUp(among: readonly Member[]): Promise<number> {
    const { ok, text } = await this.request("/v1/cluster");
    const nodes: readonly { url: string; state: string }[] = ok ? JSON.parse(text).nodes : [];
    return nodes.filter(
      ({ url, state }) => state === "up" && among.some((member) => member.url === url),
    ).length;
  }

  /** The events of all warnings and errors so far. */
  warnings(): string[] {
    return readFileSync(this.#log, "utf8").match(/(?<="event":")[^"]+/g) ?? [];
  }

  loseDatabase(): void {
    for (const name of readdirSync(this.directory))
      if (!name.startsWith("identity")) rmSync(join(this.directory, name), { recursive: true });
  }
}

export interface Setup {
  readonly runtime: Runtime;
  readonly port: number;
  /** Puts each founder in a region of its own. */
  readonly roundTripMs?: number;
}

export class Cluster {
  readonly workspace = new Workspace();
  readonly secretFile = join(this.workspace.path, "secret");
  readonly members: [Member, Member, Member, ...Member[]];
  readonly #setup: Setup;
  readonly #peers: readonly string[];

  constructor(setup: Setup) {
    this.#setup = setup;
    this.#peers = REGIONS.map((_, at) => `http://127.0.0.1:${setup.port + PEER_PORT + at}`);
    writeFileSync(this.secretFile, "5".repeat(64), { mode: 0o600 });
    const founder = (at: number): Member => this.#member(at, ["--founders", this.#peers.join()]);
    this.members = [founder(0), founder(1), founder(2)];
  }

  get running(): Member[] {
    return this.members.filter(({ server }) => server.isRunning);
  }

  /** Once started, the node waits for a plan to be applied. */
  add(): Member {
    const member = this.#member(this.members.length, [
      "--join",
      this.#peers.join(),
      "--auto-join=false",
    ]);
    this.members.push(member);
    return member;
  }

  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => member.start()));
    for (const member of this.members)
      await until("a node to be ready", async () => (await member.request("/readyz")).ok);
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map(({ server }) => server.stop()));
  }

  /**
   * Waits until the others report the node as down, so that any later suspicion is a false one. They must first
   * consider it up: a node that they still hold for down from an earlier kill would never be reported again.
   */
  async kill(victim: Member): Promise<void> {
    if (!victim.server.isRunning) return;
    const { running } = this;
    for (const member of running)
      await until(
        "all members to be up",
        async () => (await member.countUp(running)) === running.length,
      );
    const reports = (member: Member): number =>
      member.warnings().filter((event) => event === "member-down").length;
    const others = running
      .filter((member) => member !== victim)
      .map((member) => ({ member, before: reports(member) }));
    await victim.server.kill();
    await until("the kill to be noticed", () =>
      others.every(({ member, before }) => reports(member) > before),
    );
  }

  /** Waits until each running node has its Merkle trees and is not rebuilding. */
  async settle(): Promise<void> {
    await until(
      "the Merkle trees",
      async () =>
        (await this.total("anti_entropy_trees_built")) === this.running.length &&
        (await this.total("in_doubt")) === 0,
      () => this.total("anti_entropy_tree_rows_scanned_total"),
    );
  }

  async total(metric: string): Promise<number> {
    const values = await Promise.all(this.running.map((member) => member.metric(metric)));
    return values.reduce((sum, value) => sum + value, 0);
  }

  #member(at: number, joining: readonly string[]): Member {
    const { runtime, port, roundTripMs } = this.#setup;
    const flags = [...joining, "--cluster-secret-file", this.secretFile, "--warm-up-ms=0"];
    if (roundTripMs !== undefined) {
      const regions = this.#peers.map((url, peer) => `${url}=${REGIONS[peer]}`);
      flags.push(
        `--region=${REGIONS[at]}`,
        `--wan-delay-ms=${roundTripMs / 2}`,
        `--wan-map=${regions.join()}`,
      );
    }
    const name = `node${at}`;
    return new Member(
      this.workspace.node(runtime, name, port + at, { flags }),
      join(this.workspace.path, name),
    );
  }
}
