/** A campaign client's gets, puts and deletes, alone or in batches. Each write carries a context and is recorded. */
import { breakOffPut, type Called, call, calledOf } from "./call.ts";
import {
  type Group,
  type History,
  NONE,
  type Operation,
  type Outcome,
  STALE_MS,
  type Writes,
  withWrite,
} from "./history.ts";
import { readValue, textOf } from "./values.ts";

export interface KeyState {
  readonly name: string;
  readonly group: Group;
  /** Writes so far: the number of the next one. */
  writes: number;
  readonly pasts: Map<number, Writes>;
}

/** What a client keeps for its next write of a key: a context, and the writes that it covers. */
export interface Known {
  /** Null if the key had no record, not even a tombstone. */
  readonly context: string | null;
  readonly seen: Writes;
  readonly elements: readonly number[];
}

/** A client's request options, and its state between requests. */
export interface Client {
  readonly process: number;
  readonly session: { readonly id: number; token: string } | null;
}

export interface Asked {
  readonly client: Client;
  readonly node: number;
  readonly url: string;
  /** Options, such as `consistency=one`. */
  readonly query: string;
}

export interface BatchWrite {
  readonly state: KeyState;
  readonly known: Known;
  readonly isDelete: boolean;
}

const READ = { kind: "get", past: NONE, write: null } as const;
const DELETE = { kind: "delete", shown: [], write: null } as const;

export class KeyClient {
  readonly #history: History;
  /** Called for values that no client wrote. */
  readonly #onWrongBytes: (key: string, text: string) => void;

  constructor(history: History, onWrongBytes: (key: string, text: string) => void) {
    this.#history = history;
    this.#onWrongBytes = onWrongBytes;
  }

  /** Returns null if the get failed. */
  async get(state: KeyState, asked: Asked, allowsStale = false): Promise<Known | null> {
    const invokedMs = performance.now();
    const accept = { accept: "application/json, */*;q=0.5" };
    const url = this.#urlOf(state, asked) + (allowsStale ? `&stale=${STALE_MS / 1000}` : "");
    const called = await call(url, "GET", { ...accept, ...sessionOf(asked) });
    const texts = called.outcome === "ok" ? shownTexts(called) : [];
    const { shown, ...known } = this.#read(state, asked, texts);
    const via = called.headers.has("age") ? "cached" : "stale";
    const fields = { ...READ, invokedMs, shown };
    this.#record(state, asked, called, allowsStale ? { ...fields, via } : fields);
    if (called.outcome !== "ok") return null;
    return { ...known, context: called.headers.get("gyre-context") };
  }

