/**
 * Clients that continuously read, merge, write and delete. They were written from the store's promises, independently
 * of the simulator's clients. Each group of keys is used in only one way, so that it can be checked exactly:
 *
 *     strict    majorities of owners on both sides: reads reflect all that was acknowledged before
 *     sloppy    the defaults: nothing acknowledged is lost in the end
 *     session   consistency=one with a session that wanders from node to node: own writes, and never back
 *     set       as sloppy; clients merge siblings by uniting them, and never delete
 *     large     as strict; every value is sent in pieces, and some uploads break off
 *     listed    put once and perhaps deleted, at all owners: a list at consistency=one must show exactly these
 *
 * The first four groups are also read and written in batches, and the strict keys are also read with `stale=`.
 */
import { call } from "./call.ts";
import { type Group, type History, NONE } from "./history.ts";
import { type Asked, type Client, KeyClient, type KeyState, type Known } from "./key-client.ts";

interface Rules {
  readonly keys: number;
  readonly clients: number;
  readonly reads: string;
  readonly writes: string;
  /** Between two turns of a client. */
  readonly pauseMsMax?: number;
}

const STRICT = "&consistency=quorum&sloppy=false";
const ALL_OWNERS = "&consistency=all&sloppy=false";

/** After this many writes a new key replaces the old one, so keys are created and deleted all the time. */
const WRITES_PER_KEY = 250;
const PAUSE_MS_MAX = 40;
/** The backoff after a refused request. */
const REFUSED_PAUSE_MS = 100;
/** Of the clients that move much data in each turn. They must leave processor time for the others. */
const SLOW_PAUSE_MS_MAX = 1_000;
const BATCH_GROUPS = ["strict", "sloppy", "session", "set"] as const;
const BATCH_CLIENTS = 2;
/** Further keys of each group that only batches use, so that most batches are large enough to run in slices. */
const BATCH_KEYS = 80;
const LIST_PAGE_KEYS = 40;

/** An address that the clients use. */
export interface Server {
  readonly number: number;
  readonly url: string;
}

export interface WorkloadOptions {
  readonly nodes: readonly Server[];
  readonly history: History;
  /** False if the nemesis loses disks, because a write that only one replica acknowledged may then be lost. */
  readonly sessionsWriteOne: boolean;
  readonly random: () => number;
  /** Multiplies the clients' pauses, to leave the machine to another load. */
  readonly slowdown?: number;
}

