/**
 * Transactions over several keys. Gyre gets them from its default client, with its retries and hedges. etcd gets them
 * over gRPC.
 */
import { createClient, type GyreClient } from "../src/client/client.ts";
import { GyreError, isClientError } from "../src/client/contract/errors.ts";
import type { Transaction } from "../src/client/contract/transaction-types.ts";
import { mayBeExecuted } from "../src/client/transport/failures.ts";
import { CliError } from "../src/program/platform/errors.ts";
import { EtcdConnection } from "./etcd/connection.ts";
import { type Comparison, put, range, readTransaction, transaction } from "./etcd/messages.ts";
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

/** `conflict` is a failed check. After any other `refused`, too, nothing was written. `unknown` may have committed. */
type Outcome = "committed" | "conflict" | "refused" | "unknown";

export interface Transactor {
  /** At one instant. */
  read(keys: readonly string[]): Promise<Account[] | "refused">;
  write(writes: readonly Write[]): Promise<Outcome>;
}

/** @throws an error that no contention explains. */
function outcomeOf(error: unknown): Outcome {
  if (!isClientError(error)) throw error;
  if (mayBeExecuted(error)) return "unknown";
  if (!(error instanceof GyreError) || error.status === 503) return "refused";
  if (error.status === 412) return "conflict";
  throw new CliError(`A transaction failed with ${error.status}: ${error.message}`);
}

export class GyreTransactor implements Transactor {
  readonly #client: GyreClient;

  constructor(port: number, namespace: string) {
    this.#client = createClient({ endpoints: `http://127.0.0.1:${port}`, namespace });
  }

  async read(keys: readonly string[]): Promise<Account[] | "refused"> {
    try {
      const entries = await this.#client.getTogether(keys);
      return entries.map(({ value, etag }) => ({
        number: Number(value?.text() ?? 0),
        version: etag ?? undefined,
      }));
    } catch (error) {
      // Only to rethrow the unexpected: a failed read has written nothing.
      outcomeOf(error);
      return "refused";
    }
  }

  write(writes: readonly Write[]): Promise<Outcome> {
    const pending = this.#client.transaction();
    for (const { key, number, read } of writes) {
      if (read !== undefined) pending.check(key, read.version ?? null);
      pending.put(key, String(number));
    }
    return commit(pending);
  }

  /** A transfer without a read. etcd has no such operation. */
  move(from: string, to: string): Promise<Outcome> {
    return commit(this.#client.transaction().add(from, -1).add(to, 1));
  }
}

function commit(pending: Transaction): Promise<Outcome> {
  return pending.commit().then(({ ok }) => (ok ? "committed" : "conflict"), outcomeOf);
}

export class EtcdTransactor implements Transactor {
  readonly #connection: EtcdConnection;

  constructor(port: number) {
    this.#connection = new EtcdConnection(port);
  }

  async read(keys: readonly string[]): Promise<Account[] | "refused"> {
    const request = transaction(
      [],
      keys.map((key) => range(key)),
    );
    const response = await this.#connection.ask(request, AbortSignal.timeout(TIMEOUT_MS));
    if (response === null) return "refused";
    return readTransaction(response).found.map((found) => ({
      number: Number(found?.value ?? 0),
      version: found?.revision.toString(),
    }));
  }

  async write(writes: readonly Write[]): Promise<Outcome> {
    const checks = writes.flatMap(({ key, read }): Comparison[] =>
      read
        ? [{ key, target: "revision", relation: "equal", operand: Number(read.version ?? 0) }]
        : [],
    );
    const request = transaction(
      checks,
      writes.map(({ key, number }) => put(key, String(number))),
    );
    const response = await this.#connection.ask(request, AbortSignal.timeout(TIMEOUT_MS));
    if (response === null) return "unknown";
    return readTransaction(response).hasSucceeded ? "committed" : "conflict";
  }

  close(): void {
    this.#connection.close();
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
    if (typeof outcome === "string" && outcome !== "committed")
      throw new CliError(`A transaction without contention ended as "${outcome}"`);
    times.push(performance.now() - beganMs);
  }
  return median(times);
}

/** Reads both accounts, and writes them if neither has changed. */
export async function readAndMove(store: Transactor, from: string, to: string): Promise<Outcome> {
  const accounts = await store.read([from, to]);
  if (accounts === "refused") return accounts;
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
  const counts = { committed: 0, conflict: 0, refused: 0, unknown: 0 };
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
  const share = ((100 * (counts.refused + counts.unknown)) / times.length).toFixed(1);
  return (
    `**${share} %**: of ${times.length}, ${counts.committed} committed, ${counts.conflict} conflicts, ` +
    `${counts.refused} clearly refused and ${counts.unknown} with an unknown outcome; ` +
    `${perSecond.toFixed(1)} commits a second; median ${median(times).toFixed(0)} ms, ` +
    `longest ${Math.max(...times).toFixed(0)} ms`
  );
}