  /** Returns null unless the response had a context, with which the next write can follow without a get. */
  async put(
    state: KeyState,
    asked: Asked,
    known: Known,
  ): Promise<{ called: Called; next: Known | null }> {
    const { fields, elements, body } = nextPut(state, known);
    const invokedMs = performance.now();
    const headers = { "content-type": "text/plain", ...conditionOf(known), ...sessionOf(asked) };
    const called = await call(this.#urlOf(state, asked), "PUT", headers, body);
    this.#record(state, asked, called, { ...fields, invokedMs });
    const context = called.headers.get("gyre-context");
    if (called.outcome !== "ok" || context === null) return { called, next: null };
    return { called, next: { context, seen: withWrite(known.seen, fields.write), elements } };
  }

  /** A put whose last byte never arrives. It is recorded as failed, so the checkers report it if it shows up. */
  async breakOffPut(state: KeyState, asked: Asked, known: Known, holdMs: number): Promise<void> {
    const { fields, body } = nextPut(state, known);
    const invokedMs = performance.now();
    const called = await breakOffPut(this.#urlOf(state, asked), conditionOf(known), body, holdMs);
    this.#record(state, asked, called, { ...fields, invokedMs, via: "broken-upload" });
  }

  /** Returns what is known of each key whose get succeeded. */
  async getBatch(states: readonly KeyState[], asked: Asked): Promise<Map<KeyState, Known>> {
    const invokedMs = performance.now();
    const items = await sendBatch(
      asked,
      states.map(({ name }) => ({ op: "get", key: name })),
    );
    const found = new Map<KeyState, Known>();
    for (const [at, { called, item }] of items.entries()) {
      const state = states[at] as KeyState;
      const values = item.siblings ?? (item.value === undefined ? [] : [{ value: item.value }]);
      const { shown, ...known } = this.#read(state, asked, values.map(decoded));
      this.#record(state, asked, called, { ...READ, invokedMs, shown, via: "batch" });
      if (called.outcome === "ok") found.set(state, { ...known, context: item.context ?? null });
    }
    return found;
  }

  /** Returns the outcome of each write. REQUIRES: a context for each delete. */
  async writeBatch(writes: readonly BatchWrite[], asked: Asked): Promise<Outcome[]> {
    const planned = writes.map(({ state, known, isDelete }) => {
      const { context, seen } = known;
      const op = { key: state.name, ...(context === null ? { ifNoneMatch: "*" } : { context }) };
      if (isDelete)
        return { state, fields: { ...DELETE, past: seen }, op: { ...op, op: "delete" } };
      const { fields, body } = nextPut(state, known);
      return {
        state,
        fields,
        op: { ...op, op: "put", value: btoa(body), contentType: "text/plain" },
      };
    });
    const invokedMs = performance.now();
    const items = await sendBatch(
      asked,
      planned.map(({ op }) => op),
    );
    return planned.map(({ state, fields }, at) => {
      const { called } = items[at] as BatchItem;
      this.#record(state, asked, called, { ...fields, invokedMs, via: "batch" });
      return called.outcome;
    });
  }

  /** REQUIRES: a context. */
  async delete(state: KeyState, asked: Asked, known: Known): Promise<Called> {
    const invokedMs = performance.now();
    const headers = { ...conditionOf(known), ...sessionOf(asked) };
    const called = await call(this.#urlOf(state, asked), "DELETE", headers);
    this.#record(state, asked, called, { ...DELETE, invokedMs, past: known.seen });
    return called;
  }

  /** Identifies the values that a get returned. */
  #read(state: KeyState, asked: Asked, texts: readonly string[]) {
    const shown: number[] = [];
    let seen = NONE;
    let elements: readonly number[] = [];
    for (const text of texts) {
      const value = readValue(state.name, text);
      if (value === null) {
        this.#onWrongBytes(state.name, `node ${asked.node} showed ${text.slice(0, 80)}`);
        continue;
      }
      shown.push(value.write);
      seen = withWrite(seen | (state.pasts.get(value.write) ?? NONE), value.write);
      elements = [...new Set([...elements, ...value.elements])];
    }
    return { shown, seen, elements };
  }

  #urlOf(state: KeyState, asked: Asked): string {
    return `${asked.url}/v1/kv/default/${state.name}?conflict=siblings${asked.query}`;
  }

  #record(
    state: KeyState,
    { client, node }: Asked,
    called: Called,
    fields: Pick<Operation, "kind" | "invokedMs" | "past" | "shown" | "write" | "via">,
  ): void {
    if (client.session !== null) {
      client.session.token = called.headers.get("gyre-session") ?? client.session.token;
    }
    this.#history.add({
      group: state.group,
      key: state.name,
      process: client.process,
      session: client.session?.id ?? null,
      node,
      completedMs: performance.now(),
      outcome: called.outcome,
      response: called.response,
      ...fields,
    });
  }
}

/** Takes the key's next write number. */
function nextPut(state: KeyState, known: Known) {
  const write = state.writes++;
  state.pasts.set(write, known.seen);
  const elements = state.group === "set" ? [...known.elements, write].sort((a, b) => a - b) : [];
  const fields = { kind: "put", past: known.seen, shown: [], write } as const;
  return { fields, elements, body: textOf(state.name, write, elements) };
}

interface BatchItem {
  readonly called: Called;
  readonly item: {
    readonly value?: string;
    readonly siblings?: readonly { readonly value: string }[];
    readonly context?: string;
  };
}

/** One result for each operation. If the batch fails as a whole, each has that outcome. */
async function sendBatch(asked: Asked, ops: readonly object[]): Promise<BatchItem[]> {
  const url = `${asked.url}/v1/batch/default?conflict=siblings${asked.query}`;
  const headers = { "content-type": "application/json", ...sessionOf(asked) };
  const called = await call(url, "POST", headers, JSON.stringify({ ops }));
  if (called.outcome !== "ok") return ops.map(() => ({ called, item: {} }));
  const { results } = JSON.parse(called.body) as {
    results: (BatchItem["item"] & { status: number; error?: object })[];
  };
  if (results.length !== ops.length)
    throw new Error(
      `node ${asked.node} sent ${results.length} results for ${ops.length} operations`,
    );
  return results.map((item) => ({
    called: calledOf(item.status, called.headers, JSON.stringify(item.error ?? {})),
    item,
  }));
}

function decoded({ value }: { readonly value: string }): string {
  return Buffer.from(value, "base64").toString("utf8");
}

/**
 * A put without a context uses a condition to say that it has seen nothing. A blind put would replace whatever its
 * coordinator holds, which the checkers cannot know.
 */
function conditionOf(known: Known): Record<string, string> {
  return known.context === null ? { "if-none-match": "*" } : { "gyre-context": known.context };
}

function sessionOf({ client }: Asked): Record<string, string> {
  return client.session === null ? {} : { "gyre-session": client.session.token };
}

/** The live values in a response. */
function shownTexts(called: Called): string[] {
  if (called.status === 404) return [];
  if (called.status === 200) return [called.body];
  const { siblings } = JSON.parse(called.body) as { siblings: { value: string }[] };
  return siblings.map(decoded);
}