export class Workload {
  readonly keys: KeyState[] = [];
  readonly wrongBytes: { key: string; text: string }[] = [];
  /** Those with status 500. */
  readonly failedLists: string[] = [];
  readonly #options: WorkloadOptions;
  readonly #client: KeyClient;
  readonly #rules: Readonly<Record<Group, Rules>>;
  readonly #active = new Map<Group, KeyState[]>();
  readonly #batchKeys = new Map<Group, KeyState[]>();
  #running: Promise<void>[] = [];
  #stopped = false;
  #processes = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#client = new KeyClient(options.history, (key, text) =>
      this.wrongBytes.push({ key, text }),
    );
    const sessionWrites = options.sessionsWriteOne ? "&consistency=one" : "";
    this.#rules = {
      strict: { keys: 6, clients: 6, reads: STRICT, writes: STRICT },
      sloppy: { keys: 8, clients: 8, reads: "", writes: "" },
      session: { keys: 6, clients: 6, reads: "&consistency=one", writes: sessionWrites },
      set: { keys: 4, clients: 4, reads: "", writes: "" },
      large: {
        keys: 2,
        clients: 2,
        reads: STRICT,
        writes: STRICT,
        pauseMsMax: 3 * SLOW_PAUSE_MS_MAX,
      },
      listed: { keys: 0, clients: 0, reads: ALL_OWNERS, writes: ALL_OWNERS },
    };
  }

  start(): void {
    for (const [group, rules] of Object.entries(this.#rules) as [Group, Rules][]) {
      this.#active.set(
        group,
        Array.from({ length: rules.keys }, () => this.#newKey(group)),
      );
      for (let i = 0; i < rules.clients; i++) this.#running.push(this.#run(group, rules, i));
    }
    for (const group of BATCH_GROUPS) {
      this.#batchKeys.set(
        group,
        Array.from({ length: BATCH_KEYS }, () => this.#newKey(group)),
      );
    }
    for (let i = 0; i < BATCH_CLIENTS; i++) this.#running.push(this.#runBatches(i));
    this.#running.push(this.#runStaleGets(), this.#runListedWrites(), this.#runLists());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#running);
    this.#running = [];
  }

  #newKey(group: Group): KeyState {
    const state: KeyState = {
      name: `${group}-${this.keys.length}`,
      group,
      writes: 0,
      pasts: new Map(),
    };
    this.keys.push(state);
    return state;
  }

  /** Runs one client after another. A client without a response may still be writing, so a new one replaces it. */
  async #run(group: Group, rules: Rules, index: number): Promise<void> {
    let owner = index % this.#options.nodes.length;
    while (!this.#stopped) {
      const process = this.#processes++;
      const session = group === "session" ? { id: process, token: "new" } : null;
      const client = { process, session };
      while (!this.#stopped) {
        // Sessions move from node to node. Other clients move only when their node does not respond.
        if (session !== null) owner = this.#below(this.#options.nodes.length);
        const answered = await this.#turn(group, rules, client, owner);
        if (answered === "info") break;
        if (answered === "fail") await this.#pause(REFUSED_PAUSE_MS * (1 + this.#options.random()));
        await this.#pause((rules.pauseMsMax ?? PAUSE_MS_MAX) * this.#options.random());
      }
      owner = this.#below(this.#options.nodes.length);
    }
  }

  /** A get, then usually a write with its context, and sometimes a second write with the first one's context. */
  async #turn(
    group: Group,
    rules: Rules,
    client: Client,
    owner: number,
  ): Promise<"ok" | "fail" | "info"> {
    const state = this.#pickKey(group);
    const node = this.#options.nodes[owner] as Server;
    const asked: Asked = { client, node: owner, url: node.url, query: rules.reads };
    let known = await this.#client.get(state, asked);
    // A failed read has no effects, so its client can continue.
    if (known === null) return "fail";
    if (this.#options.random() < 0.4) return "ok";
    const writing = { ...asked, query: rules.writes };
    if (group !== "set" && known.context !== null && this.#options.random() < 0.12) {
      return (await this.#client.delete(state, writing, known)).outcome;
    }
    if (group === "large" && this.#options.random() < 0.25) {
      await this.#client.breakOffPut(state, writing, known, 100 + this.#below(500));
      return "ok";
    }
    for (let chained = 0; chained < 3; chained++) {
      const { called, next }: { called: { outcome: "ok" | "fail" | "info" }; next: Known | null } =
        await this.#client.put(state, writing, known);
      if (called.outcome !== "ok" || next === null) return called.outcome;
      known = next;
      if (this.#options.random() < 0.7) break;
    }
    return "ok";
  }

  /** Takes the groups in turn: a batch of gets, then a batch of writes with their contexts, at any two nodes. */
  async #runBatches(index: number): Promise<void> {
    const { nodes, random } = this.#options;
    let process = this.#processes++;
    let session = { id: process, token: "new" };
    for (let turn = index; !this.#stopped; turn++) {
      const group = BATCH_GROUPS[turn % BATCH_GROUPS.length] as Group;
      const { reads, writes } = this.#rules[group];
      const client = { process, session: group === "session" ? session : null };
      const share = random();
      const keys = [
        this.#pickKey(group),
        ...(this.#batchKeys.get(group) ?? []).filter(() => random() < share),
      ];
      const found = await this.#client.getBatch(keys, this.#askOneOf(nodes, reads, client));
      const planned = [...found].map(([state, known]) => {
        const isDelete = group !== "set" && known.context !== null && random() < 0.12;
        return { state, known, isDelete };
      });
      const writing = this.#askOneOf(nodes, writes, client);
      const outcomes = planned.length === 0 ? [] : await this.#client.writeBatch(planned, writing);
      if (outcomes.includes("info")) {
        process = this.#processes++;
        session = { id: process, token: "new" };
      }
      await this.#pause(SLOW_PAUSE_MS_MAX * random());
    }
  }

  /** Reads a key several times at one node, so that its cache is hit while others write the key. */
  async #runStaleGets(): Promise<void> {
    while (!this.#stopped) {
      const state = this.#pickKey("strict");
      const asked = this.#askOneOf(this.#options.nodes, STRICT);
      for (let left = 1 + this.#below(40); left > 0 && !this.#stopped; left--) {
        const known = await this.#client.get(state, asked, true);
        await this.#pause(2 * PAUSE_MS_MAX * this.#options.random());
        if (known === null) break;
      }
    }
  }

  async #runListedWrites(): Promise<void> {
    const { nodes, random } = this.#options;
    const { writes } = this.#rules.listed;
    while (!this.#stopped) {
      const state = this.#newKey("listed");
      const nothing = { context: null, seen: NONE, elements: [] };
      const { next } = await this.#client.put(state, this.#askOneOf(nodes, writes), nothing);
      await this.#pause(0.4 * SLOW_PAUSE_MS_MAX * random());
      if (next !== null && random() < 0.3)
        await this.#client.delete(state, this.#askOneOf(nodes, writes), next);
    }
  }

  async #runLists(): Promise<void> {
    while (!this.#stopped) {
      await this.#list(this.#askOneOf(this.#options.nodes, "&consistency=one"));
      await this.#pause(0.5 * SLOW_PAUSE_MS_MAX * this.#options.random());
    }
  }

  /** Records the list if all its pages succeed. */
  async #list({ node, url, query }: Asked): Promise<void> {
    const invokedMs = performance.now();
    const names: string[] = [];
    const first = `${url}/v1/keys/default?prefix=listed-&limit=${LIST_PAGE_KEYS}${query}`;
    for (let target = first; ;) {
      const { status, outcome, response, body } = await call(target, "GET", {});
      if (status === 500) this.failedLists.push(`node ${node} answered ${response}`);
      if (outcome !== "ok") return;
      const page = JSON.parse(body) as {
        keys: { name: string }[];
        complete: boolean;
        cursor: string;
      };
      names.push(...page.keys.map(({ name }) => name));
      if (page.complete) break;
      target = `${first}&cursor=${encodeURIComponent(page.cursor)}`;
    }
    this.#options.history.addListing({ node, invokedMs, completedMs: performance.now(), names });
  }

  #askOneOf(nodes: readonly Server[], query: string, client?: Client): Asked {
    const { number, url } = nodes[this.#below(nodes.length)] as Server;
    return {
      client: client ?? { process: this.#processes++, session: null },
      node: number,
      url,
      query,
    };
  }

  #pickKey(group: Group): KeyState {
    const active = this.#active.get(group) ?? [];
    const at = this.#below(active.length);
    let state = active[at] as KeyState;
    if (state.writes >= WRITES_PER_KEY) {
      state = this.#newKey(group);
      active[at] = state;
    }
    return state;
  }

  #below(limit: number): number {
    return Math.floor(this.#options.random() * limit);
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((wake) => setTimeout(wake, delayMs * (this.#options.slowdown ?? 1)));
  }
}
