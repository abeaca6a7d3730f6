/**
 * Transactions that move amounts between accounts during an upgrade. Each client knows all nodes and resends a commit
 * whose response was lost, so every transfer must commit, and exactly once.
 */
import { isDeepStrictEqual } from "node:util";
import { ask, until } from "../../support/harness/requests.ts";
import { type Library, TODAYS_LIBRARY } from "../chaos/atomic/library.ts";

const NAMESPACE = "bank";
/** Few enough that transfers meet each other's intents. */
const ACCOUNTS = Array.from({ length: 12 }, (_, index) => `account-${index}`);
/** Outlasts a restart on a busy machine. */
const TIMEOUT_MS = 120_000;
/** The other loads run beside this one, and each step of the upgrade waits for them. */
const PAUSE_MS = 50;
/** A client reads all accounts after this many of its transfers. */
const TRANSFERS_PER_AUDIT = 4;
/** `getTogether` needs a moment in which the keys do not change. On a busy machine the transfers may leave it none. */
const AUDIT_OVERDUE_MS = 10_000;

type Client = ReturnType<Library["createClient"]>;

export class UpgradeTransfers {
  readonly #urls: readonly string[];
  readonly #libraries: readonly Library[];
  readonly #faults: string[] = [];
  /** What the committed transfers add up to. All accounts begin at 0. */
  readonly #balances = ACCOUNTS.map(() => 0);
  /** By client, how many of its transfers have committed. */
  readonly #commits: number[];
  /** The clients begin no transfer while there are any. */
  readonly #overdueAudits = new Set<Promise<unknown>>();
  readonly #running: Promise<unknown>;
  #isRunning = true;

  /** Each node comes first for one client of the release and one of today. REQUIRES: every node runs the release. */
  static async start(
    urls: readonly string[],
    released: Library,
    slowdown: number,
  ): Promise<UpgradeTransfers> {
    const request = { method: "PUT", body: JSON.stringify({ kind: "atomic", transactions: true }) };
    // Refused until gossip has shown that every member supports transactions.
    await until(`the namespace ${NAMESPACE}`, async () => {
      const { status } = await ask(`${urls[0]}/v1/namespaces/${NAMESPACE}`, request);
      return status < 300 || undefined;
    });
    return new UpgradeTransfers(urls, [released, TODAYS_LIBRARY], PAUSE_MS * slowdown);
  }

  private constructor(urls: readonly string[], libraries: readonly Library[], pauseMs: number) {
    this.#urls = urls;
    this.#libraries = libraries;
    const clients = libraries.flatMap((library) =>
      urls.map((_, first) => clientOf(library, [...urls.slice(first), ...urls.slice(0, first)])),
    );
    this.#commits = clients.map(() => 0);
    this.#running = Promise.all(clients.map((client, index) => this.#work(client, index, pauseMs)));
  }

  get committed(): number {
    return sumOf(this.#commits);
  }

  /** Resolves when each client has committed a transfer that it began after this call. @throws Error at a fault. */
  async untilCommitted(): Promise<void> {
    const enough = this.#commits.map((count) => count + 2);
    const probe = (): true | undefined => {
      if (this.#faults.length > 0) throw new Error(this.#faults.join("\n"));
      return enough.every((count, index) => (this.#commits[index] ?? 0) >= count) || undefined;
    };
    await until("each client to commit a transfer", probe, TIMEOUT_MS);
  }

  /** Has each node coordinate, since the clients avoid one that has failed for a while. REQUIRES: all nodes are up. */
  async check(): Promise<void> {
    for (const url of this.#urls) {
      for (const library of this.#libraries) await this.#transfer(clientOf(library, [url]));
      await this.#audit(clientOf(TODAYS_LIBRARY, [url]));
    }
  }

  /** Stops the clients, compares the balances at every node, and returns all faults. */
  async finish(): Promise<string[]> {
    await this.stop();
    for (const url of this.#urls) {
      const balances = await balancesAt(clientOf(TODAYS_LIBRARY, [url]));
      if (!isDeepStrictEqual(balances, this.#balances))
        this.#faults.push(`the balances at ${url} are ${balances}, want ${this.#balances}`);
    }
    return this.#faults;
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#running;
  }

  async #work(client: Client, index: number, pauseMs: number): Promise<void> {
    try {
      for (let count = 1; this.#isRunning; count++) {
        await Promise.allSettled(this.#overdueAudits);
        await this.#transfer(client);
        this.#commits[index] = count;
        if (count % TRANSFERS_PER_AUDIT === 0) await this.#audit(client);
        await new Promise((wake) => setTimeout(wake, pauseMs));
      }
    } catch (error) {
      this.#faults.push(`client ${index} of the transfers has failed: ${String(error)}`);
    }
  }

  async #transfer(client: Client): Promise<void> {
    const from = below(ACCOUNTS.length);
    const to = (from + 1 + below(ACCOUNTS.length - 1)) % ACCOUNTS.length;
    const amount = 1 + below(1_000);
    const result = await client
      .transaction()
      .add(ACCOUNTS[from] ?? "", -amount)
      .add(ACCOUNTS[to] ?? "", amount)
      .commit();
    if (!result.ok) throw new Error(`A transfer was refused: ${JSON.stringify(result)}`);
    this.#balances[from] = (this.#balances[from] ?? 0) - amount;
    this.#balances[to] = (this.#balances[to] ?? 0) + amount;
  }

  async #audit(client: Client): Promise<void> {
    const reading = balancesAt(client);
    const timer = setTimeout(() => this.#overdueAudits.add(reading), AUDIT_OVERDUE_MS);
    const balances = await reading
      .catch((cause: unknown) => {
        throw new Error(`Cannot read all accounts: ${String(cause)}`, { cause });
      })
      .finally(() => {
        clearTimeout(timer);
        this.#overdueAudits.delete(reading);
      });
    if (sumOf(balances) !== 0) this.#faults.push(`a read saw part of a transfer: ${balances}`);
  }
}

function clientOf({ createClient }: Library, endpoints: readonly string[]): Client {
  return createClient({ endpoints, namespace: NAMESPACE, timeoutMs: TIMEOUT_MS });
}

async function balancesAt(client: Client): Promise<number[]> {
  return (await client.getTogether(ACCOUNTS)).map(({ value }) => value?.json<number>() ?? 0);
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}

function below(limit: number): number {
  return Math.floor(Math.random() * limit);
}
