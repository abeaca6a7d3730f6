/**
 * Transactions over several keys, in Gyre's protocol and in etcd's. Both get JSON from `fetch`, whose cost is small
 * beside a round trip between regions.
 */
import { CliError } from "../src/program/platform/errors.ts";
import { median } from "./usual.ts";

/** Gyre's default deadline is 5 s. etcd's is longer, so the client ends a request just after that. */
const TIMEOUT_MS = 5_500;
const CLIENTS = 12;
const ACCOUNTS = 10;

/** `version` is an ETag or a revision. A missing key has the number 0. */
interface Account {
  readonly number: number;
  readonly version: string | undefined;
}

interface Write {
  readonly key: string;
  readonly number: number;
  /** If given, the key must still be like this. */
  readonly read?: Account | undefined;
}

type Outcome = "committed" | "conflict" | "timeout";

export interface Transactor {
  /** At one instant. */
  read(keys: readonly string[]): Promise<Account[] | "timeout">;
  write(writes: readonly Write[]): Promise<Outcome>;
}

/** Any 503 counts as a timeout. @throws CliError for a status that no contention explains. */
async function post<Body>(url: string, body: object): Promise<Body | "conflict" | "timeout"> {
  try {
    const response = await fetch(url, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const text = await response.text();
    if (response.ok) return JSON.parse(text);
    if (response.status === 412) return "conflict";
    if (response.status === 503) return "timeout";
    throw new CliError(`${url} responds with ${response.status}: ${text}`);
  } catch (error) {
    if (error instanceof Error && error.name === "TimeoutError") return "timeout";
    throw error;
  }
}

const numberIn = (base64 = ""): number => Number(atob(base64));

export class GyreTransactor implements Transactor {
  readonly #url: string;

  constructor(port: number, namespace: string) {
    this.#url = `http://127.0.0.1:${port}/v1/transaction/${namespace}`;
  }

  async read(keys: readonly string[]): Promise<Account[] | "timeout"> {
    const ops = keys.map((key) => ({ op: "get", key }));
    const body = await post<{ results: { value?: string; etag?: string }[] }>(this.#url, { ops });
    if (typeof body === "string") return "timeout";
    return body.results.map(({ value, etag }) => ({ number: numberIn(value), version: etag }));
  }

  write(writes: readonly Write[]): Promise<Outcome> {
    return this.#commit(
      writes.map(({ key, number, read }) => {
        const condition = read?.version ? { ifMatch: read.version } : { ifNoneMatch: "*" };
        return { op: "put", key, value: btoa(String(number)), ...(read && condition) };
      }),
    );
  }

  /** A transfer without a read. etcd has no such operation. */
  move(from: string, to: string): Promise<Outcome> {
    return this.#commit([
      { op: "add", key: from, by: -1 },
      { op: "add", key: to, by: 1 },
    ]);
  }

  async #commit(ops: readonly object[]): Promise<Outcome> {
    const body = await post<object>(this.#url, { ops });
    return typeof body === "string" ? body : "committed";
  }
}

interface EtcdResponse {
  readonly succeeded?: boolean;
  readonly responses: { response_range: { kvs?: { value: string; mod_revision: string }[] } }[];
}

export class EtcdTransactor implements Transactor {
  readonly #url: string;

  constructor(port: number) {
    this.#url = `http://127.0.0.1:${port}/v3/kv/txn`;
  }

  async read(keys: readonly string[]): Promise<Account[] | "timeout"> {
    const success = keys.map((key) => ({ requestRange: { key: btoa(key) } }));
    const body = await post<EtcdResponse>(this.#url, { success });
    if (typeof body === "string") return "timeout";
    return body.responses.map(({ response_range: { kvs } }) => ({
      number: numberIn(kvs?.[0]?.value),
      version: kvs?.[0]?.mod_revision,
    }));
  }

  async write(writes: readonly Write[]): Promise<Outcome> {
    const compare = writes.flatMap(({ key, read }) =>
      read ? [{ key: btoa(key), target: "MOD", modRevision: read.version ?? "0" }] : [],
    );
    const success = writes.map(({ key, number }) => ({
      requestPut: { key: btoa(key), value: btoa(String(number)) },
    }));
    const body = await post<EtcdResponse>(this.#url, { compare, success });
    if (typeof body === "string") return body;
    return body.succeeded === true ? "committed" : "conflict";
  }
}

export function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
}

/** The median duration of `count` requests in a row, in ms. @throws CliError if one fails. */
export async function medianMs(
  count: number,
  request: (turn: number) => Promise<Outcome | Account[]>,
): Promise<number> {
  const times: number[] = [];
  for (let turn = 0; turn < count; turn++) {
    const beganMs = performance.now();
    const outcome = await request(turn);
    if (outcome === "conflict" || outcome === "timeout")
      throw new CliError(`A transaction without contention ended in a ${outcome}`);
    times.push(performance.now() - beganMs);
  }
  return median(times);
}

/** Reads both accounts, and writes them if neither has changed. */
export async function readAndMove(store: Transactor, from: string, to: string): Promise<Outcome> {
  const accounts = await store.read([from, to]);
  if (accounts === "timeout") return accounts;
  const [payer, payee] = accounts;
  return store.write([
    { key: from, number: (payer?.number ?? 0) - 1, read: payer },
    { key: to, number: (payee?.number ?? 0) + 1, read: payee },
  ]);
}

/**
 * Twelve clients, spread over `nodes`, transfer between random pairs of ten accounts without a pause. Returns a cell of
 * the table. @throws CliError if the sum has changed.
 */
export async function contend<Store extends Transactor>(
  nodes: readonly Store[],
  prefix: string,
  seconds: number,
  transfer: (store: Store, from: string, to: string) => Promise<Outcome>,
): Promise<string> {
  const keys = keysOf(prefix, ACCOUNTS);
  const counts = { committed: 0, conflict: 0, timeout: 0 };
  const times: number[] = [];
  const startMs = performance.now();
  const work = async (store: Store): Promise<void> => {
    while (performance.now() < startMs + seconds * 1000) {
      const others = [...keys];
      const draw = (): string => others.splice(Math.floor(Math.random() * others.length), 1).join();
      const beganMs = performance.now();
      counts[await transfer(store, draw(), draw())]++;
      times.push(performance.now() - beganMs);
    }
  };
  await Promise.all(
    Array.from({ length: CLIENTS }, (_, i) => work(nodes[i % nodes.length] as Store)),
  );
  const perSecond = (counts.committed * 1000) / (performance.now() - startMs);
  const accounts = await nodes[0]?.read(keys);
  const sum = Array.isArray(accounts)
    ? accounts.reduce((a, { number }) => a + number, 0)
    : accounts;
  if (sum !== 0) throw new CliError(`The sum of the accounts is ${sum}, want 0`);
  const share = ((100 * counts.timeout) / times.length).toFixed(1);
  return (
    `**${share} %**: ${counts.timeout} timeouts and ${counts.conflict} conflicts in ${times.length}; ` +
    `${perSecond.toFixed(1)} commits a second; median ${median(times).toFixed(0)} ms, ` +
    `longest ${Math.max(...times).toFixed(0)} ms`
  );
}
